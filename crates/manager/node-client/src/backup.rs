//! The calls with which a node saves to a repository, and restores from it.
//!
//! A call has no deadline, but fails once the node is silent. Dropping it ends the operation.

mod cluster_images;
mod images;
mod message;

use std::time::Duration;

use axum::body::Body;
use http::{Method, Request, StatusCode, header};
use model::NodeId;
use serde::de::DeserializeOwned;

use crate::lines::Lines;
use crate::{Error, NodeClient};
pub use cluster_images::{HeldImage, cluster_images};
pub use images::{IMAGE_REPOSITORY, SavedImages};
pub use message::{
    Blob, BlobKind, ClusterImage, Operation, Progress, Record, RestoreDump, RestoreVolume, SaveGroup,
    SaveMethod, SaveVolume, SavedBlob, SavedCopy, SavedGroup, SavedImage, Storage, TaskCommand,
    VolumeSnapshot,
};

/// The route of all operations.
pub const PATH: &str = "/drover/backup/node-operations";
/// The interval at which a node reports its progress, even if that is unchanged.
pub const PROGRESS_INTERVAL: Duration = Duration::from_millis(500);
const IDLE_TIMEOUT: Duration = Duration::from_secs(60);

/// The receiver of the progress of a call.
pub type OnProgress<'a> = &'a (dyn Fn(Progress) + Send + Sync);

impl NodeClient {
    /// Saves the copies of a group. After an error, some of them may have new snapshots.
    pub async fn save_group(
        &self,
        node: NodeId,
        group: SaveGroup,
        progress: OnProgress<'_>,
    ) -> Result<SavedGroup, Error> {
        let names: Vec<String> = group.volumes.iter().map(|volume| volume.name.clone()).collect();
        let saved: SavedGroup = self.run_operation(node, Operation::SaveGroup(group), progress).await?;
        if !saved.volumes.iter().map(|volume| &volume.name).eq(&names) {
            return Err(Error::InvalidResponse { reason: "it names other volumes".to_owned() });
        }
        Ok(saved)
    }

    /// Creates a volume with the files of a snapshot, completely or not at all. The call can be repeated.
    pub async fn restore_volume(
        &self,
        node: NodeId,
        volume: RestoreVolume,
        progress: OnProgress<'_>,
    ) -> Result<(), Error> {
        self.run_operation(node, Operation::RestoreVolume(volume), progress).await
    }

    /// Passes a dump to a command. After an error, the command may have processed a part of it.
    pub async fn restore_dump(
        &self,
        node: NodeId,
        dump: RestoreDump,
        progress: OnProgress<'_>,
    ) -> Result<(), Error> {
        self.run_operation(node, Operation::RestoreDump(dump), progress).await
    }

    async fn run_operation<T: DeserializeOwned>(
        &self,
        node: NodeId,
        operation: Operation,
        progress: OnProgress<'_>,
    ) -> Result<T, Error> {
        // Only the path of a target can fail, if it is not UTF-8.
        let json = serde_json::to_vec(&operation).map_err(|_invalid| Error::InvalidPath)?;
        let request = Request::builder().method(Method::POST).uri(PATH);
        let request = request.header(header::CONTENT_TYPE, "application/json").body(Body::from(json));
        let mut lines = Lines::open(self, node, request, self.timeout(IDLE_TIMEOUT)).await?;
        loop {
            let line = lines.next().await?;
            let record = serde_json::from_slice::<Record<T>>(&line);
            match record.map_err(|error| Error::InvalidResponse { reason: error.to_string() })? {
                Record::Progress(step) => progress(step),
                Record::Done(result) => return Ok(result),
                Record::Failed { status, message } => {
                    let status = StatusCode::from_u16(status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
                    return Err(Error::Refused { status, message });
                }
            }
        }
    }
}
