//! The dry run of the delivery of project files to a volume of a node.

use std::time::Duration;

use axum::body::Body;
use engine_json::{DeliveryPlan, DeliveryRequest};
use http::Request;
use http::header::CONTENT_TYPE;
use model::NodeId;

use crate::client::{encode, read_json};
use crate::{Error, NodeClient};

/// The node reads two versions of the project, and may have to fetch one of them.
const TIMEOUT: Duration = Duration::from_secs(60);

impl NodeClient {
    /// Asks a node what the delivery of some files would change in one of its volumes.
    pub async fn plan_delivery(
        &self,
        node: NodeId,
        volume: &str,
        files: &DeliveryRequest,
    ) -> Result<DeliveryPlan, Error> {
        let body = Body::from(serde_json::json!(files).to_string());
        let path = format!("/drover/volumes/{}/plan", encode(volume));
        let request = Request::post(path).header(CONTENT_TYPE, "application/json").body(body);
        let response = async { read_json(self.call_with(node, request).await?).await };
        let timeout = self.timeout(TIMEOUT);
        tokio::time::timeout(timeout, response).await.map_err(|_elapsed| Error::Timeout(timeout))?
    }
}
