//! The protocol between the client and its child process, which are the same binary.
//!
//! The standard input has a [`Request`] as a line of JSON, then frames of content, each after its length as a big-endian
//! `u64`. An empty frame confirms that the content is complete. Closing the input cancels the operation.
//! The standard output has a [`Message`] per line.

use std::collections::BTreeSet;
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::{Error, Progress, SaveOptions, Secret, Snapshot, Subset, Target};

#[derive(Serialize, Deserialize)]
pub struct Request {
    pub target: Target,
    /// The URL of the proxy for the target.
    pub proxy: Option<Secret>,
    pub operation: TargetOperation,
}

#[derive(Serialize, Deserialize)]
pub enum TargetOperation {
    Initialize,
    Owner,
    SetOwner(String),
    ReleaseReserve,
    ListRepositories { folder: String },
    Open { name: String, passphrase: Secret, cached_key: Option<MasterKey>, if_absent: IfAbsent },
    InRepository { name: String, key: Secret, operation: Operation },
}

/// The key of a repository.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct MasterKey {
    pub key: Secret,
    /// The id of the key file from which a passphrase has read it. Once that is gone, the passphrase is wrong.
    pub file: String,
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum IfAbsent {
    Fail,
    Create,
}

#[derive(Serialize, Deserialize)]
pub enum Operation {
    SaveDirectory { directory: PathBuf, options: SaveOptions },
    SaveStream { file_name: String, options: SaveOptions },
    SaveInReserve { file_name: String, options: SaveOptions },
    Snapshots { cached: Vec<Snapshot> },
    Read { snapshot: String, path: String },
    ReadEach { snapshots: Vec<String>, path: String },
    Restore { snapshot: String, destination: PathBuf },
    Forget { snapshots: Vec<String> },
    Prune { required: Vec<String> },
    Reclaim { required: Vec<String> },
    Check(Subset),
    Inspect { snapshots: BTreeSet<String> },
    Repair,
    AddPassphrase(Secret),
    RemoveOtherPassphrases(Secret),
}

impl Operation {
    pub fn only_reads(&self) -> bool {
        matches!(
            self,
            Self::Snapshots { .. } | Self::Read { .. } | Self::ReadEach { .. } | Self::Inspect { .. }
        )
    }
}

#[derive(Serialize, Deserialize)]
pub enum Message {
    Progress(Progress),
    /// The content follows the line.
    Content {
        size_bytes: usize,
    },
    Done(Result<serde_json::Value, Error>),
}
