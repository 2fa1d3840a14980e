//! The load of autoscaled services.

use std::time::Duration;

use axum::body::Body;
use engine_json::Explanation;
use engine_json::extension::{LoadQuery, LoadReport};
use http::{Method, Request, header};
use model::{NodeId, ServiceId};

use crate::client::decode;
use crate::lines::Lines;
use crate::{Error, NodeClient};

const EXPLANATION_TIMEOUT: Duration = Duration::from_secs(2);

/// The reports of a node, one per line.
pub struct LoadStream(Lines);

impl NodeClient {
    /// Asks a node to report its load until the stream is dropped. The timeout is for the response and for each report.
    pub async fn load(
        &self,
        node: NodeId,
        query: &LoadQuery,
        timeout: Duration,
    ) -> Result<LoadStream, Error> {
        let json = serde_json::to_vec(query).expect("the keys of a query are text");
        let request = Request::builder().method(Method::POST).uri("/drover/load");
        let request = request.header(header::CONTENT_TYPE, "application/json").body(Body::from(json));
        Lines::open(self, node, request, timeout).await.map(LoadStream)
    }

    /// Asks the leader to explain a service, since no other manager knows its load.
    pub async fn explanation(&self, leader: NodeId, service: ServiceId) -> Result<Explanation, Error> {
        self.get(leader, &format!("/drover/services/{service}/why"), EXPLANATION_TIMEOUT).await
    }
}

impl LoadStream {
    /// Returns the next report. The end of the stream is an error.
    pub async fn next(&mut self) -> Result<LoadReport, Error> {
        decode(&self.0.next().await?)
    }
}
