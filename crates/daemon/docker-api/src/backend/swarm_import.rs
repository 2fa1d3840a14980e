//! The dockerd of this host, from which a swarm is imported.

use async_trait::async_trait;
use import_node::{InspectScope, Transfer};

use crate::backend::{ApiError, ProgressStream};

/// The operations of an import from Docker Swarm on this host.
#[async_trait]
pub trait SwarmImport: Send + Sync + 'static {
    async fn inspect_dockerd(&self, scope: InspectScope) -> Result<engine_json::import::Dockerd, ApiError>;

    /// Returns once new connections to a published TCP port reach the proxy, although dockerd still has the port.
    async fn take_over_port(&self, port: u16) -> Result<(), ApiError>;

    /// Starts a transfer, which continues if the client disconnects. Errors before the first progress record are
    /// returned directly.
    async fn start_transfer(&self, transfer: Transfer) -> Result<ProgressStream, ApiError>;
}
