//! The JSON of the calls. Requests have a [`Repository`], on which `engine-json` may not depend.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use backup_repository::Repository;
use engine_json::Time;
use image_reference::Digest;
use serde::{Deserialize, Serialize};

/// The body of a request.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all_fields = "PascalCase")]
pub enum Operation {
    /// Results in a [`SavedGroup`].
    SaveGroup(SaveGroup),
    RestoreVolume(RestoreVolume),
    RestoreDump(RestoreDump),
    /// Results in a list of [`Blob`], or in null if no reachable node has the image.
    ListBlobs(ClusterImage),
    /// Results in a [`SavedBlob`], or in null if no reachable node has the blob intact.
    SaveBlob {
        repository: Repository,
        blob: Blob,
    },
    RestoreImage {
        repository: Repository,
        image: SavedImage,
    },
}

/// A line of a response. The last one is `Done` or `Failed`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all_fields = "PascalCase")]
pub enum Record<T> {
    Progress(Progress),
    Done(T),
    Failed {
        /// The status of HTTP that describes the failure.
        status: u16,
        message: String,
    },
}

/// The current step of an operation.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Progress {
    /// The names of volumes, or of an image.
    pub subject: String,
    /// For display, such as `uploading`.
    pub action: String,
    pub done_bytes: u64,
    /// Zero if unknown.
    pub total_bytes: u64,
}

/// The copies on one node that are saved together.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct SaveGroup {
    pub volumes: Vec<SaveVolume>,
    pub max_pause: Duration,
    /// The tags of new snapshots.
    pub tags: BTreeSet<String>,
}

/// A copy in a [`SaveGroup`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct SaveVolume {
    pub name: String,
    /// The id that the copy must have.
    pub id: String,
    /// The id of a host directory, with which its node tells the directory from the mount point of a missing disk.
    #[serde(default)]
    pub directory_id: Option<String>,
    pub repository: Repository,
    pub method: SaveMethod,
    /// The last snapshot of this copy, which is the result if it still exists and no file has changed.
    pub previous: Option<VolumeSnapshot>,
}

/// The way in which a volume is read.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum SaveMethod {
    StagingCopy,
    Live,
    /// The standard output of a command is saved instead of the files.
    Dump(TaskCommand),
}

/// A command for the container of a running task.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct TaskCommand {
    pub task: String,
    /// The program and its arguments.
    pub arguments: Vec<String>,
}

/// The complete snapshots of a [`SaveGroup`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct SavedGroup {
    /// By the clock of the node.
    pub instant: Time,
    pub pause: Duration,
    /// In the order of the request.
    pub volumes: Vec<SavedCopy>,
}

/// The result of a [`SaveVolume`].
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct SavedCopy {
    pub name: String,
    pub labels: BTreeMap<String, String>,
    pub snapshot: VolumeSnapshot,
    pub added_bytes: u64,
}

/// A snapshot with the files or the dump of a volume.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct VolumeSnapshot {
    pub id: String,
    pub size_bytes: u64,
    /// An opaque summary of the files, by which their node recognizes that none has changed.
    pub fingerprint: Option<String>,
}

/// A volume that is created with its content.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct RestoreVolume {
    /// For a host path, its inactive copy is created.
    pub name: String,
    /// The id of the new copy.
    pub id: String,
    pub labels: BTreeMap<String, String>,
    pub repository: Repository,
    /// `None` creates an empty volume, for a dump.
    pub snapshot: Option<String>,
}

/// A dump for the standard input of a command.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct RestoreDump {
    pub name: String,
    /// The id that the copy must have.
    pub id: String,
    pub repository: Repository,
    pub snapshot: String,
    pub command: TaskCommand,
}

/// An image or project archive that no outside registry has.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct ClusterImage {
    pub storage: Storage,
    /// The id of the image, or the digest of its manifest or index.
    pub digest: Digest,
    /// A reference, or the id.
    pub name: String,
    /// The tags of the cluster that mean the image.
    pub tags: BTreeSet<String>,
}

/// The part of a node that has an image.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Storage {
    ImageStore,
    Registry,
}

/// A part of an image.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Blob {
    pub digest: Digest,
    pub kind: BlobKind,
}

/// The way in which a [`Blob`] is restored.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum BlobKind {
    /// An index, a manifest or a configuration of the image store. Each precedes the one that it names.
    Document,
    /// An uncompressed layer of the image store.
    Layer,
    /// Any content of the registry.
    Registry,
}

/// A blob with the snapshot that has it as its only file, named by the hexadecimal digest.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct SavedBlob {
    pub blob: Blob,
    pub snapshot: String,
    pub size_bytes: u64,
}

/// An image with all its blobs. The manifests of backups store this type.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct SavedImage {
    pub image: ClusterImage,
    pub blobs: Vec<SavedBlob>,
}

impl SavedImage {
    /// Returns the snapshots that the image needs. Other images may share them.
    pub fn snapshots(&self) -> impl Iterator<Item = &str> {
        self.blobs.iter().map(|saved| saved.snapshot.as_str())
    }
}
