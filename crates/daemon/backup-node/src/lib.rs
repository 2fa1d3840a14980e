//! The part of backups on each node: saves volumes, dumps and images to repositories, and restores them.
//!
//! [`NodeBackups`] executes the operations that managers send. It stores neither keys nor results, and does not decide
//! what is saved or when a backup is complete.

mod dump;
mod error;
mod host_paths;
mod images;
mod progress;
mod volumes;

use backup_repository::Repository;
use bytes::Bytes;
use futures_util::stream::{self, BoxStream};
use futures_util::{FutureExt, StreamExt, TryStreamExt, future};
use node_client::backup::{Operation, Record};
use serde::Serialize;
use tokio_util::io::ReaderStream;

use error::Error;
use progress::{Tracker, to_line};

const BUFFER_BYTES: usize = 256 << 10;

/// The components of this host that backups use.
#[derive(Clone)]
pub struct NodeBackups {
    pub client: backup_repository::Client,
    pub engine: engine::Engine,
    pub images: image::ImageStore,
    /// `None` if it could not be opened.
    pub registry: Option<registry_server::Registry>,
}

impl NodeBackups {
    /// Returns the lines of the response. The operation runs while they are read, and ends when they are dropped.
    pub fn run(self, operation: Operation) -> BoxStream<'static, Bytes> {
        let tracker = Tracker::default();
        tracker.clone().report_until(async move { self.execute(operation, &tracker).await }.boxed())
    }

    async fn execute(&self, operation: Operation, tracker: &Tracker) -> Bytes {
        match operation {
            Operation::SaveGroup(group) => last_line(self.save_group(group, tracker).await),
            Operation::RestoreVolume(volume) => last_line(self.restore_volume(volume, tracker).await),
            Operation::RestoreDump(dump) => last_line(self.restore_dump(dump, tracker).await),
            Operation::ListBlobs(image) => last_line(self.list_blobs(image, tracker).await),
            Operation::SaveBlob { repository, blob } => {
                last_line(self.save_blob(&repository, blob, tracker).await)
            }
            Operation::RestoreImage { repository, image } => {
                let restored = self.restore_image(&repository, &image, tracker).await;
                last_line(
                    restored.map_err(|error| error.during(format!("restore image {}", image.image.name))),
                )
            }
        }
    }

    /// Returns a file of a snapshot, which is complete unless the stream has an error. Reading begins with the first poll.
    fn download(
        &self,
        repository: &Repository,
        snapshot: &str,
        file: String,
        tracker: &Tracker,
    ) -> image::ByteStream {
        let (client, repository, snapshot) = (self.client.clone(), repository.clone(), snapshot.to_owned());
        let (mut writer, reader) = tokio::io::duplex(BUFFER_BYTES);
        let reading =
            async move { client.read(&repository, &snapshot, &file, &mut writer).await.err() }.boxed();
        let failure =
            stream::once(reading).filter_map(future::ready).map(|error| Err(std::io::Error::other(error)));
        let tracker = tracker.clone();
        let chunks =
            ReaderStream::with_capacity(reader, BUFFER_BYTES).inspect_ok(move |it| tracker.add(it.len()));
        stream::select(chunks, failure).boxed()
    }
}

fn last_line<T: Serialize>(result: Result<T, Error>) -> Bytes {
    to_line(&match result {
        Ok(value) => Record::Done(value),
        Err(error) => {
            Record::Failed { status: error.status().as_u16(), message: format::error_chain(&error) }
        }
    })
}
