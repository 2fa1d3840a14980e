//! One HTTP/2 request and its response.

use std::sync::Arc;

use bytes::Bytes;
use http::request::Parts;
use http::uri::Authority;
use http::{Method, Request, Response, StatusCode, Version};
use http_body_util::{Either, Full};
use http1::{ClientInfo, RequestError};
use hyper::body::{Body, Incoming};
use load_balancer::{Attempts, Unit};
use router::{AdmittedRequest, Fields, Http2Head, Reply};

use super::active_requests::ActiveRequestGuard;
use super::fields::{add_forwarded, host, remove_hop_by_hop};
use super::pending_request::{Failure, PendingRequest};
use super::request_body::{BodyLimit, RequestBody, discard};
use super::response_body::{Encoding, ResponseBody};
use super::stream_timer::StreamTimer;
use super::watched_body::WatchedBody;
use crate::http::local_reply::ProxyError;
use crate::http::observation::Observation;
use crate::http::routing::{self, RefusedRequest, RoutedRequest};
use crate::port::Port;
use crate::worker_state::WorkerState;

/// The body of a response: a backend's, the same with a time limit for the client, or that of a local reply.
type ProxyResponse = Either<ResponseBody, Either<WatchedBody, Full<Bytes>>>;

/// Serves one request. An error resets the client's stream with its code.
pub(super) async fn forward(
    request: Request<Incoming>,
    caller: ClientInfo,
    port: Arc<Port>,
    state: Arc<WorkerState>,
    counted: ActiveRequestGuard,
) -> Result<Response<ProxyResponse>, h2::Error> {
    let busy = state.begin();
    let (mut parts, body) = request.into_parts();
    let is_head = parts.method == Method::HEAD;
    let (host, routed) = match prepare(&mut parts, caller, &state).await {
        Ok(prepared) => prepared,
        Err(refused) => {
            refused.record(&port);
            discard(body);
            return Ok(local_reply(refused.reply, is_head));
        }
    };
    let (route, attempts, entry) = routed.map_or((None, Attempts::new(Unit::Request), None), |routed| {
        (Some(routed.admitted), routed.attempts, routed.entry)
    });
    let port = route.as_ref().map_or(port, |route| route.target.upstream.clone());
    let span = state.tracer.begin_http2(&mut parts, caller.role.scheme(), &host);
    let mut observation = Observation::begin(port.clone(), &state.tracer, span, entry);
    let timeouts = state.timeouts.of(&port).of_route(route.as_ref());
    let timer = StreamTimer::start(timeouts);
    let limit = route.as_ref().and_then(AdmittedRequest::body_limit_bytes).map(BodyLimit::new);
    let body = (!body.is_end_stream()).then(|| RequestBody::new(body, timer.clone(), limit.clone()));
    let problem = match PendingRequest::new(parts, host, body, attempts)
        .serve(&port, &state, &timer, timeouts.client_stall)
        .await
    {
        Ok((response, guard)) => {
            let (mut parts, body) = response.into_parts();
            let (status, task) = (parts.status.as_u16(), &guard.backend().task);
            timer.begin_response();
            observation.set_status(status);
            observation.set_task(task);
            remove_hop_by_hop(&mut parts.headers);
            parts.version = Version::HTTP_2;
            let gzip = route.and_then(|route| route.filter_response(status, &mut parts.headers, task));
            let encoding = gzip.map_or(Encoding::Identity, Encoding::Gzip);
            let (ejection_time, _held) = (state.connect_policy.ejection_time, (busy, counted, observation));
            let body = ResponseBody { body, encoding, timer, backend: guard, ejection_time, _held };
            let body = match body.backend.has_permit() {
                true => Either::Right(Either::Left(WatchedBody::new(body, timeouts.client_stall))),
                false => Either::Left(body),
            };
            return Ok(Response::from_parts(parts, body));
        }
        Err(_) if limit.is_some_and(|limit| limit.is_exceeded()) => ProxyError::BodyTooLarge,
        Err(Failure::Reset(reason)) => {
            observation.set_status(ProxyError::BackendClosed.status());
            return Err(reason.into());
        }
        Err(Failure::Cancelled) => return Err(h2::Reason::CANCEL.into()),
        Err(Failure::Local(problem)) => {
            port.count_refused();
            problem
        }
    };
    observation.set_status(problem.status());
    Ok(local_reply(problem.reply_on(route.as_ref()), is_head))
}

/// Checks the head of a request, and rewrites it for a backend. Returns its host, and its route on a port with routes.
async fn prepare(
    parts: &mut Parts,
    caller: ClientInfo,
    state: &WorkerState,
) -> Result<(Authority, Option<RoutedRequest>), RefusedRequest> {
    let refuse = |error| RefusedRequest { reply: ProxyError::Refused(error).into(), target: None };
    if parts.method == Method::CONNECT {
        return Err(refuse(RequestError::NotImplemented("CONNECT is not supported")));
    }
    let mut host = host(parts).ok_or_else(|| refuse(RequestError::Malformed("missing or invalid host")))?;
    let role = state.routes.trust.role_for(caller);
    add_forwarded(parts, &ClientInfo { role, ..caller }, &host);
    if !caller.role.is_edge() {
        return Ok((host, None));
    }
    let routed = routing::route(&mut Http2Head { parts, host: &mut host }, caller, role, state).await?;
    Ok((host, Some(routed)))
}

fn local_reply(Reply { status, fields, body }: Reply, is_head: bool) -> Response<ProxyResponse> {
    let body = Full::from(if is_head { Vec::new() } else { body });
    let mut response = Response::new(Either::Right(Either::Right(body)));
    *response.status_mut() = StatusCode::from_u16(status).unwrap_or(StatusCode::BAD_GATEWAY);
    response.headers_mut().append_all(&fields);
    response
}
