//! The stored variables of stacks; an extension to Docker's API. The types lack `Debug`, since values are secret.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

/// The response of `GET` and `POST /drover/stacks/{name}/env`.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct StackEnv {
    pub variables: BTreeMap<String, String>,
    /// See [`model::StackVariables::env_file_group`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub env_file_group: Option<u32>,
}

/// The body of `POST /drover/stacks/{name}/env`.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct StackEnvUpdate {
    pub set: BTreeMap<String, String>,
    /// The names to remove, all of which must exist.
    pub unset: BTreeSet<String>,
    /// Set if `set` has the variables of an env file, so that they can replace the `.env` that the stack has read.
    pub is_import: bool,
    /// See [`model::StackVariables::env_file_group`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub env_file_group: Option<u32>,
}

impl crate::ignored_fields::RequestBody for StackEnvUpdate {}
