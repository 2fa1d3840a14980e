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
