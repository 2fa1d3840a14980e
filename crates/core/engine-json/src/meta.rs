//! Properties of every object in the API.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// Labels, ordered by key.
pub type Labels = BTreeMap<String, String>;

/// The version of an object, which an update must name (optimistic concurrency).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ObjectVersion {
    /// The index of the log entry that wrote it last.
    pub index: u64,
}

impl From<model::Version> for ObjectVersion {
    fn from(version: model::Version) -> Self {
        Self { index: version.0 }
    }
}
