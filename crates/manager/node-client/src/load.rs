//! The load of autoscaled services.

use std::time::Duration;

use axum::body::Body;
use bytes::BytesMut;
use engine_json::Explanation;
use engine_json::extension::{LoadQuery, LoadReport};
use http::{Method, Request, header};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use model::{NodeId, ServiceId};

use crate::client::decode;
use crate::{Error, NodeClient};

/// Enough for about 10,000 tasks on one node.
const REPORT_BYTES_MAX: usize = 1 << 20;
const EXPLANATION_TIMEOUT: Duration = Duration::from_secs(2);

/// The reports of a node, one per line.
pub struct LoadStream {
    body: Incoming,
    buffer: BytesMut,
    timeout: Duration,
}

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
        let response = tokio::time::timeout(timeout, self.call_with(node, request)).await;
        Ok(LoadStream {
            body: response.map_err(|_elapsed| Error::Timeout(timeout))??,
            buffer: BytesMut::new(),
            timeout,
        })
    }

    /// Asks the leader to explain a service, since no other manager knows its load.
    pub async fn explanation(&self, leader: NodeId, service: ServiceId) -> Result<Explanation, Error> {
        self.get(leader, &format!("/drover/services/{service}/why"), EXPLANATION_TIMEOUT).await
    }
}

impl LoadStream {
    /// Returns the next report. The end of the stream is an error.
    pub async fn next(&mut self) -> Result<LoadReport, Error> {
        let line = tokio::time::timeout(self.timeout, self.read_line()).await;
        decode(&line.map_err(|_elapsed| Error::Timeout(self.timeout))??)
    }

    async fn read_line(&mut self) -> Result<BytesMut, Error> {
        let mut searched = 0;
        loop {
            if let Some(end) = self.buffer[searched..].iter().position(|byte| *byte == b'\n') {
                return Ok(self.buffer.split_to(searched + end + 1));
            }
            searched = self.buffer.len();
            if searched > REPORT_BYTES_MAX {
                return Err(Error::InvalidResponse { reason: "a report is too long".to_owned() });
            }
            match self.body.frame().await {
                Some(Ok(frame)) => self.buffer.extend_from_slice(&frame.into_data().unwrap_or_default()),
                Some(Err(error)) => return Err(Error::Interrupted { reason: format::error_chain(&error) }),
                None => return Err(Error::Interrupted { reason: "the stream has ended".to_owned() }),
            }
        }
    }
}
