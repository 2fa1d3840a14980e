//! Clients that speak HTTP/2: many concurrent requests on one connection, each balanced on its own.
//!
//! Clients are served by hyper. Backends are sent HTTP/2 if they support it, so that gRPC works, and HTTP/1.1
//! otherwise.
//!
//! Neither side is sent PING frames: gRPC servers close connections that have more than one in five minutes, and a
//! client's acknowledgement may wait behind a long download. TCP keepalive detects peers that have vanished.

mod active_requests;
mod auth_transport;
mod backend_connection;
mod client_pool;
mod fields;
mod forward;
mod pending_request;
mod prefixed_io;
mod request_body;
mod response_body;
mod sender;
mod stream_timer;
mod version_probe;
mod watched_body;

pub(super) use client_pool::{clear, clear_namespace, trim};

use std::pin::pin;
use std::sync::Arc;

use coarse_timer::Timer;
use hyper::server::conn::http2;
use hyper::service::service_fn;
use hyper_util::rt::{TokioExecutor, TokioIo};

use super::client::ClientConnection;
use crate::port::Port;
use crate::worker_state::WorkerState;
use active_requests::ActiveRequests;
use prefixed_io::PrefixedIo;

/// The limit of concurrent requests on one connection (`SETTINGS_MAX_CONCURRENT_STREAMS`).
const STREAMS_MAX: u32 = 1024;
/// The limit of header fields, as for HTTP/1.
const FIELDS_BYTES_MAX: u32 = 32 * 1024;
/// The flow-control windows for data from the client, per request and per connection. The latter limits the memory of
/// a client; its other uploads wait once 64 of them are not read by their backends.
const WINDOW_BYTES: u32 = 256 * 1024;
const CONNECTION_WINDOW_BYTES: u32 = 64 * WINDOW_BYTES;

/// Serves a client that has sent the HTTP/2 preface, until its connection ends.
pub(super) async fn serve(
    client: &mut ClientConnection,
    port: &Arc<Port>,
    state: &Arc<WorkerState>,
    timer: &mut Timer,
) {
    let caller = client.parser.caller;
    let count = ActiveRequests::default();
    let io = TokioIo::new(PrefixedIo::new(std::mem::take(&mut client.parser.buffered), &mut client.stream));
    // Boxed, since hyper and tokio would copy the large future several times on its way into a task.
    let service = service_fn(|request| {
        Box::pin(forward::forward(request, caller, port.clone(), state.clone(), count.begin()))
    });
    let connection = http2::Builder::new(TokioExecutor::new())
        .max_concurrent_streams(STREAMS_MAX)
        .max_header_list_size(FIELDS_BYTES_MAX)
        .initial_stream_window_size(WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .auto_date_header(false)
        .serve_connection(io, service);
    let mut connection = pin!(connection);
    let (draining, port_closing) = (pin!(state.drain_started()), pin!(port.closing()));
    let closing = futures_util::future::select(draining, port_closing);
    // Errors concern the client alone.
    tokio::select! {
        _ = connection.as_mut() => {}
        () = count.idle(timer, || state.timeouts.of(port).idle) => {
            connection.as_mut().graceful_shutdown();
            // Requests that crossed the GOAWAY are served, but some clients never respond to it.
            tokio::select! {
                _ = connection => {}
                () = count.idle(timer, || state.timeouts.of(port).head) => {}
            }
        }
        _ = closing => {
            connection.as_mut().graceful_shutdown();
            let _ = connection.await;
        }
    }
}
