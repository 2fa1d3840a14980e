//! The gRPC server over mutual TLS, with each handshake in a task of its own.

mod unauthenticated;

use std::future::Future;
use std::io::{self, IoSlice};
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::{Duration, SystemTime};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::runtime::Handle;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio_rustls::TlsAcceptor;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::task::AbortOnDropHandle;
use tonic::service::Routes;
use tonic::transport::Server;
use tonic::transport::server::Connected;

use crate::caller::Caller;
use crate::channel::{RAFT_SERVER_NAME, TRANSFER_SERVER_NAME};
use crate::latency;
use crate::monitored_stream::{KEEP_ALIVE_TIMEOUT_MAX, KeepAlive, MonitoredStream};
use crate::peer::Peer;
use crate::role::Role;
use crate::tcp::{Listener, Stream};
use crate::tls::Tls;
use unauthenticated::{Slot, UnauthenticatedConnections};

/// The time limit of a client's handshake.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);
/// The number of open connections above which further ones of workers get [`KeepAlive::LONG`]. Heartbeats show whether a
/// worker has failed, and pings to thousands of them would be most of the work of an idle manager.
pub(crate) const SHORT_KEEP_ALIVE_CONNECTIONS_MAX: usize = 256;
/// The age at which a connection is drained: new calls use another connection with the client's current
/// certificate, and open calls continue. Certificates are valid for an hour at least and renewed when at
/// least a fifth of that is left, so that none expires while calls still use it.
pub(crate) const CONNECTION_AGE_MAX: Duration = Duration::from_secs(10 * 60);
/// The time limit of open calls during a shutdown. Streams live as long as their nodes, so a shutdown cannot
/// wait for all of them.
const SHUTDOWN_GRACE: Duration = Duration::from_secs(2);
/// The HTTP/2 flow control window. With the default of 64 KiB, a snapshot would be limited to that much per
/// round trip.
const WINDOW_BYTES: u32 = 4 * 1024 * 1024;
/// The window of all streams together. A stream whose reader has stopped, such as a log in a pager, must leave room
/// for the other calls of its node.
const CONNECTION_WINDOW_BYTES: u32 = 16 * WINDOW_BYTES;
/// The number of reset streams from which HTTP/2 closes a connection between managers. It carries the content sessions of
/// thousands of nodes, which may all time out at once. By default, a server allows 20 that it has not accepted yet.
pub(crate) const RESET_STREAMS_MAX: usize = 16_384;
/// The time after which a connection with a rejected certificate is closed: enough to return the reason and to renew it.
const REFUSAL_GRACE: Duration = Duration::from_secs(3);
/// Running out of file descriptors makes `accept` fail at once, again and again.
const ACCEPT_BACKOFF: Duration = Duration::from_millis(50);

/// Serves gRPC over mutual TLS until `shutdown` resolves.
///
/// Handlers check their caller with [`require_node`](crate::require_node) or [`require_manager`](crate::require_manager),
/// which refuse expired and revoked certificates. A connection ends soon after the certificate that it was opened with, and
/// with it the streams of a node that has not renewed it. On shutdown the listener closes, calls may finish for two seconds,
/// and what is still open is cut.
pub async fn serve(
    listener: impl Listener,
    tls: Tls,
    routes: Routes,
    shutdown: impl Future<Output = ()>,
) -> Result<(), tonic::transport::Error> {
    serve_with_options(listener, tls, routes, shutdown, ServerOptions::default()).await
}

/// The settings of a server.
#[derive(Debug, Clone)]
pub struct ServerOptions {
    /// The age at which a connection is drained.
    pub connection_age_max: Duration,
    /// The runtime for each [`raft_channel`](crate::raft_channel) of a manager, so that it is not queued behind thousands of
    /// sessions; by default the current one.
    pub raft_runtime: Option<Handle>,
}

impl Default for ServerOptions {
    fn default() -> Self {
        Self { connection_age_max: CONNECTION_AGE_MAX, raft_runtime: None }
    }
}

