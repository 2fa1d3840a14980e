//! The manifest, whose presence in a target makes a backup exist.

use std::collections::{BTreeMap, BTreeSet};

use backup_repository::CLUSTER_REPOSITORY;
use engine_json::Time;
use model::Replicas;
use node_client::backup::{IMAGE_REPOSITORY, SavedImage};
use serde::{Deserialize, Serialize};
use store::View;

/// The description of a complete backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct Manifest {
    pub version: u32,
    pub id: String,
    /// The id that it shares with the backups that were requested together with it.
    #[serde(default)]
    pub run: String,
    pub instant: Time,
    /// The id of the cluster that has made the backup.
    pub cluster: String,
    /// Distinguishes a cluster from those that were restored from it, which have its id.
    #[serde(default)]
    pub writer: String,
    /// Set in a listing if a restored cluster has written it during the life of this one.
    #[serde(skip)]
    pub is_foreign: bool,
    pub content: Content,
}

/// What a backup holds.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum Content {
    /// The copies of a group.
    Volumes(Vec<SavedVolume>),
    State(SavedState),
}

/// A copy of a volume in a backup.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct SavedVolume {
    pub name: String,
    /// A stack that mounted it. Earlier releases have recorded the stack in its label instead.
    pub stack: Option<String>,
    pub labels: BTreeMap<String, String>,
    pub replicas: Replicas,
    /// The id of the node that had the copy.
    pub node: String,
    /// The name of that node.
    pub host: String,
    /// The id of the copy.
    pub copy: String,
    pub repository: String,
    /// The backups of an unchanged volume share it.
    pub snapshot: String,
    /// The summary by which the node recognizes that no file has changed.
    pub fingerprint: Option<String>,
    pub size_bytes: u64,
    pub mode: SavedMode,
    /// The shell command that reads a dump.
    pub restore_command: Option<String>,
    /// The retention of its group at that time, unless it was that of the target.
    pub keep: Option<String>,
}

impl SavedVolume {
    /// Returns the stacks whose replicas mount it now, or else the recorded one.
    pub fn stacks<'a>(&'a self, view: &'a View) -> BTreeSet<&'a str> {
        let present = view.stacks_of_copy(&self.name, &self.replicas);
        if present.is_empty() { self.stack.as_deref().into_iter().collect() } else { present }
    }
}

/// The way in which a volume was read.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all_fields = "PascalCase")]
pub enum SavedMode {
    #[default]
    Freeze,
    Live,
    /// The snapshot has a dump from a task of this service.
    Command {
        service: String,
    },
}

impl SavedMode {
    /// Returns the name of the mode in policies.
    pub fn as_str(&self) -> &'static str {
        match self {
            Self::Freeze => "freeze",
            Self::Live => "live",
            Self::Command { .. } => "command",
        }
    }
}

/// The cluster state in a backup, with the images that it names.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct SavedState {
    pub snapshot: String,
    pub size_bytes: u64,
    pub images: Vec<SavedImage>,
    /// The images that no reachable node had, each with the reason.
    pub missing_images: Vec<String>,
}

impl Manifest {
    /// The version that is written, and the highest that is read.
    pub const VERSION: u32 = 1;

    /// Creates a manifest without ids.
    pub fn new(instant: Time, content: Content) -> Self {
        let (id, run, cluster, writer) = Default::default();
        Self { version: Self::VERSION, id, run, instant, cluster, writer, is_foreign: false, content }
    }

    /// Returns the volumes, of which a backup of the state has none.
    pub fn volumes(&self) -> &[SavedVolume] {
        match &self.content {
            Content::Volumes(volumes) => volumes,
            Content::State(_) => &[],
        }
    }

    pub fn volume(&self, name: &str) -> Option<&SavedVolume> {
        self.volumes().iter().find(|volume| volume.name == name)
    }

    pub fn state(&self) -> Option<&SavedState> {
        match &self.content {
            Content::Volumes(_) => None,
            Content::State(state) => Some(state),
        }
    }

    /// Returns the size before deduplication and compression.
    pub fn size_bytes(&self) -> u64 {
        match &self.content {
            Content::Volumes(volumes) => volumes.iter().map(|volume| volume.size_bytes).sum(),
            Content::State(state) => {
                let blobs = state.images.iter().flat_map(|image| &image.blobs);
                let sizes: BTreeMap<_, _> = blobs.map(|blob| (&blob.snapshot, blob.size_bytes)).collect();
                state.size_bytes + sizes.values().sum::<u64>()
            }
        }
    }

    /// Returns the repository and the id of each snapshot that the backup needs.
    pub fn snapshots(&self) -> Vec<(&str, &str)> {
        let images = self.state().into_iter().flat_map(|state| &state.images);
        let mut snapshots = self.subjects();
        snapshots.extend(images.flat_map(|image| image.snapshots()).map(|id| (IMAGE_REPOSITORY, id)));
        snapshots
    }

    /// Returns the repository and the snapshot of each volume, or of the state.
    pub(crate) fn subjects(&self) -> Vec<(&str, &str)> {
        match &self.content {
            Content::Volumes(volumes) => {
                volumes.iter().map(|volume| (volume.repository.as_str(), volume.snapshot.as_str())).collect()
            }
            Content::State(state) => vec![(CLUSTER_REPOSITORY, state.snapshot.as_str())],
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::samples::manifest;

    #[test]
    fn manifest_of_version_1_is_read() {
        let text = r#"{"Version":1,"Id":"a1","Instant":"2026-03-01T00:00:00Z","Cluster":"","Content":{"Volumes":[
            {"Name":"data","Labels":{},"Replicas":{},"Node":"","Host":"","Copy":"","Repository":"r","Snapshot":"1",
             "SizeBytes":0,"Mode":"Freeze"}]}}"#;

        assert_eq!(serde_json::from_str::<Manifest>(text).unwrap(), manifest("a1 03-01T00 r/1"));
    }
}
