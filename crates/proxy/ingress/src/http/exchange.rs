//! One HTTP/1 request and its response: selection of a backend, retries, and reuse of both connections.

use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use crate::coarse_timer::Timer;
use http1::{Head, ProxyRole, Request, Response, ResponseContext, Version};
use load_balancer::{Attempts, Decision, Failure};
use router::{AdmittedRequest, Fields, Reply};

use super::Timeouts;
use super::backend_selector::{BackendConnection, BackendSelector};
use super::client::ClientConnection;
use super::connection_pool;
use super::half_close::HalfCloseWatch;
use super::local_reply::{Persistence, ProxyError, send_local_reply};
use super::lost_backend::LostBackendWatch;
use super::observation::Observation;
use super::request_stream::{self, RequestStream};
use super::response_stream::{self, ResponseOptions, ResponseStream};
use super::routing;
use super::stall::{Awaited, StallWatch};
use super::tunnel::tunnel;
use crate::port::Port;
use crate::stream::{BufferedData, RelayEnd};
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
    let keeps_alive = request.keeps_alive
        && !state.is_draining()
        && !port.is_closing()
        && !state.routes.health.ends_keep_alive();
    let (caller, role) = (client.parser.caller, client.parser.role);
    let (route, mut attempts, entry) = if caller.role.is_edge() {
        // Authentication takes time, and the connection must not be evicted meanwhile.
        timer.set_work(state.timeouts.of(port).stall);
        match routing::route(&mut Head::new(&mut head, 0), caller, role, &client.affinity, state).await {
            Ok(mut routed) => {
                if request.version == Version::Http10 {
                    routed.admitted.disable_compression();
                }
                (Some(routed.admitted), routed.attempts, routed.entry)
            }
            Err(refused) => {
                record_refusal(&refused, &request, &mut head, role, port);
                let is_reusable = keeps_alive && request.version == Version::Http11 && request.body.is_done();
                return reply_locally(client, &refused.reply, &request, is_reusable).await;
            }
        }
    } else {
        (None, routing::without_route(&Head::new(&mut head, 0), caller, &client.affinity, port), None)
    };
    let route = route.as_ref();
    let port = route.map_or(port, |route| &route.target.upstream);
    let span = state.tracer.begin(&mut head, client.parser.caller.role.scheme());
    let observation = Observation::begin(port, &state.tracer, span, entry);
    let has_credentials = request.authenticates_connection || has_added_credentials(&mut head, route);
    if has_credentials {
        client.affinity.isolate();
    }
    attempts.repeats_not_found &= request.body.is_done() && !client.affinity.is_isolated();
    let body_limit_bytes = route.and_then(AdmittedRequest::body_limit_bytes);
    let (request_stream, begin_result) =
        RequestStream::new(head, &request, &mut client.parser.buffered, body_limit_bytes);
    let response_stream = ResponseStream::new();
    let mut exchange =
        Exchange { client, request, port, route, keeps_alive, request_stream, response_stream, observation };
    if let Err(fault) = begin_result {
        return exchange.refuse(body_error(fault)).await;
    }
    let mut selector = BackendSelector::new(attempts);
    loop {
        let next = selector.next(port, exchange.request_stream.replay(), exchange.client, state).await;
        let mut connection = match next {
            Ok(Some(connection)) => connection,
            Ok(None) => return Disposition::Close,
            Err(problem) => {
                port.count_refused();
                return exchange.refuse(problem).await;
            }
        };
        if has_credentials {
            exchange.client.affinity.pin_to(connection.counted.member());
        }
        let timeouts = state.timeouts.of(port).of_route(route);
        let ended = exchange.run(&mut connection, &selector.attempts, timeouts, timer).await;
        let ejection_time = state.connect_policy.ejection_time;
        match exchange.decide(ended, &mut connection, &mut selector.attempts, ejection_time) {
            // Only HTTP/2 backends cause a backoff.
            Some(Decision::Retry { backoff: _ }) => selector.problem = ProxyError::BackendClosed,
            Some(Decision::Fail) | None => return exchange.finish(ended, connection).await,
        }
        exchange.request_stream.rewind();
        exchange.response_stream.rewind();
    }
}

/// Counts a request that the proxy answers itself. A load balancer that is not trusted repeats one that it redirects.
fn record_refusal(
    refused: &routing::RefusedRequest,
    request: &Request,
    head: &mut Vec<u8>,
    role: ProxyRole,
    port: &Port,
) {
    refused.record(port);
    if request.claims_https && role == ProxyRole::EdgeHttp {
        refused.record_redirect_loop(Head::new(head, 0).first("host").unwrap_or_default());
    }
}

