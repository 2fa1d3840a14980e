//! One HTTP/1 request and its response: selection of a backend, retries, and reuse of both connections.

use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use http1::{Request, Response, ResponseContext};
use tokio::net::TcpStream;

use super::client::ClientConnection;
use super::connection_pool::{self, Retry};
use super::half_close::HalfCloseWatch;
use super::local_reply::{Persistence, ProxyError, send_local_reply};
use super::observation::Observation;
use super::request_stream::{self, RequestStream};
use super::response_stream::{self, ResponseStream};
use crate::backend::BackendGuard;
use crate::connect::{ConnectError, connect_with_failover, shorten_keepalive};
use crate::p2c::TriedBackends;
use crate::port::Port;
use crate::stream::{BufferedData, RelayEnd, RetryBuffer, relay};
use crate::timer::Timer;
use crate::worker_state::WorkerState;

/// The further use of a client's connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Disposition {
    /// It is kept alive for the next request.
    KeepAlive,
    Close,
    /// A lingering close: the client may still be sending, and has to be able to read the response first.
    LingeringClose,
    /// It is aborted (RST).
    Reset,
}

/// Serves one request.
pub(crate) async fn exchange(
    client: &mut ClientConnection,
    request: Request,
    mut head: Vec<u8>,
    port: &Port,
    state: &Arc<WorkerState>,
    timer: &mut Timer,
) -> Disposition {
    let _busy = state.begin();
    let observation = Observation::begin(port, &state.tracer, state.tracer.begin(&mut head));
    let whole_bytes_max = state.connect_policy.retry_buffer_bytes_max.max(head.len());
    let (request_stream, begin_result) =
        RequestStream::new(head, request.body, &mut client.parser.buffered, whole_bytes_max);
    let keeps_alive = request.keeps_alive && !state.is_draining();
    let response_stream = ResponseStream::new();
    let mut exchange =
        Exchange { client, request, keeps_alive, request_stream, response_stream, observation };
    if begin_result.is_err() {
        return exchange.refuse(ProxyError::BadBody).await;
    }
    let mut selector =
        BackendSelector { tried: TriedBackends::default(), has_broken: false, is_pool_stale: false };
    loop {
        let mut connection = match selector.next(port, &exchange.request, state).await {
            Ok(connection) => connection,
            Err(problem) => {
                port.count_refused();
                return exchange.refuse(problem).await;
            }
        };
        let ended = exchange.run(&mut connection, state.timeouts.of(port).stall, timer).await;
        if ended == Outcome::BackendClosed && exchange.prepare_retry() {
            selector.record_disconnect(&connection, state);
            continue;
        }
        if matches!(ended, Outcome::BackendClosed | Outcome::TimedOut) {
            connection.counted.record_failure(state.connect_policy.ejection_time);
        }
        return exchange.finish(ended, connection).await;
    }
}

/// A connection to the backend that serves a request.
struct BackendConnection {
    counted: BackendGuard,
    server: TcpStream,
    /// It has served other requests before.
    is_reused: bool,
}

/// Selects connections for a request, one after another.
struct BackendSelector {
    tried: TriedBackends,
    /// A backend accepted the request and closed the connection without a response.
    has_broken: bool,
    /// A pooled connection was closed by its backend, so that others are probably stale too.
    is_pool_stale: bool,
}

impl BackendSelector {
    async fn next(
        &mut self,
        port: &Port,
        request: &Request,
        state: &WorkerState,
    ) -> Result<BackendConnection, ProxyError> {
        let is_first = self.tried.is_empty();
        let Some(counted) = port.pick(&mut self.tried) else {
            return Err(match (self.has_broken, is_first) {
                (true, _) => ProxyError::BackendClosed,
                (false, true) => ProxyError::NoBackend,
                (false, false) => ProxyError::Unreachable,
            });
        };
        let repeat = if request.is_idempotent { Retry::Allowed } else { Retry::Forbidden };
        if !self.is_pool_stale
            && let Some(server) = connection_pool::take(counted.member(), repeat)
        {
            return Ok(BackendConnection { counted, server, is_reused: true });
        }
        // Boxed, as the future is large and rarely needed.
        match Box::pin(connect_with_failover(port, Some(counted), &mut self.tried, &state.connect_policy))
            .await
        {
            Ok((counted, server)) => {
                shorten_keepalive(&server);
                Ok(BackendConnection { counted, server, is_reused: false })
            }
            Err(_) if self.has_broken => Err(ProxyError::BackendClosed),
            Err(ConnectError::TimedOut) => Err(ProxyError::BackendTimeout),
            Err(ConnectError::Refused | ConnectError::NoBackend) => Err(ProxyError::Unreachable),
        }
    }

