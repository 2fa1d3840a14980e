//! Backups of volumes, images and the cluster state: when they are made, and which of them exist and stay.
//!
//! * [`Backups`] is the access of a host to targets, and the controller of its manager. The leader writes to the target,
//!   and each manager to its own [`BackupFiles`], which keep their [`Status`] while the manager does not run.
//! * A backup in a target exists if its [`Manifest`] does, which is written last, unless [`Tombstones`] name its snapshots.
//! * Backups that were requested together, by a user or by a schedule, form a *run*. A [`BackupSelector`] chooses among them.
//! * [`restore_plan`] decides which backups a restore uses for which volumes.
//!
//! Repositories belong to the crate `backup-repository`, and the format of the state to `backup`. Nodes read the volumes.

mod attempt;
mod controller;
mod damage;
mod dump_error;
mod encryption;
mod error;
mod files;
mod group;
mod handle;
mod manifest;
mod ownership;
mod passphrase;
mod plan;
mod reconciliation;
mod records;
mod removal;
mod request;
mod restore;
pub mod restore_plan;
mod retention;
mod run;
mod selector;
mod state;
mod status;
mod storage;
mod tombstone;
mod verification;

pub use damage::{Unreadable, check_choice, record_damage};
pub use encryption::Encryption;
pub use error::{Error, is_damage};
pub use files::{BackupConfig, BackupFiles};
pub use handle::Backups;
pub use manifest::{Content, Manifest, SavedMode, SavedState, SavedVolume};
pub use node_client::backup::{OnProgress as Progress, Progress as Step, SavedImage};
pub use request::Outcome;
pub use restore::{RestoreCommand, RestoreSource, restore_command};
pub use selector::{BackupSelector, choose, choose_state};
pub use status::{ManagerState, Status};
pub use storage::{Output, Storage};
pub use tombstone::Tombstones;

#[cfg(test)]
mod samples {
    use backup_repository::Snapshot;
    use engine_json::Time;
    use model::{BackupMode, BackupPolicy, NodeId, VolumeId};
    use store::CoveredCopy;

    use super::*;

    /// Parses `MONTH-DAYTHOUR`.
    pub fn time(text: &str) -> Time {
        format!("2026-{text}:00:00Z").parse().expect("it is a time")
    }

    /// Parses `ID[@RUN] TIME REPOSITORY/SNAPSHOT…`. The word `state` instead of the snapshots makes it a backup of the state.
    pub fn manifest(text: &str) -> Manifest {
        let words: Vec<_> = text.split(' ').collect();
        let volumes =
            words.iter().filter_map(|word| word.split_once('/')).map(|(repository, snapshot)| SavedVolume {
                name: "data".into(),
                repository: repository.into(),
                snapshot: snapshot.into(),
                ..SavedVolume::default()
            });
        let content = if words.contains(&"state") {
            Content::State(SavedState::default())
        } else {
            Content::Volumes(volumes.collect())
        };
        let (id, run) = words[0].split_once('@').unwrap_or((words[0], ""));
        let (id, run, instant) = (id.into(), run.into(), time(words[1]));
        Manifest { id, run, ..Manifest::new(instant, content) }
    }

    pub fn tombstone(id: &str, at: &str, tags: &str) -> Snapshot {
        let tags = tags.split(' ').chain([crate::tombstone::TOMBSTONE_FILE]).map(str::to_owned).collect();
        Snapshot { id: id.into(), time: time(at).into(), tags, size_bytes: 0, added_bytes: 0 }
    }

    /// Returns the copy of a replica, with a daily schedule.
    pub fn copy(name: &str, slot: u32) -> CoveredCopy {
        let (schedule, keep, max_pause) = Default::default();
        CoveredCopy {
            name: name.into(),
            node: NodeId::from_bits(1),
            id: VolumeId::from_bits(slot.into()),
            stacks: Default::default(),
            replicas: [("db".to_owned(), [slot].into())].into(),
            policy: BackupPolicy { schedule, keep, max_pause, mode: BackupMode::Freeze },
            is_lost: false,
        }
    }
}
