//! The calls to nodes with which a manager moves, restores and binds volumes.

use engine_json::container::VolumeSpace;
use model::{Adoption, CopyAction, NodeId, TaskId, VolumeId};

use crate::{CutoverProgress, Error};

/// The volumes of the nodes of a cluster. After an error, a call may have taken effect, or may still do so.
#[async_trait::async_trait]
pub trait NodeVolumes: Send + Sync {
    /// Returns `true` if the node answers a call.
    async fn is_reachable(&self, node: NodeId) -> bool {
        self.status(node, "any-volume").await.is_ok()
    }

    /// Returns the status of a node's copy of a volume, if it has one.
    async fn status(&self, node: NodeId, name: &str) -> Result<Option<CopyStatus>, Error>;

    /// Returns the free space of a node, and the sizes of these volumes. Both are absent if the node does not tell.
    async fn space(&self, _node: NodeId, _names: &[String]) -> VolumeSpace {
        VolumeSpace::default()
    }

    /// Returns the containers that mount a copy, including stopped ones. For a host directory, only its running writers.
    async fn containers(&self, node: NodeId, name: &str) -> Result<Vec<VolumeContainer>, Error>;

    /// Removes a stopped container, if it still exists.
    async fn remove_container(&self, node: NodeId, id: &str) -> Result<(), Error>;

    /// Gives the target the images of the running containers of a volume, unless it has them.
    async fn ensure_images(
        &self,
        _name: &str,
        _route: Transfer,
        _progress: CutoverProgress<'_>,
    ) -> Result<(), Error> {
        Ok(())
    }

    /// Runs a round of a transfer. The error is `Unavailable` only if a node did not answer.
    async fn transfer(
        &self,
        transfer: &CopyTransfer,
        round: TransferRound,
        progress: CutoverProgress<'_>,
    ) -> Result<(), Error>;

    /// Discards the files of an unfinished transfer, if its nodes respond.
    async fn cancel_transfer(&self, transfer: &CopyTransfer);

    /// Creates a copy with this name and id from a host path of its node, atomically.
    async fn adopt(&self, node: NodeId, name: &str, id: VolumeId, adoption: &Adoption) -> Result<(), Error>;

    /// Applies an action to the copy of a volume with this id.
    async fn change_copy(
        &self,
        node: NodeId,
        name: &str,
        id: VolumeId,
        action: CopyAction,
    ) -> Result<(), Error>;

    /// Removes a copy if it has this id and generation, and no container mounts it.
    async fn remove(&self, node: NodeId, name: &str, expected: &CopyStatus) -> Result<CopyRemoval, Error>;
}

/// The nodes between which a volume is copied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Transfer {
    pub source: NodeId,
    pub target: NodeId,
}

/// The incremental transfer of a copy to another node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CopyTransfer {
    pub name: String,
    pub route: Transfer,
    pub original: VolumeId,
    pub new_id: VolumeId,
}

/// A round of a transfer, which sends what has changed since the previous one.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TransferRound {
    /// The new copy begins with the files of this standby on the target.
    Seed(model::StandbyId),
    /// The original may be in use.
    Precopy,
    /// The new copy appears at its end.
    Last,
}

/// The status of a copy, as its node has it at the moment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CopyStatus {
    pub id: VolumeId,
    /// A value that changes whenever something may have written to the copy.
    pub generation: String,
    pub has_mount_options: bool,
}

/// A container that mounts a volume.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VolumeContainer {
    pub id: String,
    pub name: String,
    /// Absent for a standalone container.
    pub task: Option<TaskId>,
    pub is_running: bool,
}

/// The result of a request to remove a copy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CopyRemoval {
    /// The node no longer has a copy with this id.
    Removed,
    /// The copy is in use, or has been used since its status was read.
    Refused,
}
