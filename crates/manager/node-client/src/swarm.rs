//! The membership of a node.

use std::time::Duration;

use axum::body::Body;
use http::Method;
use model::NodeId;

use crate::{Error, NodeClient};

/// A drained node has no task to stop.
const TIMEOUT: Duration = Duration::from_secs(30);

impl NodeClient {
    /// Makes a node leave the cluster, also if it has yet to notice its demotion.
    pub async fn leave(&self, node: NodeId) -> Result<(), Error> {
        let timeout = self.timeout(TIMEOUT);
        let response = self.call(node, Method::POST, "/swarm/leave?force=1", Body::empty());
        tokio::time::timeout(timeout, response).await.map_err(|_elapsed| Error::Timeout(timeout))?.map(drop)
    }
}
