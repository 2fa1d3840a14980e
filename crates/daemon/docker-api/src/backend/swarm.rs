//! Cluster membership of this host.

use async_trait::async_trait;
pub use backup_schedule::Backups;
use control::Control;
use engine_json as json;
pub use membership::{LocalState, Membership, RestoreRequest};
use model::NodeId;

use crate::backend::error::ApiError;

/// Operations on the cluster membership of this host. Only the implementation decides whether a change is allowed,
/// and with which message it is rejected.
#[async_trait]
pub trait Swarm: Send + Sync + 'static {
    /// Returns the current membership.
    fn membership(&self) -> Membership;

    /// Returns the operations on the cluster, if the host is a manager.
    fn control(&self) -> Option<Control> {
        self.membership().control
    }

    /// Returns the operations on backup targets, which a host also has without a cluster.
    fn backups(&self) -> Result<Backups, ApiError>;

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
