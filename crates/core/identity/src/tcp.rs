//! The connections between nodes, below TLS. A simulation can replace them.

use std::io;
use std::net::SocketAddr;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};

/// A connection.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

/// A socket that accepts connections.
pub trait Listener: Send + Sync + 'static {
    /// Polls for the next connection, and the address that it comes from.
    fn poll_accept(&self, context: &mut Context<'_>) -> Poll<io::Result<(Box<dyn Stream>, SocketAddr)>>;
}

impl Listener for TcpListener {
    fn poll_accept(&self, context: &mut Context<'_>) -> Poll<io::Result<(Box<dyn Stream>, SocketAddr)>> {
        let (stream, remote) = ready!(TcpListener::poll_accept(self, context))?;
        // This fails only for a connection that is closed already, which its first read reports.
        let _closed = stream.set_nodelay(true);
        Poll::Ready(Ok((Box::new(stream), remote)))
    }
}

impl Listener for Box<dyn Listener> {
    fn poll_accept(&self, context: &mut Context<'_>) -> Poll<io::Result<(Box<dyn Stream>, SocketAddr)>> {
        (**self).poll_accept(context)
    }
}

/// Listens on an address.
pub async fn listen(address: SocketAddr) -> io::Result<Box<dyn Listener>> {
    #[cfg(feature = "simulation")]
    if let Some(network) = simulation::NETWORK.get() {
        return network.listen(address);
    }
    Ok(Box::new(TcpListener::bind(address).await?))
}

/// Connects to `HOST:PORT`.
pub async fn connect(address: &str) -> io::Result<Box<dyn Stream>> {
    #[cfg(feature = "simulation")]
    if let Some(network) = simulation::NETWORK.get() {
        return network.connect(address).await;
    }
    let stream = TcpStream::connect(address).await?;
    stream.set_nodelay(true)?;
    Ok(Box::new(stream))
}

/// The replacement of the host's network.
#[cfg(feature = "simulation")]
pub mod simulation {
    use super::{Listener, SocketAddr, Stream, io};

    /// The network that [`listen`](super::listen) and [`connect`](super::connect) use, once it is set.
    pub static NETWORK: std::sync::OnceLock<Box<dyn Network>> = std::sync::OnceLock::new();

    /// A simulated network.
    #[tonic::async_trait]
    pub trait Network: Send + Sync {
        fn listen(&self, address: SocketAddr) -> io::Result<Box<dyn Listener>>;

        async fn connect(&self, address: &str) -> io::Result<Box<dyn Stream>>;
    }
}
