//! One HTTP/2 request and its response.

use std::pin::pin;
use std::sync::Arc;

use crate::telemetry::AccessLogEntry;
use bytes::Bytes;
use h2::{Reason, RecvStream};
use http::header::CONTENT_LENGTH;
use http::request::Parts;
use http::uri::Authority;
use http::{Method, Request, Response, StatusCode};
use http_body_util::{BodyExt, Full};
use http1::{ClientInfo, ProxyRole, RequestError};
use load_balancer::Attempts;
use router::{AdmittedRequest, Fields, Http2Head, Reply};

use super::fields::{ForwardedCache, host};
use super::interim::InterimResponses;
use super::pending_request::{ForwardError, PendingRequest};
use super::request_body::{BodyLimit, RequestBody, discard};
use super::responder::Responder;
use super::response_body::{Encoding, ResponseBody};
use super::stream_timer::StreamTimer;
use crate::http::affinity::Affinity;
use crate::http::local_reply::ProxyError;
use crate::http::observation::Observation;
use crate::http::routing::{self, RefusedRequest};
use crate::port::Port;
use crate::worker_state::WorkerState;

/// What the requests of a connection have in common.
pub(super) struct ConnectionContext<'c> {
    pub(super) caller: ClientInfo,
    pub(super) port: &'c Port,
    pub(super) state: &'c Arc<WorkerState>,
    pub(super) affinity: Affinity,
}

/// A request of a client.
struct Stream<'c> {
    connection: &'c ConnectionContext<'c>,
    parts: Parts,
    body: Option<RecvStream>,
    responder: Responder,
}

/// Returns the future that serves one request.
pub(super) fn forward<'c>(
    request: Request<RecvStream>,
    responder: Responder,
    connection: &'c ConnectionContext<'c>,
    forwarded: &mut ForwardedCache,
) -> impl Future<Output = ()> + use<'c> {
    let (mut parts, body) = request.into_parts();
    let role = connection.state.routes.trust.role_for(connection.caller);
    let mut host = check(&parts);
    if let Ok(host) = &host {
        forwarded.add(&mut parts.headers, ClientInfo { role, ..connection.caller }, host);
    }
    let mut stream =
        Stream { connection, parts, body: Some(body).filter(|body| !body.is_end_stream()), responder };
    async move {
        let _busy = connection.state.begin();
        let reply = match &mut host {
            Ok(host) => stream.route(host, role).await,
            Err(error) => Some(
                stream.refuse(RefusedRequest { reply: ProxyError::Refused(*error).into(), target: None }),
            ),
        };
        if let Some(reply) = reply {
            stream.send_local_reply(reply).await;
        }
    }
}

/// Checks the head of a request, and returns its host.
fn check(parts: &Parts) -> Result<Authority, RequestError> {
    if parts.method == Method::CONNECT {
        return Err(RequestError::NotImplemented("CONNECT is not supported"));
    }
    host(parts).ok_or(RequestError::Malformed("missing or invalid host"))
}

impl Stream<'_> {
    /// Applies the route, if the port has routes, and forwards the request. Returns the local reply if it needs one.
    async fn route(&mut self, host: &mut Authority, role: ProxyRole) -> Option<Reply> {
        let ConnectionContext { caller, port, state, affinity } = self.connection;
        let head = &mut Http2Head { parts: &mut self.parts, host };
        if !caller.role.is_edge() {
            let mut attempts = routing::without_route(head, *caller, affinity, port);
            return self.exchange(host, None, &mut attempts, None).await;
        }
        let mut routed = {
            let routed = self
                .responder
                .unless_reset(pin!(routing::route(head, *caller, role, affinity, state)))
                .await?;
            match routed {
                Ok(routed) => routed,
                Err(refused) => return Some(self.refuse(refused)),
            }
        };
        self.exchange(host, Some(&routed.admitted), &mut routed.attempts, routed.entry.take()).await
    }

    /// Sends the request to a backend, and its response to the client. Returns the local reply if it needs one.
    async fn exchange(
        &mut self,
        host: &Authority,
        route: Option<&AdmittedRequest<Port>>,
        attempts: &mut Attempts,
        entry: Option<Box<AccessLogEntry>>,
    ) -> Option<Reply> {
        let ConnectionContext { caller, port, state, affinity } = self.connection;
        let port = route.map_or(*port, |route| &route.target.upstream);
        let span = state.tracer.begin_http2(&mut self.parts, caller.role.scheme(), host);
        let mut observation = Observation::begin(port, &state.tracer, span, entry);
        let timeouts = state.timeouts.of(port).of_route(route);
        let (timer, client_stall) = (StreamTimer::start(timeouts), timeouts.client_stall);
        let limit = route.and_then(AdmittedRequest::body_limit_bytes).map(BodyLimit::new);
        let body =
            self.body.take().map(|body| Box::new(RequestBody::new(body, timer.clone(), limit.clone())));
        let interim = Some(InterimResponses::new(&self.responder));
        let request = PendingRequest::new(&self.parts, host, body, attempts, affinity, interim);
        let served =
            self.responder.unless_reset(pin!(request.serve(port, state, &timer, client_stall))).await?;
        let problem = match served {
            Ok((response, backend)) => {
                let (mut parts, body) = response.into_parts();
                let (status, task) = (parts.status.as_u16(), attempts.sticky_task(&backend));
                timer.begin_response();
                observation.set_status(status);
                observation.set_task(&backend.backend().task);
                let gzip = route.and_then(|route| {
                    crate::http::route_outcome::record_redirect_loop(route, status, &parts.headers);
                    route.filter_response(status, &mut parts.headers, task)
                });
                let encoding = gzip.map_or(Encoding::Identity, Encoding::Gzip);
                let stall_limit = backend.has_permit().then_some(client_stall);
                let ejection_time = state.connect_policy.ejection_time;
                let mut body = ResponseBody { body, encoding, timer, backend, ejection_time };
                // A response may last for hours.
                self.parts.headers = http::HeaderMap::new();
                self.responder.send(parts, &mut body, stall_limit).await;
                return None;
            }
            Err(_) if limit.is_some_and(|limit| limit.is_exceeded()) => ProxyError::BodyTooLarge,
            Err(ForwardError::Reset(reason)) => {
                observation.set_error(ProxyError::BackendClosed);
                self.responder.reset(reason);
                return None;
            }
            Err(ForwardError::Cancelled) => {
                self.responder.reset(Reason::CANCEL);
                return None;
            }
            Err(ForwardError::Local(problem)) => {
                port.count_refused();
                problem
            }
        };
        observation.set_error(problem);
        Some(problem.reply_on(route))
    }

    fn refuse(&mut self, refused: RefusedRequest) -> Reply {
        refused.record(self.connection.port);
        self.body.take().into_iter().for_each(discard);
        refused.reply
    }

    async fn send_local_reply(&mut self, Reply { status, fields, body }: Reply) {
        let body = if self.parts.method == Method::HEAD { Vec::new() } else { body };
        let (mut parts, ()) = Response::new(()).into_parts();
        parts.status = StatusCode::from_u16(status).unwrap_or(StatusCode::BAD_GATEWAY);
        parts.headers.append_all(&fields);
        if !body.is_empty() {
            parts.headers.insert(CONTENT_LENGTH, body.len().into());
        }
        let mut body = Full::<Bytes>::from(body).map_err(|never| match never {});
        self.responder.send(parts, &mut body, None).await;
    }
}
