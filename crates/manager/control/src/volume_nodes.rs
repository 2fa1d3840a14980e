//! The calls to nodes with which a manager moves and binds volumes.

use model::{NodeId, TaskId, VolumeId};

use crate::{CutoverProgress, Error};

/// The volumes of the nodes of a cluster. After an error, a call may have taken effect, or may still do so.
#[async_trait::async_trait]
pub trait NodeVolumes: Send + Sync {
    /// Returns the status of a node's copy of a volume, if it has one.
    async fn status(&self, node: NodeId, name: &str) -> Result<Option<CopyStatus>, Error>;

    /// Returns the containers that mount a copy, including stopped ones.
    async fn containers(&self, node: NodeId, name: &str) -> Result<Vec<VolumeContainer>, Error>;

    /// Removes a stopped container, if it still exists.
    async fn remove_container(&self, node: NodeId, id: &str) -> Result<(), Error>;

    /// Creates a copy with this id, and with the files and labels of the original. The copy exists only once it is
    /// complete. Fails if the target has a volume of this name.
    async fn copy(
        &self,
        name: &str,
        route: Transfer,
        id: VolumeId,
        progress: CutoverProgress<'_>,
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
