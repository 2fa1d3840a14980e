//! Cluster membership of this host.

use async_trait::async_trait;
use control::Control;
use engine_json as json;
use model::{Availability, NodeId};
use store::View;

use crate::error::ApiError;

/// Operations on the cluster membership of this host. Only the implementation decides whether a change is allowed,
/// and with which message it is rejected.
#[async_trait]
pub trait Swarm: Send + Sync + 'static {
    /// Returns the current membership.
    fn membership(&self) -> Membership;

    /// Initializes a cluster with this host as its first manager.
    async fn swarm_init(&self, request: json::InitRequest) -> Result<NodeId, ApiError>;

    /// Continues the cluster of a backup with this host as its only manager.
    async fn swarm_restore(&self, request: RestoreRequest) -> Result<NodeId, ApiError>;

    /// Joins this host to a cluster.
    async fn swarm_join(&self, request: json::JoinRequest) -> Result<(), ApiError>;

    /// Removes this host from its cluster.
    async fn swarm_leave(&self, force: bool) -> Result<(), ApiError>;

    /// Unlocks a manager with the unlock key.
    async fn swarm_unlock(&self, key: &str) -> Result<(), ApiError>;

    /// Generates an unlock key.
    fn new_unlock_key(&self) -> String;

    /// Generates a join token for a cluster with this root certificate (PEM).
    fn new_join_token(&self, root_certificate_pem: &str) -> Result<String, ApiError>;
}

/// A request to restore a cluster. Its addresses are as in [`json::InitRequest`].
pub struct RestoreRequest {
    /// The state in the backup.
    pub state: View,
    pub listen_addr: String,
    pub advertise_addr: String,
    pub data_path_addr: String,
    pub availability: Availability,
}

/// The cluster membership of a host.
#[derive(Clone)]
pub struct Membership {
    pub state: LocalState,
    /// The node id, once the host is part of a cluster.
    pub node: Option<NodeId>,
    /// The address for other nodes; empty outside a cluster.
    pub address: String,
    /// The managers that it knows: node id and address.
    pub managers: Vec<(String, String)>,
    /// The reason of the state `Error`, or why an active node does not take its part in the cluster.
    pub error: String,
    /// The operations on the cluster, if the host is a manager.
    pub control: Option<Control>,
}

/// The state of a host's cluster membership.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LocalState {
    /// The host is not part of a cluster.
    Inactive,
    /// The host is joining a cluster.
    Pending,
    /// The host is part of a cluster.
    Active,
    /// The host is a manager that needs the unlock key after a restart.
    Locked,
    /// The host is part of a cluster, but its node cannot run.
    Error,
}

impl LocalState {
    /// Returns the name of the state in the Engine API.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Inactive => "inactive",
            Self::Pending => "pending",
            Self::Active => "active",
            Self::Locked => "locked",
            Self::Error => "error",
        }
    }
}
