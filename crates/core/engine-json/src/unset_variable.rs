//! Where the files of a stack had their values from, and the variables that they lacked; an extension to Docker's API.

use std::collections::{BTreeMap, BTreeSet};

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
    /// The absolute directory of the Git work tree; empty without Git.
    pub checkout: String,
    /// Those that Git does not track, by their paths in the work tree, or else in the project.
    pub untracked_files: BTreeMap<String, InputFile>,
}

/// A file whose content becomes a value of services.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct InputFile {
    pub kind: InputKind,
    /// The digest of its content. That of an env file covers only its variables, and a missing one has none of these.
    pub digest: String,
    /// The settings that depend on it.
    pub settings: BTreeSet<InputSetting>,
}

/// A setting of a service that depends on an [`InputFile`].
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct InputSetting {
    /// The name of the service in the cluster.
    pub service: String,
    /// A field as in [`UnsetVariable::field`], or the target of a mount.
    pub field: String,
}

/// How an [`InputFile`] is used.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum InputKind {
    /// The `.env` that stored variables would replace.
    ProjectEnvFile,
    /// An `--env-file` of this command line.
    NamedEnvFile,
    EnvFile,
    Secret,
    /// The file of a config or a mount.
    #[default]
    Other,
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