/// Returns `true` if a middleware has added credentials that authenticate the connection.
fn has_added_credentials(head: &mut Vec<u8>, route: Option<&AdmittedRequest<Port>>) -> bool {
    route.is_some_and(|route| !route.target.route.policy.middlewares.is_empty())
        && Head::new(head, 0).fields().any(|(name, value)| http1::authenticates_connection(name, value))
}

/// Sends a local reply, and decides on the further use of the connection.
async fn reply_locally(
    client: &mut ClientConnection,
    reply: &Reply,
    request: &Request,
    is_reusable: bool,
) -> Disposition {
    let then = if is_reusable { Persistence::KeepAlive } else { Persistence::Close };
    match Box::pin(send_local_reply(&mut client.stream, reply, request.is_head, then)).await {
        Persistence::KeepAlive => Disposition::KeepAlive,
        Persistence::Close => Disposition::LingeringClose,
    }
}

fn body_error(fault: request_stream::Fault) -> ProxyError {
    if fault == request_stream::Fault::TooLarge { ProxyError::BodyTooLarge } else { ProxyError::BadBody }
}

struct Exchange<'c> {
    client: &'c mut ClientConnection,
    request: Request,
    /// The published port, or the upstream of the route.
    port: &'c Port,
    route: Option<&'c AdmittedRequest<Port>>,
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
    /// The body of the request is refused.
    BadBody(ProxyError),
    /// The backend closed the connection early, or its node is down.
    BackendClosed,
    /// The backend sent no valid response.
    BadResponse(&'static str),
    /// The backend lacks an asset that another version may have.
    NotFound,
    /// The backend has stalled.
    TimedOut,
    /// The client has stopped sending or reading.
    ClientStalled,
}

impl Outcome {
    fn of_stall(awaited: Awaited) -> Outcome {
        match awaited {
            Awaited::ResponseHead | Awaited::ResponseBody => Outcome::TimedOut,
            Awaited::Upload | Awaited::Download(_) => Outcome::ClientStalled,
        }
    }

    fn of_request_fault(fault: request_stream::Fault) -> Outcome {
        if fault == request_stream::Fault::Client {
            Outcome::ClientClosed
        } else {
            Outcome::BadBody(body_error(fault))
        }
    }

    fn of_response_fault(fault: response_stream::Fault, half_close: &HalfCloseWatch) -> Outcome {
        match fault {
            // The backend has taken the FIN for a cancellation, which is neither a failure nor to be retried.
            response_stream::Fault::Server if half_close.is_forwarded() => Outcome::ClientClosed,
            response_stream::Fault::Server => Outcome::BackendClosed,
            response_stream::Fault::Client => Outcome::ClientClosed,
            response_stream::Fault::NotFound => Outcome::NotFound,
            response_stream::Fault::Bad(reason) => Outcome::BadResponse(reason),
        }
    }
}

