//! The connections between nodes, below TLS. A simulation can replace them.

mod socket;

use std::io;
use std::net::SocketAddr;
use std::os::fd::AsFd;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use nix::libc;
use nix::sys::socket::sockopt::GetStruct;
use nix::sys::socket::{Backlog, getsockopt};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};

use socket::Socket;

/// A connection.
pub trait Stream: AsyncRead + AsyncWrite + Send + Unpin {
    /// Returns TCP's smoothed round-trip time, which does not grow while the peer's process is busy; zero if it is unknown.
    fn round_trip(&self) -> Duration;

    /// Returns `true` if the peer's host has acknowledged nothing despite retransmissions. That of a busy process does.
    fn is_unreachable(&self) -> bool {
        false
    }

    /// Lets the current runtime poll for the readiness of this connection. After an error, the previous one still does.
    fn move_to_current_runtime(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl Stream for Socket {
    fn round_trip(&self) -> Duration {
        getsockopt(&self.stream, TcpInfo)
            .map_or(Duration::ZERO, |[.., micros]| Duration::from_micros(micros.into()))
    }

    fn is_unreachable(&self) -> bool {
        getsockopt(&self.stream, TcpInfo).is_ok_and(has_repeated_retransmissions)
    }

    fn move_to_current_runtime(&mut self) -> io::Result<()> {
        self.stream = TcpStream::from_std(self.stream.as_fd().try_clone_to_owned()?.into())?;
        Ok(())
    }
}

/// The fields of `struct tcp_info` up to `tcpi_rtt`, which all kernels have.
type TcpInfoPrefix = [u32; std::mem::offset_of!(libc::tcp_info, tcpi_rtt) / 4 + 1];

/// Returns `true` if the oldest unacknowledged segment was retransmitted more than once. A single loss is normal.
fn has_repeated_retransmissions([first, ..]: TcpInfoPrefix) -> bool {
    first.to_ne_bytes()[std::mem::offset_of!(libc::tcp_info, tcpi_retransmits)] > 1
}

#[derive(Clone, Copy)]
struct TcpInfo;

nix::getsockopt_impl!(TcpInfo, libc::IPPROTO_TCP, libc::TCP_INFO, TcpInfoPrefix, GetStruct<TcpInfoPrefix>);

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
        Poll::Ready(Ok((Box::new(Socket::new(stream)), remote)))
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
    let listener = TcpListener::bind(address).await?;
    // The nodes of a failed manager connect at once, and a dropped SYN costs half of their time limit.
    nix::sys::socket::listen(&listener, Backlog::MAXALLOWABLE)?;
    Ok(Box::new(listener))
}

/// Connects to `HOST:PORT`.
pub async fn connect(address: &str) -> io::Result<Box<dyn Stream>> {
    #[cfg(feature = "simulation")]
    if let Some(network) = simulation::NETWORK.get() {
        return network.connect(address).await;
    }
    let stream = TcpStream::connect(address).await?;
    stream.set_nodelay(true)?;
    Ok(Box::new(Socket::new(stream)))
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn host_is_unreachable_from_the_second_retransmission() {
        let is_unreachable = |retransmits| {
            let mut fields = TcpInfoPrefix::default();
            // `tcpi_state`, `tcpi_ca_state`, `tcpi_retransmits` and `tcpi_probes`.
            fields[0] = u32::from_ne_bytes([1, 4, retransmits, 9]);
            has_repeated_retransmissions(fields)
        };

        assert_eq!([0, 1, 2, 15].map(is_unreachable), [false, false, true, true]);
    }
}
