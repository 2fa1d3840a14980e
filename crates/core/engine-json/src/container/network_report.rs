//! The result of checking the networks of a host: differences from the desired state, and repairs.

use crate::Time;
use serde::{Deserialize, Serialize};

/// The state of the networks of one host.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct NetworkReport {
    /// The name of the host.
    pub node: String,
    /// The revision of the cluster's networks that is applied on the host; 0 outside of a cluster.
    pub revision: u64,
    /// The reason why the host's state is unknown; empty otherwise.
    pub error: String,
    /// The host itself, its networks and its containers.
    pub parts: Vec<NetworkReportItem>,
}

/// The network state of the host itself, of one network or of one container.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct NetworkReportItem {
    /// `host`, `network`, `container`, or `port` for a published port on which the host cannot listen.
    pub kind: String,
    /// The ID of the network or container.
    #[serde(rename = "ID")]
    pub id: String,
    /// The name, if it is known only on the host.
    pub name: String,
    /// Descriptions of the current differences from the desired state.
    pub differences: Vec<String>,
    /// The number of repairs since the start of the daemon.
    pub repairs: u64,
    /// The number of repairs whose first attempt failed.
    pub failures: u64,
    /// The time of the last difference; empty if there was none.
    pub last_at: Time,
    /// Descriptions of the differences at that time.
    pub last: Vec<String>,
}
