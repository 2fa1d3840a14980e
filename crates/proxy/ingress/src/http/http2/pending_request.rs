//! An HTTP/2 request until the head of its response: selection of a backend, and retries.

use std::future::poll_fn;
use std::task::Poll;
use std::time::Duration;

use futures_util::FutureExt;
use http::request::Parts;
use http::uri::Authority;
use http::{HeaderName, HeaderValue, Response};
use load_balancer::{Attempts, BackendGuard, HttpVersion, PickError, PoolMember, Rejection, ResponseClass};

use super::backend_body::BackendBody;
use super::client_pool::{self, LastConnect};
use super::fields::is_grpc;
use super::request_body::RequestBody;
use super::sender::{SendError, Sender};
use super::stream_timer::StreamTimer;
use super::version_probe::detect_http_version;
use crate::connect::{ConnectError, connect_with_failover, shorten_keepalive};
use crate::http::connection_pool::Retry;
use crate::http::local_reply::ProxyError;
use crate::http::lost_backend::LostBackendWatch;
use crate::port::Port;
use crate::worker_state::WorkerState;

/// The limit of attempts for a request. It is high because a burst of requests needs many connections if the backend
/// serves only a few on each.
const ATTEMPTS_MAX: u32 = 256;
/// The number of refusals after which a backend that refuses is not asked again, and the backoff that each adds.
const REFUSALS_MAX: u32 = 5;
const REFUSAL_BACKOFF: Duration = Duration::from_millis(10);

/// The reason for which the client gets no response of a backend.
pub(super) enum Failure {
    Local(ProxyError),
    /// The backend has reset the stream.
    Reset(h2::Reason),
    /// The client has reset the stream.
    Cancelled,
}

/// A request that has not been answered yet.
pub(super) struct PendingRequest<'r> {
    parts: &'r Parts,
    host: &'r Authority,
    body: Option<Box<RequestBody>>,
    attempts: &'r mut Attempts,
}

/// A connection to the backend that serves a request.
struct BackendConnection {
    counted: BackendGuard,
    sender: Sender,
    /// It was opened for another request.
    is_reused: bool,
}

