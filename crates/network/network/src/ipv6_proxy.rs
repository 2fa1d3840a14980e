//! A TCP proxy for IPv6 connections to published ports.
//!
//! The kernel cannot translate the destination if the container has no IPv6 address, or if the client uses a loopback or
//! link-local address. One thread of the host forwards these connections to the container's IPv4 address. They end with
//! the daemon, unlike translated ones.

use std::io;
use std::net::{Ipv6Addr, SocketAddr, SocketAddrV4, TcpListener};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::JoinHandle;

use socket2::{Domain, Socket, Type};
use tokio::net::TcpStream;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use tokio::task::JoinSet;

use crate::Error;
use crate::namespace::NamespaceHandle;

/// The maximum number of connections waiting to be accepted; `net.core.somaxconn` is usually lower.
const BACKLOG: i32 = 4096;
/// The maximum number of connections of all ports, as their descriptors and buffers are those of the daemon. Further
/// clients wait in the accept queues.
const CONNECTIONS_MAX: usize = 16 * 1024;

/// Binds a port on all IPv6 addresses of the calling thread's namespace; returns `None` without IPv6.
pub(crate) fn bind(port: u16) -> io::Result<Option<TcpListener>> {
    match listen(SocketAddr::from((Ipv6Addr::UNSPECIFIED, port))) {
        Ok(listener) => Ok(Some(listener)),
        Err(error) if is_without_ipv6(&error) => Ok(None),
        Err(error) => Err(error),
    }
}

/// Listens on an IPv6 address of the calling thread's namespace.
pub(crate) fn listen(address: SocketAddr) -> io::Result<TcpListener> {
    let socket = Socket::new(Domain::IPV6, Type::STREAM, None)?;
    socket.set_only_v6(true)?;
    socket.set_reuse_address(true)?;
    socket.set_nonblocking(true)?;
    // Inherited by accepted connections: a client that vanished must not use up one for good.
    socket.set_keepalive(true)?;
    socket.bind(&address.into())?;
    socket.listen(BACKLOG)?;
    Ok(socket.into())
}

fn is_without_ipv6(error: &io::Error) -> bool {
    matches!(error.raw_os_error(), Some(libc::EAFNOSUPPORT | libc::EADDRNOTAVAIL | libc::EPROTONOSUPPORT))
}

/// Dropping it ends the proxy of one port and its connections.
#[derive(Debug)]
pub(crate) struct ProxyGuard {
    _end: oneshot::Sender<()>,
}

struct ProxyRequest {
    listener: TcpListener,
    to: SocketAddrV4,
    end: oneshot::Receiver<()>,
}

/// The proxy thread, started with the first port.
#[derive(Debug, Default)]
pub(crate) struct Ipv6Proxy {
    thread: Mutex<Option<ProxyThread>>,
}

#[derive(Debug)]
struct ProxyThread {
    /// Unbounded, but never longer than the number of ports.
    requests: mpsc::UnboundedSender<ProxyRequest>,
    ended: JoinHandle<()>,
}

impl Ipv6Proxy {
    /// Forwards connections from a listener to a container, inside the host's namespace.
    pub(crate) fn serve(
        &self,
        host: &NamespaceHandle,
        listener: TcpListener,
        to: SocketAddrV4,
    ) -> Result<ProxyGuard, Error> {
        let mut thread = self.thread.lock().unwrap_or_else(PoisonError::into_inner);
        let running = match &mut *thread {
            Some(running) => running,
            none => none.insert(ProxyThread::start(host.try_clone()?)?),
        };
        let (end_sender, end) = oneshot::channel();
        // If the thread has failed, it has logged that, and IPv4 is not affected.
        let _ = running.requests.send(ProxyRequest { listener, to, end });
        Ok(ProxyGuard { _end: end_sender })
    }
}

