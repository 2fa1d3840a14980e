//! Observations of networks.

use serde::{Deserialize, Serialize};

/// What is wrong with the networks of a node.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct NetworkReport {}
