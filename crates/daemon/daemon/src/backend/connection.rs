//! Connections to the Engine APIs of other nodes.

use async_trait::async_trait;
use docker_api::backend::{Connection, NodeConnections};
use docker_api::{ApiError, Status};
use model::NodeId;

use super::Daemon;

#[async_trait]
impl NodeConnections for Daemon {
    async fn connect_node(&self, node: NodeId) -> Result<Connection, ApiError> {
        match self.dispatcher()?.connect_node(node).await {
            Ok(tunnel) => Ok(Box::new(tunnel)),
            Err(reason) => Err(ApiError::new(Status::Unavailable, reason.to_string())),
        }
    }
}