impl Drop for Ipv6Proxy {
    fn drop(&mut self) {
        let thread = self.thread.get_mut().unwrap_or_else(PoisonError::into_inner);
        if let Some(ProxyThread { requests, ended }) = thread.take() {
            drop(requests);
            let _ = ended.join();
        }
    }
}

impl ProxyThread {
    fn start(host: NamespaceHandle) -> Result<ProxyThread, Error> {
        let (requests, received) = mpsc::unbounded_channel();
        let run = move || {
            if let Err(error) = run(&host, received) {
                tracing::error!(%error, "published ports do not answer over IPv6");
            }
        };
        let thread = std::thread::Builder::new().name("ipv6-proxy".into()).spawn(run);
        Ok(ProxyThread { requests, ended: thread.map_err(Error::kernel("start a thread"))? })
    }
}

fn run(host: &NamespaceHandle, mut requests: mpsc::UnboundedReceiver<ProxyRequest>) -> io::Result<()> {
    host.enter()?;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_io().enable_time().build()?;
    runtime.block_on(async {
        let mut ports = JoinSet::new();
        let permits = Arc::new(Semaphore::new(CONNECTIONS_MAX));
        loop {
            tokio::select! {
                request = requests.recv() => match request {
                    Some(request) => drop(ports.spawn(serve(request, permits.clone()))),
                    None => return Ok(()),
                },
                Some(_) = ports.join_next() => {}
            }
        }
    })
}

/// Accepts connections until the port is released.
async fn serve(request: ProxyRequest, permits: Arc<Semaphore>) {
    let ProxyRequest { listener, to, mut end } = request;
    let listener = match tokio::net::TcpListener::from_std(listener) {
        Ok(listener) => listener,
        Err(error) => return tracing::warn!(%to, %error, "a published port does not answer over IPv6"),
    };
    let mut connections = JoinSet::new();
    loop {
        tokio::select! {
            accepted = listener.accept(), if permits.available_permits() > 0 => match accepted {
                // If another port has just used up the last permit, this connection exceeds the limit by one.
                Ok((client, _)) => {
                    let permit = permits.clone().try_acquire_owned().ok();
                    connections.spawn(forward(client, to, permit));
                }
                // Out of descriptors, or the client has disconnected.
                Err(_) => tokio::time::sleep(ACCEPT_RETRY_DELAY).await,
            },
            // A connection of any port has ended.
            _ = permits.acquire(), if permits.available_permits() == 0 => {}
            Some(_) = connections.join_next() => {}
            _ = &mut end => return,
        }
    }
}

/// The delay before accepting again after an error.
const ACCEPT_RETRY_DELAY: std::time::Duration = std::time::Duration::from_millis(50);

async fn forward(mut client: TcpStream, to: SocketAddrV4, _permit: Option<OwnedSemaphorePermit>) {
    let Ok(mut container) = TcpStream::connect(to).await else { return };
    let _ = (client.set_nodelay(true), container.set_nodelay(true));
    // An error on either side closes the connection on both.
    let _ = tokio::io::copy_bidirectional(&mut client, &mut container).await;
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;
    use std::time::Duration;

    use tokio::time::timeout;

    use super::*;

    #[test]
    fn client_above_the_limit_waits_until_a_connection_ends() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        runtime.block_on(async {
            let container = tokio::net::TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
            let SocketAddr::V4(to) = container.local_addr().unwrap() else { panic!("an IPv4 address") };
            let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
            listener.set_nonblocking(true).unwrap();
            let port = listener.local_addr().unwrap();
            let (_guard, end) = oneshot::channel();
            tokio::spawn(serve(ProxyRequest { listener, to, end }, Arc::new(Semaphore::new(1))));
            let first = (TcpStream::connect(port).await.unwrap(), container.accept().await.unwrap());

            let _second = TcpStream::connect(port).await.unwrap();

            assert!(timeout(Duration::from_millis(100), container.accept()).await.is_err());
            drop(first);
            timeout(Duration::from_secs(10), container.accept()).await.unwrap().unwrap();
        });
    }
}
