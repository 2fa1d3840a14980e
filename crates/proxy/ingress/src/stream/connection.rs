//! Serves one client of a port that forwards bytes: picks a backend, fails over to another if need be, and relays.

use std::net::SocketAddr;

use load_balancer::TriedBackends;
use tokio::net::TcpStream;

use super::proxy_protocol::header;
use super::relay::{BufferedData, RelayEnd, RetryBuffer, relay};
use crate::AppProtocol;
use crate::accept::ConnectionGuard;
use crate::connect::{abort_on_close, connect_with_failover};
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
    let mut tried = TriedBackends::default();
    let mut opening = RetryBuffer::new(policy.retry_buffer_bytes_max);
    // Boxed, as the future is large and needed only for a moment.
    while let Ok((counted, mut server)) =
        Box::pin(connect_with_failover(port, None, &mut tried, source, policy)).await
    {
        let buffered_data = BufferedData { to_backend: preface.clone(), to_client: Vec::new() };
        match relay(&mut client, &mut server, buffered_data, opening, &counted).await {
            RelayEnd::Closed => return,
            RelayEnd::Aborted => {
                abort_on_close(&server);
                abort_on_close(&client);
                return;
            }
            RelayEnd::Retryable(unanswered) => {
                counted.record_failure(policy.ejection_time);
                opening = unanswered;
            }
        }
    }
    port.count_refused();
    abort_on_close(&client);
}

/// Returns the PROXY protocol header, or nothing if the port does not use it.
fn proxy_header(client: &TcpStream, protocol: AppProtocol) -> std::io::Result<Vec<u8>> {
    match protocol {
        AppProtocol::ProxyProtocol(version) => Ok(header(version, client.peer_addr()?, client.local_addr()?)),
        AppProtocol::Bytes | AppProtocol::Http | AppProtocol::RoutedHttp | AppProtocol::RoutedHttps => {
            Ok(Vec::new())
        }
    }
}
