//! Restoring a cluster or a stack from a target. These types are extensions to Docker's API.

use serde::{Deserialize, Serialize};

use crate::BackupTarget;
use crate::ignored_fields::RequestBody;

/// A request to restore the cluster state. Empty fields are absent; those of the node are as in [`crate::InitRequest`].
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct StateRestoreRequest {
    pub target: BackupTarget,
    /// An age, a time or the id of a backup; the default is the newest.
    pub at: String,
    /// Replaces the name of the cluster.
    pub name: String,
    /// The backup of another cluster is refused.
    #[serde(rename = "ClusterID")]
    pub cluster_id: String,
    pub listen_addr: String,
    pub advertise_addr: String,
    pub data_path_addr: String,
    pub availability: String,
}

impl RequestBody for StateRestoreRequest {}

impl StateRestoreRequest {
    /// The path of the request.
    pub const PATH: &str = "/drover/backups/restore-state";
}

/// A request to return to the copies that a restore has replaced.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct VolumeRevert {
    /// The node that has the copies, by name or id.
    pub node: String,
    pub copies: Vec<String>,
}

impl RequestBody for VolumeRevert {}

/// A request to change the passphrase of the target.
#[derive(Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct PassphraseChange {
    pub passphrase: String,
}

impl RequestBody for PassphraseChange {}

/// The result of restoring images and volumes.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct RestoreReport {
    /// What was done.
    pub notes: Vec<String>,
    /// What has failed or needs the user. The restore is complete if it is empty.
    pub remaining: Vec<String>,
    /// Whether the cluster awaits `backup resume`.
    pub rehearsal: bool,
}
