//! The accept loop of a port on one worker.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use crate::coarse_timer::{EvictionScope, Timer};
use futures_util::FutureExt;
use http1::{ClientInfo, ProxyRole};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc::error::SendError;
use tokio::sync::watch;

use crate::client_stream::ClientStream;
use crate::port::{Port, PortGuard, PortKind};
use crate::worker::Command;
use crate::worker_pool::{ConnectionSlot, WorkerPool};
use crate::worker_state::WorkerState;
use crate::{AppProtocol, http, proxy_header, stream, tls, virtual_ip};

/// The context in which a worker serves connections.
#[derive(Clone)]
pub(crate) struct ConnectionContext {
    /// The index of the worker in the pool.
    pub(crate) worker: usize,
    pub(crate) workers: Arc<WorkerPool>,
    pub(crate) state: Arc<WorkerState>,
    /// Cloned into every connection, so that the sender knows when the last one has ended.
    pub(crate) open: watch::Receiver<()>,
}

/// A guard that counts as an open connection of its port, of its worker and of the process until it is dropped.
pub(crate) struct ConnectionGuard {
    pub(crate) port_guard: PortGuard,
    /// The listener that has accepted a redirected connection.
    _listener: Option<PortGuard>,
    _slot: ConnectionSlot,
    _open: watch::Receiver<()>,
}

impl ConnectionGuard {
    /// Makes it a connection of another port. It still counts for the one that accepted it.
    pub(crate) fn redirect_to(self, port: &Arc<Port>) -> ConnectionGuard {
        ConnectionGuard { port_guard: port.track_connection(), _listener: Some(self.port_guard), ..self }
    }
}

/// Accepts connections until stopped, and then those that are left in the kernel's accept queue.
pub(crate) async fn accept(
    listener: TcpListener,
    port: Arc<Port>,
    context: ConnectionContext,
    stop: impl Future,
) {
    /// The backoff when descriptors or memory are exhausted: a connection may end meanwhile.
    const PAUSE: Duration = Duration::from_millis(20);
    let mut is_logged = false;
    let mut stop = std::pin::pin!(stop);
    loop {
        // One connection waits here for a permit, the others in the kernel's accept queue.
        let next = async {
            let accepted = listener.accept().await?;
            acquire_permit(&context.workers, &port).await;
            io::Result::Ok(accepted)
        };
        let accepted = tokio::select! {
            biased;
            _ = &mut stop => break,
            accepted = next => accepted,
        };
        match accepted {
            Ok((stream, address)) => {
                is_logged = false;
                take(stream, address, &port, &context);
            }
            // The client gave up before it was accepted.
            Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => {}
            Err(error) => {
                if !is_logged {
                    tracing::warn!(port = port.key.0, %error, "cannot accept connections; retrying");
                }
                is_logged = true;
                evict_idle(EvictionScope::All);
                tokio::time::sleep(PAUSE).await;
            }
        }
    }
    // The kernel would reset them, although their handshake is complete.
    while let Ok(permit) = context.workers.permits.try_acquire()
        && let Some(Ok((stream, address))) = listener.accept().now_or_never()
    {
        permit.forget();
        take(stream, address, &port, &context);
    }
}

/// Waits until the connection limits allow one more, and meanwhile evicts idle connections of this worker.
async fn acquire_permit(workers: &WorkerPool, port: &Port) {
    loop {
        let is_granted = workers.is_within_share(port.active());
        if is_granted && let Ok(permit) = workers.permits.try_acquire() {
            return permit.forget();
        }
        if !is_granted {
            evict_idle(EvictionScope::Port(port.key.0));
            tokio::time::sleep(crate::coarse_timer::TICK).await;
            continue;
        }
        evict_idle(EvictionScope::All);
        if let Ok(Ok(permit)) =
            tokio::time::timeout(crate::coarse_timer::TICK, workers.permits.acquire()).await
        {
            return permit.forget();
        }
    }
}

