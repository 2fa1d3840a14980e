//! The connections of the HTTP client. The host of a URI is the id of a node.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use dispatcher::Dispatcher;
use http::Uri;
use hyper::rt::{Read, ReadBufCursor, Write};
use hyper_util::client::legacy::connect::{Connected, Connection};
use hyper_util::rt::TokioIo;
use identity::GrpcStream;

use crate::Error;

/// Opens connections with the current dispatcher of this host.
#[derive(Clone)]
pub(crate) struct Connector(pub Arc<dyn Fn() -> Option<Dispatcher> + Send + Sync>);

impl Connector {
    pub fn dispatcher(&self) -> Result<Dispatcher, Error> {
        (self.0)().ok_or(Error::NotManager)
    }
}

impl tower::Service<Uri> for Connector {
    type Response = NodeConnection;
    type Error = Error;
    type Future = Pin<Box<dyn Future<Output = Result<NodeConnection, Error>> + Send>>;

    fn poll_ready(&mut self, _context: &mut Context<'_>) -> Poll<Result<(), Error>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let dispatcher = self.dispatcher();
        Box::pin(async move {
            let node = uri.host().and_then(|host| host.parse().ok()).ok_or(Error::InvalidPath)?;
            Ok(NodeConnection(TokioIo::new(dispatcher?.connect_node(node).await?)))
        })
    }
}

/// A connection to the Engine API of a node.
pub(crate) struct NodeConnection(TokioIo<GrpcStream>);

impl Connection for NodeConnection {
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