impl<'r> PendingRequest<'r> {
    pub(super) fn new(
        parts: &'r Parts,
        host: &'r Authority,
        body: Option<Box<RequestBody>>,
        attempts: &'r mut Attempts,
    ) -> PendingRequest<'r> {
        PendingRequest { parts, host, body, attempts }
    }

    /// Sends the request until a backend answers, or until it is not safe or not possible to repeat it.
    pub(super) async fn serve(
        mut self,
        port: &Port,
        state: &WorkerState,
        timer: &StreamTimer,
        client_stall: Duration,
    ) -> Result<(Response<BackendBody>, BackendGuard), Failure> {
        const TIMED_OUT: Failure = Failure::Local(ProxyError::BackendTimeout);
        let (has_body, ejection_time) = (self.body.is_some(), state.connect_policy.ejection_time);
        let (mut problem, mut refusals) = (ProxyError::NoBackend, 0);
        for _ in 0..ATTEMPTS_MAX {
            let next = self.next_backend(port, timer).await;
            let counted = next.map_err(|rejection| Failure::Local(problem.after(rejection)))?;
            let connection = match self.pooled(port, counted.member()) {
                Some(sender) => Some(BackendConnection { counted, sender, is_reused: true }),
                None => {
                    let member = counted.member().clone();
                    // Boxed, as the future is large and rarely needed.
                    let connecting = Box::pin(self.connect(counted, port, state));
                    let connecting = unless_lost(connecting, &member, port, || true);
                    timer.limit(connecting).await.ok_or(TIMED_OUT)?.flatten()
                }
            };
            let Some(BackendConnection { mut counted, sender, is_reused }) = connection else {
                problem = problem.after_connect(ConnectError::Refused);
                continue;
            };
            self.limit_upload_pauses(&counted, client_stall);
            let sent = timer.limit(std::pin::pin!(self.send(sender, &counted, port))).await;
            let error = match sent {
                Some(Ok(response)) => {
                    counted.record_success();
                    counted.record_response(classify(&response));
                    return Ok((response, counted));
                }
                Some(Err(error)) => error,
                None => return Err(record_timeout(counted, timer, ejection_time)),
            };
            problem = if error == SendError::Refused && !self.attempts.is_retry() {
                ProxyError::BackendRefused
            } else {
                ProxyError::BackendClosed
            };
            let can_repeat = self.body.as_deref_mut().map_or(!has_body, RequestBody::rewind);
            match error {
                SendError::Reset(reason) => return Err(record_reset(counted, reason)),
                SendError::Invalid(reason) => return Err(record_invalid(counted, reason)),
                SendError::Cancelled => return Err(Failure::Cancelled),
                SendError::Closed if !(can_repeat && self.retry_delivered(counted.member())) => {
                    counted.record_failure(ejection_time);
                    break;
                }
                _ if !can_repeat => break,
                SendError::Unprocessed => self.attempts.tried.forget(counted.member().id),
                SendError::Closed if is_reused => {
                    self.attempts.record_stale_connection(counted.member(), &port.upstream);
                }
                SendError::Refused if refusals < REFUSALS_MAX => {
                    self.attempts.tried.forget(counted.member().id);
                    tokio::time::sleep(REFUSAL_BACKOFF * refusals).await;
                    refusals += 1;
                }
                SendError::Closed | SendError::Refused => counted.record_failure(ejection_time),
            }
        }
        Err(Failure::Local(problem))
    }

    fn retry_delivered(&mut self, member: &PoolMember) -> bool {
        self.parts.method.is_idempotent() && self.attempts.retry_delivered(member)
    }

    /// Keeps a stalled upload from holding a permit. Streams of gRPC pause between their messages.
    fn limit_upload_pauses(&mut self, counted: &BackendGuard, limit: Duration) {
        if let Some(body) = &mut self.body {
            let is_limited = counted.has_permit() && !is_grpc(self.parts);
            body.limit_pauses(is_limited.then_some(limit));
        }
    }

    /// Returns a backend that was not tried. If the client resets its stream, the future is dropped, which leaves the
    /// queue.
    async fn next_backend(&mut self, port: &Port, timer: &StreamTimer) -> Result<BackendGuard, Rejection> {
        match self.attempts.next_backend(&port.upstream) {
            Ok(counted) => Ok(counted),
            Err(PickError::NoBackend) => Err(Rejection::NoBackend),
            // Boxed, as the future is large and rarely needed. The time in the queue does not count as idle.
            Err(PickError::Busy) => {
                Box::pin(self.attempts.wait(&port.upstream)).await.inspect(|_| timer.restart())
            }
        }
    }

    async fn send(
        &mut self,
        sender: Sender,
        counted: &BackendGuard,
        port: &Port,
    ) -> Result<Response<BackendBody>, SendError> {
        let can_repeat = self.parts.method.is_idempotent() && self.body.is_none();
        let sending = std::pin::pin!(sender.send(
            port.namespace(),
            counted.member(),
            self.parts,
            self.host,
            &mut self.body
        ));
        let can_retry = || can_repeat && self.attempts.can_retry_delivered(counted.member());
        unless_lost(sending, counted.member(), port, can_retry).await.unwrap_or(Err(SendError::Closed))
    }

    /// Returns the version for a backend that has not answered a version probe.
    fn presumed_version(&self) -> HttpVersion {
        if is_grpc(self.parts) { HttpVersion::Http2 } else { HttpVersion::Http1 }
    }

    /// Returns the version for a backend; `None` if it has to be probed.
    fn http_version(&self, port: &Port, member: &PoolMember) -> Option<HttpVersion> {
        member.http_version().or_else(|| {
            client_pool::has_probe_failed(port.namespace(), member).then(|| self.presumed_version())
        })
    }

    /// Returns an open connection to a backend.
    fn pooled(&self, port: &Port, member: &PoolMember) -> Option<Sender> {
        let version = member.http_version().unwrap_or_else(|| self.presumed_version());
        // The only retry must not be spent on a stale connection. HTTP/2 announces its end with GOAWAY.
        if self.attempts.is_retry() && version == HttpVersion::Http1 {
            return None;
        }
        let can_repeat = self.parts.method.is_idempotent()
            && self.body.is_none()
            && self.attempts.can_retry_delivered(member);
        client_pool::take(
            port.namespace(),
            member,
            if can_repeat { Retry::Allowed } else { Retry::Forbidden },
            version,
        )
    }

    /// Returns a connection to the given backend, or to another if that accepts none.
    async fn connect(
        &mut self,
        counted: BackendGuard,
        port: &Port,
        state: &WorkerState,
    ) -> Option<BackendConnection> {
        // With HTTP/1 each request needs a connection of its own.
        if self.http_version(port, counted.member()) == Some(HttpVersion::Http1) {
            return self.open(counted, port, state).await;
        }
        let (id, had_failed) = (counted.member().id, counted.has_failed_recently());
        let mut last_connect = client_pool::lock_connect(port.namespace(), counted.member()).await;
        if let Some(sender) = self.pooled(port, counted.member()) {
            return Some(BackendConnection { counted, sender, is_reused: true });
        }
        // An earlier request that held the lock may have found out that the backend refuses.
        if *last_connect == LastConnect::Failed && !had_failed && counted.has_failed_recently() {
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
            let connecting = connect_with_failover(port, counted, self.attempts, None, &state.connect_policy);
            let stream;
            (counted, stream) = connecting.await.ok()?;
            shorten_keepalive(&stream);
            let member = counted.member();
            let is_probed = probed == Some(member.id);
            if let Some(version) =
                self.http_version(port, member).or(is_probed.then(|| self.presumed_version()))
            {
                let Some(sender) = Sender::handshake(port.namespace(), member, stream, version).await else {
                    counted.record_failure(state.connect_policy.ejection_time);
                    return None;
                };
                return Some(BackendConnection { counted, sender, is_reused: false });
            }
            // The probe ends before the next connection begins: some servers serve one at a time.
            match detect_http_version(stream).await {
                Some(version) => member.set_http_version(version),
                None => client_pool::record_failed_probe(port.namespace(), member),
            }
            probed = Some(member.id);
        }
    }
}

