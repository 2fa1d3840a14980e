//! The variables that the files of a stack have lacked; an extension to Docker's API.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::Time;

/// Where the files of a [`crate::StackRequest`] had their variables from, and which had no value.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct VariableFacts {
    /// As in [`model::StackInput`].
    pub env_files: BTreeSet<String>,
    /// The files of `--env-file` in their order, by their paths in the project.
    pub named_env_files: Vec<String>,
    pub unset: Vec<UnsetVariable>,
    /// The modification times of the secret files that Git does not track, by the names of the secrets.
    pub untracked_secrets: BTreeMap<String, Time>,
}

/// A setting of a service that depends on a variable without a value.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct UnsetVariable {
    /// The name of the service in the cluster.
    pub service: String,
    /// The setting, as in [`crate::Difference::field`]. A variable of the container is a field of [`Self::ENVIRONMENT`].
    pub field: String,
    pub name: String,
    pub effect: UnsetEffect,
    /// The file, line and column of the reference.
    pub location: String,
}

impl UnsetVariable {
    pub const ENVIRONMENT: &str = "TaskTemplate.ContainerSpec.Env";
    pub const IMAGE: &str = "TaskTemplate.ContainerSpec.Image";
    pub const MOUNTS: &str = "TaskTemplate.ContainerSpec.Mounts";
}

/// What replaces a variable without a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum UnsetEffect {
    /// What the files provide for this case, as with `${NAME:-default}`.
    Default,
    /// Nothing.
    Blank,
    /// Nothing, within a longer value of an env file, such as a password with a `$`.
    Truncated,
}
