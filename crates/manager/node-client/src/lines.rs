//! Responses with one report per line.

use std::time::Duration;

use axum::body::Body;
use bytes::BytesMut;
use http::Request;
use http_body_util::BodyExt;
use hyper::body::Incoming;
use model::NodeId;

use crate::{Error, NodeClient};

/// Enough for the load of about 10,000 tasks on one node.
const LINE_BYTES_MAX: usize = 1 << 20;

pub(crate) struct Lines {
    body: Incoming,
    buffer: BytesMut,
    timeout: Duration,
}

impl Lines {
    /// Sends a request. The timeout is for the response and for each line.
    pub(crate) async fn open(
        client: &NodeClient,
        node: NodeId,
        request: http::Result<Request<Body>>,
        timeout: Duration,
    ) -> Result<Self, Error> {
        let response = tokio::time::timeout(timeout, client.call_with(node, request)).await;
        let body = response.map_err(|_elapsed| Error::Timeout(timeout))??;
        Ok(Self { body, buffer: BytesMut::new(), timeout })
    }

    /// Returns the next line. The end of the stream is an error.
    pub(crate) async fn next(&mut self) -> Result<BytesMut, Error> {
        let line = tokio::time::timeout(self.timeout, self.read_line()).await;
        line.map_err(|_elapsed| Error::Timeout(self.timeout))?
    }

    async fn read_line(&mut self) -> Result<BytesMut, Error> {
        let mut searched = 0;
        loop {
            if let Some(end) = self.buffer[searched..].iter().position(|byte| *byte == b'\n') {
                return Ok(self.buffer.split_to(searched + end + 1));
            }
            searched = self.buffer.len();
            if searched > LINE_BYTES_MAX {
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
