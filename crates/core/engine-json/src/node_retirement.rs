//! The retirement of a node; an extension to Docker's API.

use serde::{Deserialize, Serialize};

/// What has to happen to the data and the services of a node before its removal.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct RetirementPlan {
    /// What is in progress, and has to end before the plan is final.
    pub waiting: Vec<String>,
    pub moves: Vec<VolumeMove>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub takeovers: Vec<VolumeTakeover>,
    /// What the moves and the drain do to services that keep their replicas.
    pub changes: Vec<String>,
    /// The data and the replicas that the cluster would lose.
    pub losses: Vec<String>,
    pub warnings: Vec<String>,
}

/// The volumes that one `volume move` takes to another node.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct VolumeMove {
    /// The volume to name in the request.
    pub volume: String,
    /// The other volumes of its replicas.
    pub other_volumes: Vec<String>,
    /// The name of the destination.
    pub node: String,
    #[serde(rename = "NodeID")]
    pub node_id: String,
    /// The ids of the destinations to try next, the best one first.
    pub fallbacks: Vec<String>,
}

/// The volumes of a node that is down whose standby takes over.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct VolumeTakeover {
    /// The volume to name in the request.
    pub volume: String,
    /// A description of the standby, with its node and the ages of its volumes.
    pub standby: String,
}

/// The result of a node's attempt to connect to another host.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct HostProbe {
    pub is_reached: bool,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn empty_fields_are_written() {
        let plan = RetirementPlan { moves: vec![VolumeMove::default()], ..RetirementPlan::default() };

        assert_eq!(
            serde_json::to_string(&plan).unwrap(),
            r#"{"Waiting":[],"Moves":[{"Volume":"","OtherVolumes":[],"Node":"","NodeID":"","Fallbacks":[]}],"Changes":[],"Losses":[],"Warnings":[]}"#
        );
    }
}
