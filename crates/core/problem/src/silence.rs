//! Silences, as the Engine API shows them.

use serde::{Deserialize, Serialize};

use crate::{Kind, Problem, Severity};

/// An open problem that does not count.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct SilencedProblem {
    pub problem: Problem,
    /// The end, in milliseconds since 1970-01-01 UTC; `None` if a label of its service silences it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub until: Option<i64>,
    pub comment: String,
}

/// A [`model::Silence`], whose problem may be closed.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct SilenceEntry {
    #[serde(rename = "ID")]
    pub id: String,
    pub until: i64,
    /// The highest severity that it covers.
    pub severity: Severity,
    /// The object of the problem in words, while that is open.
    pub object: String,
    pub comment: String,
}

impl From<model::Silence> for SilenceEntry {
    fn from(model::Silence { id, until, comment, covers_critical }: model::Silence) -> Self {
        let severity = if covers_critical { Severity::Critical } else { Severity::Warning };
        Self { id, until, severity, object: String::new(), comment }
    }
}

impl Problem {
    /// Returns `false` for risks, which are accepted instead, and for problems that hide others.
    pub fn can_be_silenced(&self) -> bool {
        ![Kind::Risk, Kind::QuorumLost, Kind::NodeUnreported].into_iter().any(|kind| self.is(kind))
    }
}
