//! The response to waiting for a container.

use serde::{Deserialize, Serialize};

use crate::container::omitempty::empty;

/// The response to waiting for a container.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct WaitResponse {
    /// The reason why there is no exit code.
    #[serde(skip_serializing_if = "empty")]
    pub error: Option<WaitError>,
    /// The exit code.
    pub status_code: i64,
}

/// The reason why there is no exit code.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct WaitError {
    #[serde(skip_serializing_if = "empty")]
    pub message: String,
}
