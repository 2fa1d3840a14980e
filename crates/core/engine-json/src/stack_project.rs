//! What deployments know about the projects of stacks; an extension to Docker's API.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The response of `GET /drover/stacks/{name}/project`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct StackProject {
    /// The compose files of the last deployment that has named any, by their paths in the project.
    pub files: Vec<String>,
    /// The services that come from files unrelated to `files`, each with its files if they are known.
    pub other_services: BTreeMap<String, Vec<String>>,
    pub has_services: bool,
    /// The files of `--env-file` of the last deployment, by their paths in the project.
    pub env_files: Vec<String>,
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
}
