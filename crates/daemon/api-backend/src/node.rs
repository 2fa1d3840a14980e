//! Connections to the Engine APIs of other nodes.

use async_trait::async_trait;
use model::NodeId;

use crate::Connection;
use crate::error::ApiError;

/// Access to the Engine APIs of the cluster's nodes, for managers.
#[async_trait]
pub trait NodeConnections: Send + Sync + 'static {
    /// Connects to the Engine API of a node. The error says why the node cannot be reached.
    async fn connect_node(&self, node: NodeId) -> Result<Connection, ApiError>;
}
