//! Dry runs of changes to services and nodes; an extension to Docker's API.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::{NetworkCreate, ServiceSpec};

/// The changes of a dry run.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct DryRunRequest {
    /// Names or ids of services to remove.
    pub removed: Vec<String>,
    /// Networks to create.
    pub networks: Vec<NetworkCreate>,
    /// Services to create or to update.
    pub services: Vec<ServiceSpec>,
    /// The new availability of nodes, by their names or ids. The result then also has the services that this affects,
    /// starting with those that would have no running replica.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub availability: BTreeMap<String, String>,
    /// Names or ids of nodes to remove by force. The result has the affected services, as for `availability`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub removed_nodes: Vec<String>,
    /// Names of the services whose result is returned.
    pub names: Vec<String>,
    /// For the risks of a whole stack.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub deployment: Option<crate::DeploymentFacts>,
}

/// The result of a dry run for one service: the nodes on which its tasks would be scheduled.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct DryRunResult {
    pub name: String,
    /// Number of tasks that would run, or have completed, by the name of their node.
    pub nodes: BTreeMap<String, u64>,
    /// Number of tasks that would be pending, by the reason.
    pub waiting: BTreeMap<String, u64>,
    /// The warnings that the change of the service would return, and the replicas that it would lose with a node.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// `true` if the forecast has exceeded its budget. `nodes` and `waiting` are then empty, and a warning says why.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub placement_unknown: bool,
}
