//! One HTTP/2 request and its response: selection of a backend, retries, and forwarding.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use http::header::{CONTENT_TYPE, HeaderValue};
use http::request::Parts;
use http::uri::Authority;
use http::{Method, Request, Response, StatusCode, Version};
use http_body_util::{Either, Full};
use http1::{ClientInfo, RequestError};
use hyper::body::{Body, Incoming};

use super::active_requests::ActiveRequestGuard;
use super::client_pool::{self, LastConnect};
use super::fields::{add_forwarded, convert, host, is_grpc, remove_hop_by_hop};
use super::request_body::RequestBody;
use super::response_body::{BackendBody, ResponseBody};
use super::sender::{SendError, Sender};
use super::stream_timer::StreamTimer;
use super::version_probe::detect_http_version;
use crate::backend::{BackendGuard, HttpVersion, PoolMember};
use crate::connect::{connect_with_failover, shorten_keepalive};
use crate::http::connection_pool::Retry;
use crate::http::local_reply::ProxyError;
use crate::http::observation::Observation;
use crate::p2c::TriedBackends;
use crate::port::Port;
use crate::worker_state::WorkerState;

/// The limit of attempts for a request. It is high because a burst of requests needs many connections if the backend
/// serves only a few on each.
const ATTEMPTS_MAX: u32 = 256;
/// The number of refusals after which a backend that refuses is not asked again, and the backoff that each adds.
const REFUSALS_MAX: u32 = 5;
const REFUSAL_BACKOFF: Duration = Duration::from_millis(10);

/// The body of a response: a backend's, or that of a local reply.
type ProxyResponse = Either<ResponseBody, Full<Bytes>>;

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
    let span = state.tracer.begin_http2(&mut parts);
    let mut observation = Observation::begin(port.clone(), &state.tracer, span);
    let timer = StreamTimer::start(state.timeouts.of(&port).stall);
    let body = (!body.is_end_stream()).then(|| RequestBody::new(body, timer.clone()));
    let answered = match PendingRequest::new(parts, body, &caller) {
        Ok(request) => request.serve(&port, &state, &timer).await,
        Err(problem) => Err(Failure::Local(problem)),
    };
    match answered {
        Ok((response, guard)) => {
            let (mut parts, body) = response.into_parts();
            timer.restart();
            observation.set_status(parts.status.as_u16());
            observation.set_task(&guard.backend().task);
            remove_hop_by_hop(&mut parts.headers);
            parts.version = Version::HTTP_2;
            let body = ResponseBody { body, timer, _held: (guard, busy, counted, observation) };
            Ok(Response::from_parts(parts, Either::Left(body)))
        }
        Err(Failure::Reset(reason)) => {
            observation.set_status(ProxyError::BackendClosed.status());
            Err(reason.into())
        }
        Err(Failure::Cancelled) => Err(h2::Reason::CANCEL.into()),
        Err(Failure::Local(problem)) => {
            if !matches!(problem, ProxyError::Refused(_)) {
                port.count_refused();
            }
            observation.set_status(problem.status());
            Ok(local_reply(problem))
        }
    }
}

/// The reason for which the client gets no response of a backend.
enum Failure {
    Local(ProxyError),
    /// The backend has reset the stream.
    Reset(h2::Reason),
    /// The client has reset the stream.
    Cancelled,
}

/// A request that has not been answered yet.
struct PendingRequest {
    parts: Parts,
    host: Authority,
    body: Option<RequestBody>,
    tried: TriedBackends,
}

/// A connection to the backend that serves a request.
struct BackendConnection {
    counted: BackendGuard,
    sender: Sender,
    /// It was opened for another request.
    is_reused: bool,
}

impl PendingRequest {
    fn new(
        mut parts: Parts,
        body: Option<RequestBody>,
        caller: &ClientInfo,
    ) -> Result<PendingRequest, ProxyError> {
        if parts.method == Method::CONNECT {
            let error = RequestError::NotImplemented("CONNECT is not supported");
            return Err(ProxyError::Refused(error));
        }
        let host =
            host(&parts).ok_or(ProxyError::Refused(RequestError::Malformed("missing or invalid host")))?;
        add_forwarded(&mut parts, caller, &host);
        Ok(PendingRequest { parts, host, body, tried: TriedBackends::default() })
    }

