//! The description of a backup, for users and for the Engine API.

use engine_json::Time;
use model::SecretKind;
use serde::{Deserialize, Serialize};

use crate::Backup;

/// The origin of a backup, and the numbers of its objects.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Summary {
    pub created_at: Time,
    /// The version of Drover that wrote it.
    pub version: String,
    #[serde(rename = "ClusterID")]
    pub cluster_id: String,
    pub autolock: bool,
    pub nodes: usize,
    pub services: usize,
    pub tasks: usize,
    pub networks: usize,
    pub secrets: usize,
    pub configs: usize,
    pub users: usize,
    /// The repositories of the cluster's image registry.
    pub repositories: usize,
}

/// The response to a restore.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Restored {
    /// The new manager.
    #[serde(rename = "NodeID")]
    pub node_id: String,
    pub backup: Summary,
}

impl Backup {
    /// Returns the description of the backup.
    pub fn summary(&self) -> Summary {
        let Self { created_at, version, state } = self;
        let count = |kind| state.secrets().filter(|secret| secret.kind == kind).count();
        let cluster = state.cluster();
        Summary {
            created_at: *created_at,
            version: version.clone(),
            cluster_id: cluster.map(|cluster| cluster.id.to_string()).unwrap_or_default(),
            autolock: cluster.is_some_and(|cluster| cluster.spec.autolock),
            nodes: state.node_count(),
            services: state.service_count(),
            tasks: state.task_count(),
            networks: state.network_count(),
            secrets: count(SecretKind::Secret),
            configs: count(SecretKind::Config),
            users: cluster.map_or(0, |cluster| cluster.users.len()),
            repositories: state.repositories().count(),
        }
    }
}