/// Counts a timeout against the backend, unless that waits for the client.
fn record_timeout(mut counted: BackendGuard, timer: &StreamTimer, ejection_time: Duration) -> Failure {
    if timer.waits_for_upload() {
        return Failure::Local(ProxyError::BodyTimeout);
    }
    counted.record_failure(ejection_time);
    counted.record_response(ResponseClass::Error);
    Failure::Local(ProxyError::BackendTimeout)
}

/// Counts the reset of a stream like a 5xx response, if the backend reports an error of its own.
fn record_reset(mut counted: BackendGuard, reason: h2::Reason) -> Failure {
    if reason == h2::Reason::INTERNAL_ERROR {
        counted.record_response(ResponseClass::Error);
    }
    Failure::Reset(reason)
}

fn record_invalid(mut counted: BackendGuard, reason: &'static str) -> Failure {
    counted.record_response(ResponseClass::Error);
    Failure::Local(ProxyError::BadResponse(reason))
}

fn classify(response: &Response<BackendBody>) -> ResponseClass {
    static GRPC_STATUS: HeaderName = HeaderName::from_static("grpc-status");
    ResponseClass::of(
        response.status().as_u16(),
        response.headers().get(&GRPC_STATUS).map(HeaderValue::as_bytes),
    )
}

/// Runs a future. Returns `None` if the node of its backend goes down first.
fn unless_lost<T>(
    mut future: impl Future<Output = T> + Unpin,
    member: &PoolMember,
    port: &Port,
    can_retry: impl Fn() -> bool,
) -> impl Future<Output = Option<T>> {
    let mut watch = LostBackendWatch::start();
    poll_fn(move |context| match future.poll_unpin(context) {
        Poll::Ready(output) => Poll::Ready(Some(output)),
        Poll::Pending => watch.poll(member, port, &can_retry, context).map(|()| None),
    })
}
