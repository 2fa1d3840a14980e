//! The responses of each version of a service.

use std::time::Duration;

use axum::body::Body;
use engine_json::extension::{ResponseQuery, ResponseReport};
use http::{Method, Request, header};
use model::NodeId;

use crate::client::read_json;
use crate::{Error, NodeClient};

const TIMEOUT: Duration = Duration::from_secs(1);

impl NodeClient {
    /// Returns the responses that the proxy of a node has received, and starts the probes of the query.
    pub async fn responses(&self, node: NodeId, query: &ResponseQuery) -> Result<ResponseReport, Error> {
        let json = serde_json::to_vec(query).expect("the keys of a query are text");
        let request = Request::builder().method(Method::POST).uri("/drover/responses/node");
        let request = request.header(header::CONTENT_TYPE, "application/json").body(Body::from(json));
        let timeout = self.timeout(TIMEOUT);
        let report = async { read_json(self.call_with(node, request).await?).await };
        tokio::time::timeout(timeout, report).await.map_err(|_elapsed| Error::Timeout(timeout))?
    }
}
