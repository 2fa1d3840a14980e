//! The backups of a target. These types are extensions to Docker's API.

use serde::{Deserialize, Serialize};

use crate::{BackupTargetSummary, Time};

/// What the cluster saves, and what it does not.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct BackupOverview {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub target: Option<BackupTargetSummary>,
    pub subjects: Vec<BackupEntry>,
}

/// A volume, another mount, the cluster state or the verification, with one of its backups.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct BackupEntry {
    /// The name of a volume, a path, [`STATE`](Self::STATE) or [`VERIFICATION`](Self::VERIFICATION).
    pub name: String,
    /// The stacks that mount it, separated by commas.
    pub stack: String,
    /// The name of the node.
    pub node: String,
    /// The id of the backup.
    #[serde(rename = "ID")]
    pub id: String,
    /// The id of its run, in the list of all backups.
    pub run: String,
    /// The instant of the backup, if there is one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time: Option<Time>,
    pub size_bytes: u64,
    /// This field and the following ones are empty in the list of all backups.
    pub status: String,
    /// The last error, or the reason why the subject is not covered.
    pub details: String,
    pub mode: String,
    pub schedule: String,
    pub keep: String,
}

impl BackupEntry {
    /// The name of the cluster state with its images. No volume has parentheses in its name.
    pub const STATE: &str = "(state and images)";
    /// The name of the verification, whose time is that of its last success.
    pub const VERIFICATION: &str = "(verification)";
}
