//! Clients that speak HTTP/2: many concurrent requests on one connection, each balanced on its own.
//!
//! The task of a connection also runs its requests, so that the responses that are ready go out in one write. Backends
//! are sent HTTP/2 if they support it, so that gRPC works, and HTTP/1.1 otherwise.
//!
//! Neither side is sent PING frames: gRPC servers close connections that have more than one in five minutes, and a
//! client's acknowledgement may wait behind a long download. TCP keepalive detects peers that have vanished.

mod auth_transport;
mod backend_body;
mod backend_connection;
mod client_pool;
mod fields;
mod forward;
mod interim;
mod pending_request;
mod prefixed_io;
mod request_body;
mod responder;
mod response_body;
mod sender;
mod stream_timer;
mod update_probe;
mod version_probe;
mod write_batch;

pub(super) use client_pool::{clear, clear_scope, trim};
pub(crate) use update_probe::send_probe;

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use crate::coarse_timer::Timer;
use bytes::Bytes;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt, StreamExt};
use h2::server::{Builder, Connection};
use tokio::task::unconstrained;

use super::affinity::Affinity;
use super::client::ClientConnection;
use crate::port::Port;
use crate::timeouts::UNLIMITED;
use crate::worker_state::WorkerState;
use fields::ForwardedCache;
use forward::{ConnectionContext, forward};
use prefixed_io::PrefixedIo;
use responder::Responder;
use write_batch::WriteBatch;

/// The limit of concurrent requests on one connection (`SETTINGS_MAX_CONCURRENT_STREAMS`).
const STREAMS_MAX: u32 = 1024;
/// The limit of header fields, as for HTTP/1.
const FIELDS_BYTES_MAX: u32 = 32 * 1024;
/// The flow-control windows for data from the client, per request and per connection. The latter limits the memory of
/// a client; its other uploads wait once 64 of them are not read by their backends.
const WINDOW_BYTES: u32 = 256 * 1024;
const CONNECTION_WINDOW_BYTES: u32 = 64 * WINDOW_BYTES;
/// The amount of unsent data at which a response is no longer read from its backend.
const SEND_BUFFER_BYTES: usize = 400 * 1024;
/// The number of streams with protocol errors after which a connection is closed.
const STREAM_ERRORS_MAX: usize = 1024;

/// Serves a client that has sent the HTTP/2 preface, until its connection ends.
pub(super) async fn serve(
    client: &mut ClientConnection,
    port: &Arc<Port>,
    state: &Arc<WorkerState>,
    timer: &mut Timer,
) {
    let shared =
        ConnectionContext { caller: client.parser.caller, port, state, affinity: Affinity::default() };
    timer.set_idle(state.timeouts.of(port).idle);
    let Some(mut connection) = handshake(client, timer).await else { return };
    let (draining, port_closing) = (pin!(state.drain_started()), pin!(port.closing()));
    let mut closing = futures_util::future::select(draining, port_closing).fuse();
    let (mut requests, mut forwarded) = (FuturesUnordered::new(), ForwardedCache::default());
    let mut batch = WriteBatch::default();
    let (mut is_idle, mut has_expired) = (true, false);
    poll_fn(|context| {
        if closing.poll_unpin(context).is_ready() {
            connection.graceful_shutdown();
        }
        loop {
            let before = requests.len();
            poll_requests(&mut requests, context);
            let count = requests.len();
            ready!(batch.poll(before - count, count, context));
            while let Poll::Ready(accepted) = connection.poll_accept(context) {
                // Errors concern the client alone.
                let Some(Ok((request, respond))) = accepted else { return Poll::Ready(()) };
                requests.push(forward(request, Responder::new(respond), &shared, &mut forwarded));
                if state.routes.health.ends_keep_alive() {
                    connection.graceful_shutdown();
                }
            }
            if is_idle != requests.is_empty() {
                is_idle = requests.is_empty();
                match (is_idle, has_expired) {
                    (false, _) => timer.set_work(UNLIMITED),
                    (true, false) => timer.set_idle(state.timeouts.of(port).idle),
                    (true, true) => timer.set_idle(state.timeouts.of(port).head),
                }
            }
            if requests.len() > count {
                continue;
            }
            ready!(timer.poll(context));
            // Requests that cross the GOAWAY are served, but some clients never respond to it.
            if std::mem::replace(&mut has_expired, true) {
                return Poll::Ready(());
            }
            connection.graceful_shutdown();
            timer.set_idle(state.timeouts.of(port).head);
        }
    })
    .await;
}

async fn handshake<'c>(
    client: &'c mut ClientConnection,
    timer: &mut Timer,
) -> Option<Connection<PrefixedIo<'c>, Bytes>> {
    let handshake = Builder::new()
        .max_concurrent_streams(STREAMS_MAX)
        .max_header_list_size(FIELDS_BYTES_MAX)
        .initial_window_size(WINDOW_BYTES)
        .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
        .max_send_buffer_size(SEND_BUFFER_BYTES)
        .max_local_error_reset_streams(Some(STREAM_ERRORS_MAX))
        .handshake(PrefixedIo::new(std::mem::take(&mut client.parser.buffered), &mut client.stream));
    tokio::select! {
        connection = handshake => connection.ok(),
        () = poll_fn(|context| timer.poll(context)) => None,
    }
}

/// Polls the requests that were woken. Each limits its own work per poll; with tokio's budget of the task, a hundred
/// of them would leave nothing for the connection.
fn poll_requests(requests: &mut FuturesUnordered<impl Future<Output = ()>>, context: &mut Context<'_>) {
    while let Poll::Ready(Some(())) = unconstrained(requests.next()).poll_unpin(context) {}
}
