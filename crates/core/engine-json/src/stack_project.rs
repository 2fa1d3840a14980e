//! The written paths of stacks; an extension to Docker's API.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

/// The response of `GET /drover/stacks/{name}/project`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct StackProject {
    /// The secret that clients put in the archives of the stack.
    pub salt: String,
    pub paths: Vec<WrittenPath>,
    /// The archives that the project volumes are to have, by the names of these.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sources: Option<BTreeMap<String, String>>,
    /// The archives that were taken back, since an update with them has failed.
    pub failed_sources: BTreeSet<String>,
    /// The compose files of the last deployment that has named any, by their paths in the project.
    pub files: Vec<String>,
    /// The services that come from files unrelated to `files`, each with its files if they are known.
    pub other_services: BTreeMap<String, Vec<String>>,
    pub has_services: bool,
}

/// See [`model::WrittenPath`].
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct WrittenPath {
    pub service: String,
    pub target: String,
    pub location: String,
    pub source: String,
    pub is_abandoned: bool,
}

impl From<model::WrittenPath> for WrittenPath {
    fn from(path: model::WrittenPath) -> Self {
        let model::WrittenPath { service, target, location, source, is_abandoned } = path;
        Self { service, target, location, source, is_abandoned }
    }
}

/// What only the client knows about the deployment of a whole stack.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct DeploymentFacts {
    /// The names of all services of the files.
    pub services: Vec<String>,
    /// The locations of their writable mounts.
    pub written: Vec<String>,
    /// The recorded host paths at which a node may have content.
    pub host_data: Vec<String>,
    /// What the planner has found in the mounts of the project, with the names of the services.
    #[serde(skip)]
    pub risks: Vec<(String, model::RiskFinding)>,
    #[serde(skip)]
    pub notes: Vec<(String, model::RiskFinding)>,
}

/// A mount of the project. Its nodes were asked for its host path, or else for `path`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct MountFacts {
    pub service: String,
    pub target: String,
    /// The path in the project, such as `./data`.
    pub source: String,
    /// The absolute path on the client.
    pub path: String,
    /// What the client has there.
    pub kind: crate::PathKind,
    /// Empty if it is uploaded.
    pub location: String,
    pub is_read_only: bool,
    pub is_relative: bool,
    /// Set if the file has `x-ship`.
    pub is_explicit: bool,
    /// Set if a host path can bind the service to a node.
    pub is_single: bool,
    /// Set if the service has this location already.
    pub is_running: bool,
    /// The files that both the project and the application have changed, relative to the source.
    pub conflicts: Vec<String>,
    /// The directories of the client from which a new volume would get a database, such as `./pgdata`.
    pub local_databases: Vec<String>,
    /// Set if it is a file, and no eligible node has it on a network file system.
    pub is_local_file: bool,
    /// The nodes that match the placement; empty for all.
    pub eligible: BTreeSet<usize>,
    /// The nodes that have the path.
    pub present: BTreeSet<usize>,
    /// The nodes that have not answered.
    pub unknown: BTreeSet<usize>,
    /// The nodes with content at `path` that the client does not have.
    pub different: BTreeSet<usize>,
}

/// A written host path on the local disks of nodes.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct DirectoryFacts {
    pub path: String,
    /// The nodes with content there; none if all have the same.
    pub holders: BTreeSet<usize>,
    /// The nodes to which it is bound after the deployment.
    pub bound: BTreeSet<usize>,
    /// Set if one of these has no content there.
    pub is_bound_empty: bool,
    /// Set if a service of the files runs with it.
    pub is_in_use: bool,
}
