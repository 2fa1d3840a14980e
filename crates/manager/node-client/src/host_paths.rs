//! The sources of bind mounts on a node.

use std::collections::BTreeMap;
use std::time::Duration;

use axum::body::Body;
use engine_json::{NodePathsRequest, PathStatus};
use http::Request;
use http::header::CONTENT_TYPE;
use model::NodeId;

use crate::client::read_json;
use crate::{Error, NodeClient};

const TIMEOUT: Duration = Duration::from_secs(10);

impl NodeClient {
    /// Asks a node what it has at these paths.
    pub async fn host_paths(
        &self,
        node: NodeId,
        paths: Vec<String>,
    ) -> Result<BTreeMap<String, PathStatus>, Error> {
        let body = Body::from(serde_json::json!(NodePathsRequest { paths }).to_string());
        let request =
            Request::post("/drover/host-paths/node").header(CONTENT_TYPE, "application/json").body(body);
        let response = async { read_json(self.call_with(node, request).await?).await };
        let timeout = self.timeout(TIMEOUT);
        tokio::time::timeout(timeout, response).await.map_err(|_elapsed| Error::Timeout(timeout))?
    }
}