impl Exchange<'_> {
    /// Forwards the request and the response at the same time, until both are done or one fails.
    async fn run(
        &mut self,
        connection: &mut BackendConnection,
        attempts: &Attempts,
        timeouts: Timeouts,
        timer: &mut Timer,
    ) -> Outcome {
        let Exchange { client, request, port, route, keeps_alive, request_stream, response_stream, .. } =
            self;
        let BackendConnection { counted, server, .. } = connection;
        let (mut is_sending, mut is_all_sent, mut is_reset) = (true, false, false);
        let mut half_close = HalfCloseWatch::default();
        let mut lost_backend = LostBackendWatch::start();
        let mut stall = StallWatch::new(timer, timeouts, counted);
        poll_fn(|context| {
            let (mut sent, mut received) = (0, 0);
            if is_sending {
                match request_stream.poll(client, server, context, &mut sent) {
                    Poll::Pending => {}
                    Poll::Ready(Ok(())) => (is_sending, is_all_sent) = (false, true),
                    // The backend may have sent a response before it closed.
                    Poll::Ready(Err(request_stream::Fault::Server)) => is_sending = false,
                    Poll::Ready(Err(request_stream::Fault::ServerReset)) => {
                        (is_sending, is_reset) = (false, true)
                    }
                    Poll::Ready(Err(fault)) => return Poll::Ready(Outcome::of_request_fault(fault)),
                }
            }
            let options = ResponseContext {
                version: request.version,
                is_head: request.is_head,
                offers_upgrade: request.offers_upgrade,
                keeps_alive: *keeps_alive && request_stream.is_fully_read(),
            };
            let (task, repeats_not_found) = (attempts.sticky_task(counted), attempts.repeats_not_found);
            let reply =
                ResponseOptions { context: options, route: *route, task, is_reset, repeats_not_found };
            let had_head = response_stream.response().is_some();
            let passed = response_stream.poll(server, &mut client.stream, context, &reply, &mut received);
            if let Some(response) = response_stream.response().filter(|_| !had_head) {
                let (status, class) = self.observation.classify(response.status, half_close.has_left());
                attempts.record_response(counted, status, class);
                request_stream.discard_retry_buffer();
            }
            if sent + received > 0 {
                counted.count_in(sent);
                counted.count_out(received);
            }
            match passed {
                Poll::Pending => {}
                // The body of the request precedes the new protocol (RFC 9110 §7.8).
                Poll::Ready(Ok(()))
                    if is_sending && response_stream.response().is_some_and(Response::is_upgrade) => {}
                Poll::Ready(Ok(())) => {
                    let is_writable = is_all_sent && !half_close.is_forwarded();
                    return Poll::Ready(Outcome::Done { is_writable });
                }
                Poll::Ready(Err(fault)) => {
                    return Poll::Ready(Outcome::of_response_fault(fault, &half_close));
                }
            }
            if !is_sending && half_close.poll(client, request, port, server, context).is_ready() {
                return Poll::Ready(Outcome::ClientClosed);
            }
            let can_retry = || attempts.would_retry(request_stream.replay(), counted.member());
            if response_stream.response().is_none()
                && lost_backend.poll(counted.member(), port, can_retry, context).is_ready()
            {
                return Poll::Ready(Outcome::BackendClosed);
            }
            let awaited = Awaited::of(request_stream, response_stream);
            stall.poll(awaited, sent + received, context).map(|()| Outcome::of_stall(awaited))
        })
        .await
    }

    /// Records a failure of the backend. Returns a decision if it has failed before its final response.
    fn decide(
        &self,
        ended: Outcome,
        connection: &mut BackendConnection,
        attempts: &mut Attempts,
        ejection_time: Duration,
    ) -> Option<Decision> {
        let (is_reused, counted) = (connection.is_reused, &mut connection.counted);
        let failure = match ended {
            Outcome::BackendClosed if self.request_stream.is_unsent() => Failure::Unsent { is_reused },
            Outcome::BackendClosed => Failure::Closed { is_reused },
            Outcome::BadResponse(_) => Failure::Invalid,
            Outcome::TimedOut => Failure::TimedOut,
            Outcome::NotFound => {
                attempts.repeat_on_other_version(counted.member());
                return Some(Decision::Retry { backoff: Duration::ZERO });
            }
            Outcome::Done { .. } | Outcome::ClientClosed | Outcome::BadBody(_) | Outcome::ClientStalled => {
                return None;
            }
        };
        if self.response_stream.response().is_none() {
            let replay = self.request_stream.replay();
            return Some(attempts.after(failure, replay, counted, &self.port.upstream, ejection_time));
        }
        if failure == Failure::TimedOut {
            counted.count_failure();
        } else {
            counted.record_failure(ejection_time);
        }
        None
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
            Outcome::BadBody(error) => self.refuse(error).await,
            Outcome::BackendClosed | Outcome::NotFound => self.refuse(ProxyError::BackendClosed).await,
            Outcome::BadResponse(reason) => self.refuse(ProxyError::BadResponse(reason)).await,
            Outcome::TimedOut => self.refuse(ProxyError::BackendTimeout).await,
            Outcome::ClientStalled => self.refuse(ProxyError::BodyTimeout).await,
        }
    }

    /// Releases both connections after a response: to a tunnel, to the pool, or for the next request.
    async fn release_connections(self, is_writable: bool, mut connection: BackendConnection) -> Disposition {
        let Exchange { client, request, port, request_stream, response_stream, observation, .. } = self;
        // What follows on an upgraded connection does not belong to the request.
        drop(observation);
        let Some(response) = response_stream.response().copied() else { return Disposition::Reset };
        let rest = response_stream.into_rest();
        if response.is_upgrade() {
            // A few idle WebSockets would otherwise block their replica.
            connection.counted.release_permit();
            let buffered_data =
                BufferedData { to_backend: std::mem::take(&mut client.parser.buffered), to_client: rest };
            let mut server = connection.server;
            return match Box::pin(tunnel(&mut client.stream, &mut server, buffered_data, &connection.counted))
                .await
            {
                RelayEnd::Closed => Disposition::Close,
                RelayEnd::Aborted | RelayEnd::Retryable(_) => Disposition::Reset,
            };
        }
        if request.keeps_backend && response.keeps_alive && is_writable && rest.is_empty() {
            connection_pool::put(client.affinity.scope(port), connection.counted.member(), connection.server);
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
        self.observation.set_error(problem);
        let keeps_client =
            self.keeps_alive && self.request_stream.is_fully_read() && problem != ProxyError::NoBackend;
        reply_locally(self.client, &problem.reply_on(self.route), &self.request, keeps_client).await
    }
}
