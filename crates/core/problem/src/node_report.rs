//! What a node observes and the cluster state lacks: the evidence of problems.
//!
//! * [`NodeReport`]: the observations, which are empty on a healthy worker.
//! * [`Reporter`]: the current report of this node, in which each component writes its section.
//!
//! Heartbeats carry the digest of the report, and the leader fetches the report when that changes. Reports are not in the log.

pub mod container;
pub mod host;
pub mod network;
mod reporter;
pub mod requests;
pub mod task;

use std::collections::BTreeMap;

use model::NodeId;
use serde::{Deserialize, Serialize};

pub use reporter::{EMPTY_DIGEST, REPORT_BYTES_MAX, Reporter, digest};

/// The last reports of the nodes that are not down. Empty reports are left out.
pub type Reports = BTreeMap<NodeId, NodeReport>;

/// The observations of a node. Workers are not trusted: a report counts only for the tasks and the proxy of its own node.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct NodeReport {
    pub host: host::HostReport,
    pub tasks: task::TasksReport,
    pub network: network::NetworkReport,
    pub containers: container::ContainersReport,
    /// The services whose requests fail in the proxy of this node, by id. Their tasks may run on any node.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub requests: BTreeMap<String, requests::FailingRequests>,
    /// The services whose requests have become slow in that proxy, by name.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub slow_requests: BTreeMap<String, requests::SlowRequests>,
}
