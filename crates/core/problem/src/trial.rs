//! The response of `/drover/problems/trial`.

use serde::{Deserialize, Serialize};

/// The result of a trial notification.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct TrialResult {
    /// The name of the manager that has sent it.
    pub manager: String,
    /// Empty if the receiver has accepted it.
    pub error: String,
}
