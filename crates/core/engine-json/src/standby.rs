//! The calls with which the leader keeps a standby up to date; an extension to Docker's API.

use serde::{Deserialize, Serialize};

use crate::Time;

/// A volume of a standby.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct StandbyVolume {
    pub name: String,
    /// The id of the primary's copy.
    pub source_id: String,
    /// The id that the standby's copy gets in a takeover.
    pub id: String,
}

/// What a round sends.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum RoundKind {
    /// The changed files, as they are at one instant. The first round of a standby sends everything.
    #[default]
    Files,
    /// The new write-ahead log of PostgreSQL.
    Log,
}

/// The request for a round to the primary's node.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct RoundRequest {
    pub kind: RoundKind,
    pub volumes: Vec<StandbyVolume>,
    /// What the standby's node has; absent before the first round.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub status: Option<StandbyStatus>,
}

impl crate::ignored_fields::RequestBody for RoundRequest {}

/// Whether the primary's node can send a round.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RoundReadiness {
    #[default]
    Ready,
    /// It has forgotten what the standby has, as after a restart, and needs the index of its files first.
    NeedsIndex,
    /// It has nothing to send now: PostgreSQL does not run, or the writers were paused recently.
    Later,
    /// The standby cannot follow the primary any more, and has to be replaced by a new one.
    Diverged,
}

/// The answer to a [`RoundRequest`] before its round.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct RoundPreparation {
    pub readiness: RoundReadiness,
    /// Why the standby has diverged.
    pub reason: String,
}

/// A standby whose first round is complete.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct StandbyStatus {
    pub id: String,
    /// The names of its volumes.
    pub volumes: Vec<String>,
    pub files: FilesPosition,
    /// Present if one of its volumes has a PostgreSQL server whose log it follows.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub log: Option<LogPosition>,
    /// Set once a takeover has turned it into volumes. It accepts no further round.
    pub is_promoted: bool,
    /// Why the log is not being replayed; empty if it is.
    pub replay_error: String,
    /// The size of the segments that it has beyond the one that is being replayed; without a replay, of all but the last.
    pub unapplied_bytes: u64,
}

impl StandbyStatus {
    /// Returns the time of which the standby has the data of a volume, by the clock of the primary's node.
    pub fn instant_of(&self, volume: &str) -> Time {
        self.log.as_ref().filter(|log| log.volume == volume).map_or(self.files.instant, |log| log.instant)
    }

    pub fn received_bytes(&self) -> u64 {
        self.files.received_bytes + self.log.as_ref().map_or(0, |log| log.received_bytes)
    }
}

/// The last round of files.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct FilesPosition {
    /// Identifies the files after that round.
    pub token: String,
    pub instant: Time,
    /// The time for which it has paused the writers.
    pub pause_ms: u64,
    /// In all rounds.
    pub received_bytes: u64,
    /// The server whose data directory these rounds leave to the log.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub server: Option<StandbyServer>,
}

/// What is needed to replay the log of a PostgreSQL server.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct StandbyServer {
    pub volume: String,
    /// The data directory, relative to the volume.
    pub directory: String,
    pub uid: u32,
    pub gid: u32,
    /// The id of the image, which the standby's node needs.
    pub image: String,
    /// The path of `postgres` in that image.
    pub program: String,
}

/// The end of the write-ahead log that a standby has.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct LogPosition {
    pub volume: String,
    /// The system identifier of the database.
    pub system: String,
    pub timeline: u32,
    pub segment_bytes: u64,
    /// The log sequence number.
    pub end: u64,
    pub instant: Time,
    /// In all rounds.
    pub received_bytes: u64,
}
