//! The entries and the files of project archives.

use engine_json::{ArchiveBase, ProjectFile};
use image::Digest;
use model::ProjectArchive;
use project_archive::Unpacked;
use tokio_util::io::{StreamReader, SyncIoBridge};

use crate::engine::run_blocking;
use crate::{Engine, Error};

impl Engine {
    /// Returns the entries of a project archive, which it copies from another node if necessary.
    pub async fn project_files(&self, archive: &ProjectArchive) -> Result<Vec<ProjectFile>, Error> {
        let image = self.images().fetch_project_archive(archive).await.map_err(archive_error)?;
        let mut files = Vec::new();
        for layer in image.diff_ids {
            files = self.list_layer(archive, layer, files).await?;
        }
        Ok(files)
    }

    /// Returns the lowest layer of a project archive, which it copies from another node if necessary.
    pub async fn archive_base(&self, archive: &ProjectArchive) -> Result<ArchiveBase, Error> {
        let image = self.images().fetch_project_archive(archive).await.map_err(archive_error)?;
        let layer = *image.diff_ids.first().ok_or_else(|| lost(archive))?;
        Ok(ArchiveBase { layer, files: self.list_layer(archive, layer, Vec::new()).await? })
    }

    /// Returns the files of a project archive that is on this host.
    pub(crate) fn unpacked_archive(&self, source: &str) -> Result<Unpacked, Error> {
        let invalid = || Error::invalid(format!("{source} is not a project archive"));
        let archive = ProjectArchive::parse(source).ok_or_else(invalid)?;
        Ok(Unpacked::new(self.images().project_archive(&archive).map_err(archive_error)?.layers))
    }

    async fn list_layer(
        &self,
        archive: &ProjectArchive,
        layer: Digest,
        base: Vec<ProjectFile>,
    ) -> Result<Vec<ProjectFile>, Error> {
        let content = self.images().read_content(layer).await.ok_or_else(|| lost(archive))?;
        let tar = SyncIoBridge::new(StreamReader::new(content.stream));
        run_blocking(move || project_archive::list_over(base, tar))
            .await
            .map_err(|error| Error::internal(&error))
    }
}

fn lost(archive: &ProjectArchive) -> Error {
    archive_error(image::Error::ArchiveLost(archive.to_string()))
}

pub(crate) fn archive_error(error: image::Error) -> Error {
    if error.kind() == image::ErrorKind::NotFound {
        Error::not_found(error.error_chain())
    } else {
        Error::internal(&error)
    }
}
