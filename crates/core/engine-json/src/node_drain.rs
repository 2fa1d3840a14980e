//! The drain of a node before maintenance; an extension to Docker's API.

use serde::{Deserialize, Serialize};

/// The effects of a drain, and of a reboot after it.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct DrainForecast {
    /// What becomes unavailable.
    pub warnings: Vec<String>,
    /// What happens to the other services with tasks on the node.
    pub changes: Vec<String>,
    /// The moves to the nodes of standbys, which the client requests before the drain. The other fields assume them.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub moves: Vec<crate::VolumeMove>,
}

/// The progress of a drain.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct DrainProgress {
    /// The availability of the node.
    pub availability: String,
    /// The state of the node.
    pub state: String,
    /// What has to happen before the host can be rebooted.
    pub waiting: Vec<String>,
    /// The result of the health checks of load balancers: `passing`, `failing`, or empty if no port answers them.
    pub health_check: String,
    /// What still leads visitors to the host, and is not waited for.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
    /// The reason why the drain cannot complete until an administrator acts.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub error: String,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn empty_fields_are_written() {
        let text = serde_json::to_string(&(DrainForecast::default(), DrainProgress::default())).unwrap();

        assert_eq!(
            text,
            r#"[{"Warnings":[],"Changes":[]},{"Availability":"","State":"","Waiting":[],"HealthCheck":""}]"#
        );
    }
}
