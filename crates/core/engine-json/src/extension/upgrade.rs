//! JSON types of the routes that replace the binary of a node, `/drover/nodes/{id}/binaries`.
//!
//! Different releases exchange these types during an upgrade, so that every field has a default.

use serde::{Deserialize, Serialize};

/// The binary that the daemon of a node executes.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct RunningBinary {
    /// The SHA-256 digest of the file; empty if the release of the node lacks these routes.
    pub digest: String,
    pub path: String,
    /// The path at which an upgrade keeps this binary.
    pub previous_path: String,
    /// `true` if the file belongs to a Debian package.
    pub packaged: bool,
    /// `true` if the daemon has `--remote-upgrade=false`.
    pub upgrade_disabled: bool,
    /// `true` if the node is a manager that has applied all committed entries of the log.
    pub caught_up: bool,
}

/// A binary that a node has received and checked.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct StagedBinary {
    /// The version that it reports.
    pub version: String,
    /// Always `true`. Without it, clients of format 6 refuse to upgrade managers with autolock.
    pub supports_upgrade: bool,
}