/// Serves like [`serve`], with other settings.
pub async fn serve_with_options(
    listener: impl Listener,
    tls: Tls,
    routes: Routes,
    shutdown: impl Future<Output = ()>,
    options: ServerOptions,
) -> Result<(), tonic::transport::Error> {
    let (abort, aborted) = watch::channel(false);
    let (stop, stopped) = watch::channel(false);
    // These are settings of the HTTP/2 server, so there is one server for each combination.
    let new_server = |keep_alive: KeepAlive, reset_streams_max: Option<usize>| {
        let (connections, incoming) = mpsc::channel(64);
        let server = Server::builder()
            .http2_keepalive_interval(Some(keep_alive.interval))
            .http2_keepalive_timeout(Some(KEEP_ALIVE_TIMEOUT_MAX))
            .http2_max_pending_accept_reset_streams(reset_streams_max)
            .max_connection_age(options.connection_age_max)
            .initial_stream_window_size(WINDOW_BYTES)
            .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
            .add_routes(routes.clone())
            .serve_with_incoming_shutdown(ReceiverStream::new(incoming), wait_until_set(stopped.clone()));
        (connections, Box::pin(server))
    };
    let (short, short_server) = new_server(KeepAlive::SERVER, None);
    let (long, long_server) = new_server(KeepAlive::LONG, None);
    let (managers, managers_server) = new_server(KeepAlive::SERVER, Some(RESET_STREAMS_MAX));
    let mut raft_server = JoinSet::new();
    let raft = options.raft_runtime.clone().map(|runtime| {
        let (connections, server) = new_server(KeepAlive::SERVER, None);
        raft_server.spawn_on(server, &runtime);
        (connections, runtime)
    });
    let raft_server = async { raft_server.join_all().await.pop().unwrap_or(Ok(())) };
    let mut accepting = JoinSet::new();
    let servers = Servers { short, long, managers, raft, open: Arc::default() };
    accepting.spawn(accept(listener, tls, servers, aborted));
    let server =
        async { tokio::try_join!(short_server, long_server, managers_server, raft_server).map(drop) };
    tokio::pin!(server);
    tokio::select! {
        result = &mut server => return result,
        () = shutdown => {}
    }
    accepting.shutdown().await;
    stop.send_replace(true);
    if let Ok(result) = tokio::time::timeout(SHUTDOWN_GRACE, &mut server).await {
        return result;
    }
    abort.send_replace(true);
    server.await
}

type ConnectionQueue = mpsc::Sender<io::Result<Connection>>;

/// The queues of the HTTP/2 servers with the short and the long keep-alive interval.
#[derive(Clone)]
struct Servers {
    short: ConnectionQueue,
    long: ConnectionQueue,
    /// The server for managers, which may reset more streams.
    managers: ConnectionQueue,
    /// The server for Raft, if it has its own runtime.
    raft: Option<(ConnectionQueue, Handle)>,
    /// Each open connection holds one reference.
    open: Arc<()>,
}

fn keep_alive_for(role: Option<Role>, open_connections: usize) -> KeepAlive {
    match role {
        Some(Role::Worker) if open_connections > SHORT_KEEP_ALIVE_CONNECTIONS_MAX => KeepAlive::LONG,
        Some(Role::Worker | Role::Manager) | None => KeepAlive::SERVER,
    }
}

async fn wait_until_set(mut flag: watch::Receiver<bool>) {
    // An error means that the sender was dropped, which ends the wait as well.
    let _ = flag.wait_for(|is_set| *is_set).await;
}

async fn accept(listener: impl Listener, tls: Tls, servers: Servers, aborted: watch::Receiver<bool>) {
    let unauthenticated = UnauthenticatedConnections::default();
    let mut handshakes = JoinSet::new();
    loop {
        while handshakes.try_join_next().is_some() {}
        let (stream, remote) = match std::future::poll_fn(|context| listener.poll_accept(context)).await {
            Ok(accepted) => accepted,
            Err(error) => {
                tracing::warn!(%error, "accept a connection");
                unauthenticated.evict_one();
                tokio::time::sleep(ACCEPT_BACKOFF).await;
                continue;
            }
        };
        let queueing_delay = tls.latency().queueing_delay();
        let slot = unauthenticated.acquire(remote.ip(), queueing_delay).await;
        let (tls, servers, aborted) = (tls.clone(), servers.clone(), aborted.clone());
        handshakes.spawn(async move {
            let limit = HANDSHAKE_TIMEOUT
                + queueing_delay
                + latency::effective(stream.round_trip()) * timing::STALL_ROUND_TRIPS;
            match tokio::time::timeout(limit, handshake(tls, stream, remote, slot, servers, aborted)).await {
                Ok(Ok((connection, queue))) => {
                    // The receiver is dropped only together with the server.
                    let _ = queue.send(Ok(connection)).await;
                }
                Ok(Err(error)) => tracing::debug!(%remote, %error, "refuse a connection"),
                Err(_) => tracing::debug!(%remote, "drop a connection that did not finish its handshake"),
            }
        });
    }
}

