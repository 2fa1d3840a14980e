//! The responses of long operations, with one JSON object per line. These types are extensions to Docker's API.

use serde::{Deserialize, Serialize};

/// A line of the response. The last one is an error or the result; without it, the outcome is unknown.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum OperationLine<T> {
    Progress(OperationProgress),
    Error(String),
    Result(T),
}

/// The current step of an operation.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct OperationProgress {
    /// What the step works on, such as the name of a volume.
    pub subject: String,
    /// What the step does, such as `uploading`.
    pub action: String,
    pub done_bytes: u64,
    /// Zero if it is unknown.
    pub total_bytes: u64,
}

impl OperationProgress {
    /// Creates a step without sizes.
    pub fn new(subject: impl Into<String>, action: impl Into<String>) -> Self {
        Self { subject: subject.into(), action: action.into(), done_bytes: 0, total_bytes: 0 }
    }
}
