//! The dockerd on the host of a node.

use std::time::Duration;

use engine_json::import::Dockerd;
use model::NodeId;

use crate::{Error, NodeClient};

const TIMEOUT: Duration = Duration::from_secs(10);

impl NodeClient {
    /// Asks a node for the data root and the containers of its dockerd. Fails if none is running.
    pub async fn dockerd(&self, node: NodeId) -> Result<Dockerd, Error> {
        self.get(node, "/drover/nodes/self/dockerd", TIMEOUT).await
    }
}
