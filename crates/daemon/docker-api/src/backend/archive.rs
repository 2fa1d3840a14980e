//! Copying files to and from containers.

use async_trait::async_trait;
use engine::{Error, ExtractOptions};
use engine_json::container::PathStat;

use crate::backend::stream::{self, ByteStream};

/// Operations on the files of containers, running or not.
#[async_trait]
pub trait Archives: Send + Sync + 'static {
    /// Returns the metadata of a file.
    async fn path_stat(&self, container: &str, path: &str) -> Result<PathStat, Error>;

    /// Packs a file, or a directory with its content.
    async fn pack(&self, container: &str, path: &str) -> Result<(PathStat, ByteStream), Error>;

    /// Unpacks an archive, compressed or not, into an existing directory.
    async fn unpack(
        &self,
        container: &str,
        path: &str,
        options: ExtractOptions,
        archive: ByteStream,
    ) -> Result<(), Error>;
}

#[async_trait]
impl Archives for engine::Engine {
    async fn path_stat(&self, container: &str, path: &str) -> Result<PathStat, Error> {
        engine::Engine::path_stat(self, container, path).await
    }

    async fn pack(&self, container: &str, path: &str) -> Result<(PathStat, ByteStream), Error> {
        let (stat, chunks) = self.get_archive(container, path).await?;
        Ok((stat, stream::from_chunks(chunks)))
    }

    async fn unpack(
        &self,
        container: &str,
        path: &str,
        options: ExtractOptions,
        archive: ByteStream,
    ) -> Result<(), Error> {
        self.put_archive(container, path, options, stream::into_reader(archive)).await
    }
}
