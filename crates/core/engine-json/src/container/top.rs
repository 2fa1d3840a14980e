//! The processes of a container (`docker top`).

use serde::{Deserialize, Serialize};

/// The processes of a container, as listed by `ps` on the host.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Top {
    /// The fields of each process.
    pub processes: Vec<Vec<String>>,
    /// The column headings.
    pub titles: Vec<String>,
}
