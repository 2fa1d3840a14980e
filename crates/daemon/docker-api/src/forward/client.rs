//! HTTP client for the Engine APIs of other nodes.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use axum::body::Body;
use axum::extract::Request;
use http::{Response, Uri};
use hyper::body::Incoming;
use hyper::rt::{Read, ReadBufCursor, Write};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::{Connected, Connection as ClientConnection};
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use model::NodeId;

use crate::ApiError;
use crate::backend::{Backend, Connection};

/// The time after which an unused connection is closed. Commands such as `exec` send several requests in a row.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);

/// A client that keeps connections to nodes for further requests.
#[derive(Clone)]
pub(crate) struct NodeClient(Client<Connector, Body>);

impl NodeClient {
    pub fn new(backend: Arc<dyn Backend>) -> Self {
        let mut builder = Client::builder(TokioExecutor::new());
        builder.pool_timer(TokioTimer::new()).pool_idle_timeout(IDLE_TIMEOUT).http1_title_case_headers(true);
        Self(builder.build(Connector(backend)))
    }

    /// Sends a request with the path and query of its URI to a node.
    pub async fn send(&self, node: NodeId, mut request: Request) -> Result<Response<Incoming>, ApiError> {
        let path = request.uri().path_and_query().map_or("/", |path| path.as_str());
        // The authority selects the connection. Ids have only letters and digits.
        let uri = format!("http://{node}{path}").parse();
        *request.uri_mut() = uri.map_err(|_invalid| ApiError::bad_request("invalid path"))?;
        self.0.request(request).await.map_err(|error| {
            let cause = std::error::Error::source(&error);
            match cause.and_then(|cause| cause.downcast_ref::<ApiError>()) {
                Some(refused) => refused.clone(),
                None => unreachable_error(cause.map_or_else(|| error.to_string(), ToString::to_string)),
            }
        })
    }
}

fn unreachable_error(reason: String) -> ApiError {
    ApiError::new(crate::Status::Unavailable, format!("the connection to the node failed: {reason}"))
}

#[derive(Clone)]
struct Connector(Arc<dyn Backend>);

impl tower::Service<Uri> for Connector {
    type Response = NodeConnection;
    type Error = ApiError;
    type Future = Pin<Box<dyn Future<Output = Result<NodeConnection, ApiError>> + Send>>;

    fn poll_ready(&mut self, _context: &mut Context<'_>) -> Poll<Result<(), ApiError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let backend = self.0.clone();
        Box::pin(async move {
            let node = uri.host().and_then(|host| host.parse().ok());
            let node = node.ok_or_else(|| ApiError::internal(format!("{uri} names no node")))?;
            backend.connect_node(node).await.map(|stream| NodeConnection(TokioIo::new(stream)))
        })
    }
}

/// A connection to the Engine API of a node.
struct NodeConnection(TokioIo<Connection>);

impl ClientConnection for NodeConnection {
    fn connected(&self) -> Connected {
        Connected::new()
    }
}

impl Read for NodeConnection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: ReadBufCursor<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(context, buffer)
    }
}

impl Write for NodeConnection {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(context)
    }
}
