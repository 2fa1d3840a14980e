//! The variables that the files of a stack have lacked; an extension to Docker's API.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

/// Where the files of a [`crate::StackRequest`] had their variables from, and which had no value.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct VariableFacts {
    /// As in [`model::StackInput`].
    pub env_files: BTreeSet<String>,
    /// The files of `--env-file` in their order, by their paths in the project.
    pub named_env_files: Vec<String>,
    pub unset: Vec<UnsetVariable>,
    pub untracked_files: Vec<UntrackedFile>,
    /// Identifies the copy of the project.
    pub directory: String,
}

/// The file of a secret, or an `env_file` other than `.env`, that Git does not track.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct UntrackedFile {
    /// Relative to the first compose file.
    pub path: String,
    /// The digest of its content.
    pub digest: String,
    /// The names of the secrets that have its content.
    pub secrets: BTreeSet<String>,
    /// The names of the services that have its variables.
    pub services: BTreeSet<String>,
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
