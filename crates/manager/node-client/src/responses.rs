//! The responses of each version of a service.

use std::time::Duration;

use engine_json::extension::{ResponseQuery, ResponseReport};
use model::NodeId;

use crate::{Error, NodeClient};

const TIMEOUT: Duration = Duration::from_secs(1);

impl NodeClient {
    /// Returns the responses that the proxy of a node has received, and starts the probes of the query.
    pub async fn responses(&self, node: NodeId, query: &ResponseQuery) -> Result<ResponseReport, Error> {
        self.post(node, "/drover/responses/node", query, TIMEOUT).await
    }
}
