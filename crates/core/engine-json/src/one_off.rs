//! One-off tasks; an extension of Drover.

use serde::{Deserialize, Serialize};

/// The request to create a one-off task.
#[serde_with::skip_serializing_none]
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct OneOffRequest {
    pub cmd: Vec<String>,
    /// Absent keeps the entrypoint of the service; empty removes it.
    pub entrypoint: Option<String>,
    /// `KEY=value` pairs in addition to the service's.
    pub env: Vec<String>,
    /// Empty selects the service's.
    pub user: String,
    /// Empty selects the service's.
    pub working_dir: String,
    pub tty: bool,
    pub open_stdin: bool,
    /// The replica whose volumes the task gets; absent selects the first.
    pub slot: Option<u32>,
}

impl crate::ignored_fields::RequestBody for OneOffRequest {}

/// The response to the creation of a one-off task.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct OneOffCreated {
    #[serde(rename = "ID")]
    pub id: String,
}
