//! Serves one client of a port that forwards bytes: picks a backend, fails over to another if need be, and relays.

use std::net::SocketAddr;

use load_balancer::{Attempts, BackendGuard, PickError, Unit};
use router::forwarded::proxy_protocol::header;
use tokio::io::Interest;
use tokio::net::TcpStream;

use super::StatusReader;
use super::relay::{BufferedData, RelayEnd, RetryBuffer, relay};
use crate::AppProtocol;
use crate::accept::ConnectionGuard;
use crate::connect::{ConnectError, abort_on_close, connect_with_failover};
use crate::port::Port;
use crate::worker_state::WorkerState;

/// Serves a client until it or its backend is done.
pub(crate) async fn serve(
    client: TcpStream,
    address: SocketAddr,
    guard: &ConnectionGuard,
    protocol: AppProtocol,
    state: &WorkerState,
) {
    let Ok(header) = proxy_header(&client, protocol) else { return };
    forward(client, address, guard.port_guard.port(), header, state).await;
}

/// Does the same with the backends of any port. Each backend that is tried gets the preface first.
pub(crate) async fn forward(
    mut client: TcpStream,
    address: SocketAddr,
    port: &Port,
    preface: Vec<u8>,
    state: &WorkerState,
) {
    let (policy, source) = (&state.connect_policy, state.local_subnets.source_for(address));
    let mut attempts = Attempts::new(Unit::Connection);
    let mut opening = RetryBuffer::new(policy.retry_buffer_bytes_max);
    let mut statuses = StatusReader::AwaitsRequest { client: address.ip() };
    while let Some(first) = next_backend(&client, port, &mut attempts).await {
        // Boxed, as the future is large and needed only for a moment.
        let connected = Box::pin(connect_with_failover(port, first, &mut attempts, source, policy)).await;
        let (counted, mut server) = match connected {
            Ok(connected) => connected,
            Err(ConnectError::Busy) => continue,
            Err(ConnectError::Refused | ConnectError::TimedOut) => break,
        };
        let buffered_data = BufferedData { to_backend: preface.clone(), to_client: Vec::new() };
        match relay(&mut client, &mut server, buffered_data, opening, &counted, &mut statuses).await {
            RelayEnd::Closed => return,
            RelayEnd::Aborted => {
                abort_on_close(&server);
                abort_on_close(&client);
                return;
            }
            RelayEnd::Retryable(unanswered) => {
                counted.record_failure(policy.ejection_time);
                if !unanswered.is_empty() && !attempts.retry_delivered(counted.member()) {
                    break;
                }
                opening = unanswered;
            }
        }
    }
    port.count_refused();
    abort_on_close(&client);
}

/// Returns a backend that was not tried. Waits for the first replica if the service holds its clients.
async fn next_backend(client: &TcpStream, port: &Port, attempts: &mut Attempts) -> Option<BackendGuard> {
    match attempts.next_backend(&port.upstream) {
        Ok(counted) => Some(counted),
        Err(PickError::NoBackend) => None,
        // Boxed, as the futures are large and rarely needed.
        Err(PickError::Busy) => tokio::select! {
            biased;
            waited = Box::pin(attempts.wait(&port.upstream)) => waited.ok(),
            () = Box::pin(client_left(client)) => None,
        },
    }
}

/// Waits until a client resets its connection, or closes it without data. Data before a FIN is still to be delivered.
async fn client_left(client: &TcpStream) {
    if matches!(client.peek(&mut [0]).await, Ok(1..)) {
        let _broken = client.ready(Interest::ERROR).await;
    }
}

/// Returns the PROXY protocol header, or nothing if the port does not use it.
fn proxy_header(client: &TcpStream, protocol: AppProtocol) -> std::io::Result<Vec<u8>> {
    match protocol {
        AppProtocol::ProxyProtocol(version) => Ok(header(version, client.peer_addr()?, client.local_addr()?)),
        AppProtocol::Bytes
        | AppProtocol::Http
        | AppProtocol::RoutedHttp
        | AppProtocol::RoutedHttps
        | AppProtocol::Health => Ok(Vec::new()),
    }
}
