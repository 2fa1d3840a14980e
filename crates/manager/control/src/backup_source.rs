//! The access to backups that restores need.

use model::{NodeId, RestoredVolume, TaskId, VolumeId};
use store::View;

use crate::{CutoverProgress, Error};

/// The backups in the target of the cluster, by their ids. An error is `Unavailable` only if a node did not answer.
#[async_trait::async_trait]
pub trait BackupSource: Send + Sync {
    /// Creates a copy with this name, atomically. It is empty if the backup has a dump of the volume, or nothing.
    async fn create(&self, copy: NewCopy<'_>, name: &str, progress: CutoverProgress<'_>)
    -> Result<(), Error>;

    /// Loads the dump of a volume in a task that uses its new copy.
    async fn load(&self, copy: NewCopy<'_>, task: TaskId, progress: CutoverProgress<'_>)
    -> Result<(), Error>;

    /// Restores the images of a saved cluster state that the cluster lacks.
    async fn restore_images(&self, backup: &str, progress: CutoverProgress<'_>) -> Result<(), Error>;

    /// Returns a saved cluster state.
    async fn read_state(&self, backup: &str) -> Result<View, Error>;
}

/// The copy that gets the content of a saved volume.
#[derive(Debug, Clone, Copy)]
pub struct NewCopy<'a> {
    pub backup: &'a str,
    pub volume: &'a RestoredVolume,
    pub node: NodeId,
    pub id: VolumeId,
}