    /// Sends the request until a backend answers, or until it is not safe or not possible to repeat it.
    async fn serve(
        mut self,
        port: &Port,
        state: &WorkerState,
        timer: &StreamTimer,
    ) -> Result<(Response<BackendBody>, BackendGuard), Failure> {
        const TIMED_OUT: Failure = Failure::Local(ProxyError::BackendTimeout);
        let (has_body, ejection_time) = (self.body.is_some(), state.connect_policy.ejection_time);
        let (mut problem, mut refusals, mut is_pool_stale) = (ProxyError::NoBackend, 0, false);
        for _ in 0..ATTEMPTS_MAX {
            let Some(counted) = port.pick(&mut self.tried) else { break };
            let connection = match self.pooled(counted.member()) {
                Some(sender) => Some(BackendConnection { counted, sender, is_reused: true }),
                // Boxed, as the future is large and rarely needed.
                None => timer.limit(Box::pin(self.connect(counted, port, state))).await.ok_or(TIMED_OUT)?,
            };
            let Some(BackendConnection { counted, sender, is_reused }) = connection else {
                problem = ProxyError::Unreachable;
                continue;
            };
            let mut parts = self.parts.clone();
            convert(&mut parts, &self.host, sender.http_version());
            let error = match timer.limit(sender.send(counted.member(), parts, &mut self.body)).await {
                Some(Ok(response)) => {
                    counted.record_success();
                    return Ok((response, counted));
                }
                Some(Err(error)) => error,
                None => {
                    counted.record_failure(ejection_time);
                    return Err(TIMED_OUT);
                }
            };
            problem = if error == SendError::Refused {
                ProxyError::BackendRefused
            } else {
                ProxyError::BackendClosed
            };
            let can_repeat = self.body.as_mut().map_or(!has_body, RequestBody::rewind);
            match error {
                SendError::Reset(reason) => return Err(Failure::Reset(reason)),
                SendError::Cancelled => return Err(Failure::Cancelled),
                _ if !can_repeat => break,
                SendError::Closed if !self.parts.method.is_idempotent() => break,
                SendError::Unprocessed => self.tried.forget(counted.member().id),
                // The backend may have closed an idle connection, which says nothing about another one.
                SendError::Closed if is_reused && !is_pool_stale => {
                    is_pool_stale = true;
                    self.tried.forget(counted.member().id);
                }
                SendError::Refused if refusals < REFUSALS_MAX => {
                    self.tried.forget(counted.member().id);
                    tokio::time::sleep(REFUSAL_BACKOFF * refusals).await;
                    refusals += 1;
                }
                SendError::Closed | SendError::Refused => counted.record_failure(ejection_time),
            }
        }
        Err(Failure::Local(problem))
    }

    /// Returns the version for a backend that has not answered a version probe.
    fn presumed_version(&self) -> HttpVersion {
        if is_grpc(&self.parts) { HttpVersion::Http2 } else { HttpVersion::Http1 }
    }

    /// Returns the version for a backend; `None` if it has to be probed.
    fn http_version(&self, member: &PoolMember) -> Option<HttpVersion> {
        member
            .http_version()
            .or_else(|| client_pool::has_probe_failed(member).then(|| self.presumed_version()))
    }

    /// Returns an open connection to a backend.
    fn pooled(&self, member: &PoolMember) -> Option<Sender> {
        let can_repeat = self.parts.method.is_idempotent() && self.body.is_none();
        let retry = if can_repeat { Retry::Allowed } else { Retry::Forbidden };
        client_pool::take(member, retry, member.http_version().unwrap_or_else(|| self.presumed_version()))
    }

    /// Returns a connection to the given backend, or to another if that accepts none.
    async fn connect(
        &mut self,
        counted: BackendGuard,
        port: &Port,
        state: &WorkerState,
    ) -> Option<BackendConnection> {
        // With HTTP/1 each request needs a connection of its own.
        if self.http_version(counted.member()) == Some(HttpVersion::Http1) {
            return self.open(counted, port, state).await;
        }
        let (id, was_ejected) = (counted.member().id, counted.is_ejected());
        let mut last_connect = client_pool::lock_connect(counted.member()).await;
        if let Some(sender) = self.pooled(counted.member()) {
            return Some(BackendConnection { counted, sender, is_reused: true });
        }
        // An earlier request that held the lock may have found out that the backend refuses.
        if *last_connect == LastConnect::Failed && !was_ejected && counted.is_ejected() {
            return None;
        }
        let opened = self.open(counted, port, state).await;
        let is_reached = opened.as_ref().is_some_and(|opened| opened.counted.member().id == id);
        *last_connect = if is_reached { LastConnect::Succeeded } else { LastConnect::Failed };
        opened
    }

    /// Opens a new connection, after a version probe if need be.
    async fn open(
        &mut self,
        mut counted: BackendGuard,
        port: &Port,
        state: &WorkerState,
    ) -> Option<BackendConnection> {
        let mut probed = None;
        loop {
            let connecting =
                connect_with_failover(port, Some(counted), &mut self.tried, &state.connect_policy);
            let stream;
            (counted, stream) = connecting.await.ok()?;
            shorten_keepalive(&stream);
            let member = counted.member();
            let is_probed = probed == Some(member.id);
            if let Some(version) = self.http_version(member).or(is_probed.then(|| self.presumed_version())) {
                let sender = Sender::handshake(member, stream, version).await?;
                return Some(BackendConnection { counted, sender, is_reused: false });
            }
            // The probe ends before the next connection begins: some servers serve one at a time.
            match detect_http_version(stream).await {
                Some(version) => member.set_http_version(version),
                None => client_pool::record_failed_probe(member),
            }
            probed = Some(member.id);
        }
    }
}

fn local_reply(problem: ProxyError) -> Response<ProxyResponse> {
    let mut response = Response::new(Either::Right(Full::from(problem.text())));
    *response.status_mut() = StatusCode::from_u16(problem.status()).unwrap_or(StatusCode::BAD_GATEWAY);
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("text/plain; charset=utf-8"));
    response
}
