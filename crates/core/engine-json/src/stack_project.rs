//! The written paths of stacks; an extension to Docker's API.

use serde::{Deserialize, Serialize};

/// The response of `GET /drover/stacks/{name}/project`.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct StackProject {
    /// The secret that clients put in the archives of the stack.
    pub salt: String,
    pub paths: Vec<WrittenPath>,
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
}

/// A location that a deployment leaves behind, although none of its writes shows that.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct AbandonedPath {
    pub service: String,
    pub location: String,
    pub risk: crate::ReportedRisk,
}