/// Evicts an eighth of the idle connections.
fn evict_idle(scope: EvictionScope) {
    crate::coarse_timer::evict_idle(scope);
    http::close_expired();
}

/// Serves a connection on this worker, or hands it off to one with fewer.
fn take(stream: TcpStream, address: SocketAddr, port: &Arc<Port>, context: &ConnectionContext) {
    let slot = context.workers.assign(context.worker);
    if slot.is_with(context.worker) {
        return begin((stream, address), port.clone(), slot, context);
    }
    // A connection that cannot be deregistered from the runtime is broken.
    let Ok(stream) = stream.into_std() else { return };
    let commands = slot.commands().clone();
    let handed = commands.send(Command::HandOff { stream, address, port: port.clone(), slot });
    if let Err(SendError(command)) = handed {
        // The other worker is shutting down and accepts no commands.
        serve_handed_off(command, context);
    }
}

/// Serves a connection that another worker accepted or handed back.
pub(crate) fn serve_handed_off(command: Command, context: &ConnectionContext) {
    let Command::HandOff { stream, address, port, slot } = command else { return };
    // A connection that cannot be registered with the runtime is broken.
    if let Ok(stream) = TcpStream::from_std(stream) {
        begin((stream, address), port, slot, context);
    }
}

fn begin(
    (stream, address): (TcpStream, SocketAddr),
    port: Arc<Port>,
    slot: ConnectionSlot,
    context: &ConnectionContext,
) {
    let guard = ConnectionGuard {
        port_guard: port.track_connection(),
        _listener: None,
        _slot: slot,
        _open: context.open.clone(),
    };
    let state = context.state.clone();
    if let PortKind::ContainerListener(container) = &port.kind {
        tokio::spawn(virtual_ip::serve(stream, address, container.clone(), guard, state));
    } else {
        serve(stream, address, guard, state);
    }
}

/// Spawns the task of a connection. Each protocol has its own future, so that it is no larger than needed.
pub(crate) fn serve(stream: TcpStream, address: SocketAddr, guard: ConnectionGuard, state: Arc<WorkerState>) {
    let protocol = guard.port_guard.port().snapshot().protocol;
    match protocol {
        AppProtocol::Bytes | AppProtocol::ProxyProtocol(_) => {
            virtual_ip::spawn_watched(guard.port_guard.port().address_watch(), async move {
                let _busy = state.begin();
                stream::serve(stream, address, &guard, protocol, &state).await;
            });
        }
        AppProtocol::Health => drop(tokio::spawn(http::serve_health_port(stream, guard, state))),
        AppProtocol::RoutedHttp | AppProtocol::RoutedHttps if state.routes.trust.includes(address.ip()) => {
            tokio::spawn(async move {
                let (mut stream, port) = (stream, guard.port_guard.port());
                let timer = Timer::idle(port.key.0, state.timeouts.of(port).head);
                if let Some((client, received)) = proxy_header::read(&mut stream, address, timer).await {
                    serve_http((stream, client), received, protocol, guard, state);
                }
            });
        }
        AppProtocol::Http | AppProtocol::RoutedHttp | AppProtocol::RoutedHttps => {
            let role =
                if protocol == AppProtocol::Http { ProxyRole::Intermediate } else { ProxyRole::EdgeHttp };
            serve_http((stream, ClientInfo { client: address, role }), Vec::new(), protocol, guard, state)
        }
    }
}

/// Does the same for HTTP with or without TLS, of which the first bytes may have been `received`.
fn serve_http(
    (stream, caller): (TcpStream, ClientInfo),
    received: Vec<u8>,
    protocol: AppProtocol,
    guard: ConnectionGuard,
    state: Arc<WorkerState>,
) {
    if protocol == AppProtocol::RoutedHttps {
        return drop(tokio::spawn(tls::serve(stream, caller.client, received, guard, state)));
    }
    http::serve(ClientStream::Plain(stream), caller, received, guard, state);
}