    /// Records that a backend closed the connection before it answered.
    fn record_disconnect(&mut self, connection: &BackendConnection, state: &WorkerState) {
        if connection.is_reused {
            // It may have closed an idle connection, which says nothing about a new one.
            self.is_pool_stale = true;
            self.tried.forget(connection.counted.member().id);
        } else {
            self.has_broken = true;
            connection.counted.record_failure(state.connect_policy.ejection_time);
        }
    }
}

struct Exchange<'c> {
    client: &'c mut ClientConnection,
    request: Request,
    /// The client's connection may carry more requests.
    keeps_alive: bool,
    request_stream: RequestStream,
    response_stream: ResponseStream,
    observation: Observation<&'c Port>,
}

/// The outcome of a request on one backend.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Outcome {
    /// The client received the response. The backend's connection is writable if it has the whole request and no FIN.
    Done { is_writable: bool },
    /// The client closed its connection.
    ClientClosed,
    /// The request has a malformed body.
    BadBody,
    /// The backend closed the connection early.
    BackendClosed,
    /// The backend sent no valid response.
    BadResponse(&'static str),
    /// The stall timeout has passed.
    TimedOut,
}

impl Exchange<'_> {
    /// Forwards the request and the response at the same time, until both are done or one fails.
    async fn run(
        &mut self,
        connection: &mut BackendConnection,
        stall_timeout: Duration,
        timer: &mut Timer,
    ) -> Outcome {
        let Exchange { client, request, keeps_alive, request_stream, response_stream, observation: _ } = self;
        let BackendConnection { counted, server, .. } = connection;
        let (mut is_sending, mut is_all_sent) = (true, false);
        let mut half_close = HalfCloseWatch::default();
        timer.set_work(stall_timeout);
        poll_fn(|context| {
            let (mut sent, mut received) = (0, 0);
            if is_sending {
                match request_stream.poll(client, server, context, &mut sent) {
                    Poll::Pending => {}
                    Poll::Ready(Ok(())) => (is_sending, is_all_sent) = (false, true),
                    // The backend may have sent a response before it closed.
                    Poll::Ready(Err(request_stream::Fault::Server)) => is_sending = false,
                    Poll::Ready(Err(request_stream::Fault::Client)) => {
                        return Poll::Ready(Outcome::ClientClosed);
                    }
                    Poll::Ready(Err(request_stream::Fault::Malformed)) => {
                        return Poll::Ready(Outcome::BadBody);
                    }
                }
            }
            let reply = ResponseContext {
                version: request.version,
                is_head: request.is_head,
                offers_upgrade: request.offers_upgrade,
                keeps_alive: *keeps_alive && request_stream.is_fully_read(),
            };
            let passed = response_stream.poll(server, &mut client.stream, context, &reply, &mut received);
            if response_stream.has_begun() {
                request_stream.discard_retry_buffer();
            }
            if sent + received > 0 {
                counted.count_in(sent);
                counted.count_out(received);
                timer.set_work(stall_timeout);
            }
            match passed {
                Poll::Pending => {}
                // The body of the request precedes the new protocol (RFC 9110 §7.8).
                Poll::Ready(Ok(()))
                    if is_sending && response_stream.response().is_some_and(Response::is_upgrade) => {}
                Poll::Ready(Ok(())) => {
                    return Poll::Ready(Outcome::Done {
                        is_writable: is_all_sent && !half_close.is_forwarded(),
                    });
                }
                // The backend has taken the FIN for a cancellation, which is neither a failure nor to be retried.
                Poll::Ready(Err(response_stream::Fault::Server)) if half_close.is_forwarded() => {
                    return Poll::Ready(Outcome::ClientClosed);
                }
                Poll::Ready(Err(response_stream::Fault::Client)) => {
                    return Poll::Ready(Outcome::ClientClosed);
                }
                Poll::Ready(Err(response_stream::Fault::Server)) => {
                    return Poll::Ready(Outcome::BackendClosed);
                }
                Poll::Ready(Err(response_stream::Fault::Bad(reason))) => {
                    return Poll::Ready(Outcome::BadResponse(reason));
                }
            }
            if !is_sending && half_close.poll(client, request, server, context).is_ready() {
                return Poll::Ready(Outcome::ClientClosed);
            }
            timer.poll(context).map(|()| Outcome::TimedOut)
        })
        .await
    }

    /// Rewinds the request for another backend. Returns `false` if a retry is impossible or not safe.
    fn prepare_retry(&mut self) -> bool {
        let may_repeat = self.request.is_idempotent || self.request_stream.is_unsent();
        let can_repeat = self.request_stream.is_replayable() && !self.response_stream.has_begun();
        if may_repeat && can_repeat {
            self.request_stream.rewind();
        }
        may_repeat && can_repeat
    }

    /// Decides on the further use of both connections.
    async fn finish(mut self, ended: Outcome, connection: BackendConnection) -> Disposition {
        self.observation.set_task(&connection.counted.backend().task);
        if let Some(response) = self.response_stream.response() {
            self.observation.set_status(response.status);
        }
        match ended {
            Outcome::Done { is_writable } => self.release_connections(is_writable, connection).await,
            // A client that still reads must not take a partial response for complete.
            Outcome::ClientClosed if self.response_stream.has_sent_to_client() => Disposition::Reset,
            Outcome::ClientClosed => Disposition::Close,
            Outcome::BadBody => self.refuse(ProxyError::BadBody).await,
            Outcome::BackendClosed => self.refuse(ProxyError::BackendClosed).await,
            Outcome::BadResponse(reason) => self.refuse(ProxyError::BadResponse(reason)).await,
            Outcome::TimedOut => self.refuse(ProxyError::BackendTimeout).await,
        }
    }

    /// Releases both connections after a response: to a tunnel, to the pool, or for the next request.
    async fn release_connections(self, is_writable: bool, connection: BackendConnection) -> Disposition {
        let Exchange { client, request, request_stream, response_stream, observation, .. } = self;
        // What follows on an upgraded connection does not belong to the request.
        drop(observation);
        let Some(response) = response_stream.response().copied() else { return Disposition::Reset };
        let rest = response_stream.into_rest();
        if response.is_upgrade() {
            let buffered_data =
                BufferedData { to_backend: std::mem::take(&mut client.parser.buffered), to_client: rest };
            let mut server = connection.server;
            let tunnel = relay(
                &mut client.stream,
                &mut server,
                buffered_data,
                RetryBuffer::disabled(),
                &connection.counted,
            );
            return match Box::pin(tunnel).await {
                RelayEnd::Closed => Disposition::Close,
                RelayEnd::Aborted | RelayEnd::Retryable(_) => Disposition::Reset,
            };
        }
        if request.keeps_backend && response.keeps_alive && is_writable && rest.is_empty() {
            connection_pool::put(connection.counted.member(), connection.server);
        }
        match (response.keeps_client, request_stream.is_fully_read()) {
            (true, _) => Disposition::KeepAlive,
            (false, true) => Disposition::Close,
            (false, false) => Disposition::LingeringClose,
        }
    }

    /// Sends a local reply with the error, or aborts the connection if a response has already begun.
    async fn refuse(mut self, problem: ProxyError) -> Disposition {
        if self.response_stream.has_sent_to_client() {
            return Disposition::Reset;
        }
        self.observation.set_status(problem.status());
        let keeps_client =
            self.keeps_alive && self.request_stream.is_fully_read() && problem != ProxyError::NoBackend;
        let then = if keeps_client { Persistence::KeepAlive } else { Persistence::Close };
        match Box::pin(send_local_reply(&mut self.client.stream, problem, self.request.is_head, then)).await {
            Persistence::KeepAlive => Disposition::KeepAlive,
            Persistence::Close => Disposition::LingeringClose,
        }
    }
}