/// Returns the connection after its TLS handshake, and the queue of its server.
async fn handshake(
    tls: Tls,
    stream: Box<dyn Stream>,
    remote: SocketAddr,
    mut slot: Slot,
    Servers { short, long, managers, raft, open }: Servers,
    aborted: watch::Receiver<bool>,
) -> io::Result<(Connection, ConnectionQueue)> {
    let round_trip = stream.round_trip();
    let acceptor = TlsAcceptor::from(tls.server_config());
    let mut stream = tokio::select! {
        accepted = acceptor.accept(stream) => accepted?,
        () = slot.evicted() => return Err(io::Error::other("closed to make room for another connection")),
    };
    let peer = Peer::of_connection(stream.get_ref().1);
    let role = peer.as_ref().map(|peer| peer.role);
    let is_transfer = role.is_some() && stream.get_ref().1.server_name() == Some(TRANSFER_SERVER_NAME);
    let keep_alive =
        if is_transfer { KeepAlive::LONG } else { keep_alive_for(role, Arc::strong_count(&open) - 1) };
    let is_raft = role == Some(Role::Manager) && stream.get_ref().1.server_name() == Some(RAFT_SERVER_NAME);
    let (raft_queue, runtime) = raft.filter(|_| is_raft).unzip();
    let queue = raft_queue.unwrap_or(match role {
        Some(Role::Manager | Role::Worker) if keep_alive == KeepAlive::LONG => long,
        Some(Role::Manager) => managers,
        Some(Role::Worker) | None => short,
    });
    let entered = runtime.as_ref().map(Handle::enter);
    if entered.is_some()
        && let Err(error) = stream.get_mut().0.move_to_current_runtime()
    {
        tracing::warn!(%remote, %error, "Raft messages from this manager may be delayed by sessions");
    }
    let stream =
        MonitoredStream::new(stream.into(), peer.clone(), round_trip, tls.latency().clone(), keep_alive);
    let caller = Caller { remote: Some(remote), peer: peer.clone(), tls: tls.clone() };
    let abort = async move {
        tokio::select! {
            () = wait_until_set(aborted) => {}
            () = until_refused(tls, peer, slot) => {}
        }
    };
    let abort = Some(AbortOnDropHandle::new(tokio::spawn(abort)));
    Ok((Connection { stream, caller, abort, _open: open }, queue))
}

/// Waits until a connection must be closed because of the certificate that it was opened with, or for want of one.
async fn until_refused(tls: Tls, peer: Option<Peer>, mut slot: Slot) {
    let Some(peer) = peer else { return slot.evicted().await };
    slot.release_authenticated();
    let valid_for = match tls.is_revoked(&peer.node_id) {
        true => Duration::ZERO,
        false => peer.not_after.duration_since(SystemTime::now()).unwrap_or_default(),
    };
    let grace = REFUSAL_GRACE
        + tls.latency().to_node(&peer.node_id).max(tls.latency().to_managers()) * timing::STALL_ROUND_TRIPS;
    tokio::select! {
        () = tls.wait_until_revoked(&peer) => {}
        () = tokio::time::sleep(valid_for + grace) => {}
    }
}

/// An accepted connection that ends when its certificate expires or is revoked, when another one needs its room, or when the
/// server's shutdown has waited long enough.
struct Connection {
    stream: MonitoredStream,
    caller: Caller,
    /// A task, so that reads do not take the locks of what it waits for. `None` once it has ended.
    abort: Option<AbortOnDropHandle<()>>,
    _open: Arc<()>,
}

impl Connected for Connection {
    type ConnectInfo = Caller;

    fn connect_info(&self) -> Caller {
        self.caller.clone()
    }
}

impl AsyncRead for Connection {
    fn poll_read(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &mut ReadBuf<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        if this.abort.as_mut().is_none_or(|abort| Pin::new(abort).poll(cx).is_ready()) {
            this.abort = None;
            return Poll::Ready(Err(io::ErrorKind::ConnectionAborted.into()));
        }
        Pin::new(&mut this.stream).poll_read(cx, buf)
    }
}

impl AsyncWrite for Connection {
    fn poll_write(self: Pin<&mut Self>, cx: &mut Context<'_>, buf: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.get_mut().stream).poll_write(cx, buf)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.get_mut().stream).poll_write_vectored(cx, parts)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().stream).poll_flush(cx)
    }

    fn poll_shutdown(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().stream).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_workers_of_a_server_with_many_connections_get_the_long_keep_alive() {
        assert_eq!(keep_alive_for(Some(Role::Worker), 256), KeepAlive::SERVER);
        assert_eq!(keep_alive_for(Some(Role::Worker), 257), KeepAlive::LONG);
        assert_eq!(keep_alive_for(Some(Role::Manager), 257), KeepAlive::SERVER);
        assert_eq!(keep_alive_for(None, 257), KeepAlive::SERVER);
    }
}
