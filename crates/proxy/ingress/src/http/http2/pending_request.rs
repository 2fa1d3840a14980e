//! An HTTP/2 request until the head of its response: selection of a backend, and retries.

use std::future::poll_fn;
use std::task::Poll;
use std::time::Duration;

use futures_util::FutureExt;
use http::header::CONTENT_LENGTH;
use http::request::Parts;
use http::uri::Authority;
use http::{HeaderName, HeaderValue, Response};
use load_balancer::{
    Attempts, BackendGuard, Decision, Failure, HttpVersion, PickError, PoolMember, Rejection, Replay,
    ResponseClass,
};

use super::backend_body::BackendBody;
use super::client_pool::{self, LastConnect};
use super::fields::is_grpc;
use super::interim::InterimResponses;
use super::request_body::RequestBody;
use super::sender::{AttemptHandler, SendError, Sender};
use super::stream_timer::StreamTimer;
use super::version_probe::detect_http_version;
use crate::connect::{ConnectError, connect_with_failover, shorten_keepalive};
use crate::http::affinity::{Affinity, authenticates_connection};
use crate::http::connection_pool::Retry;
use crate::http::local_reply::ProxyError;
use crate::http::lost_backend::LostBackendWatch;
use crate::port::Port;
use crate::worker_state::WorkerState;

/// The limit of attempts for a request. It is high because a burst of requests needs many connections if the backend
/// serves only a few on each.
const ATTEMPTS_MAX: u32 = 256;

/// The reason for which the client gets no response of a backend.
pub(super) enum ForwardError {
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
    affinity: &'r Affinity,
    interim: Option<InterimResponses<'r>>,
    replay: Replay,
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
        affinity: &'r Affinity,
        interim: Option<InterimResponses<'r>>,
    ) -> PendingRequest<'r> {
        let declared_bytes =
            body.as_ref().and_then(|_| parts.headers.get(CONTENT_LENGTH)?.to_str().ok()?.parse().ok());
        let replay = Replay::of(http1::is_idempotent(parts.method.as_str()), declared_bytes.unwrap_or(0));
        PendingRequest { parts, host, body, attempts, affinity, interim, replay }
    }

    /// Sends the request until a backend answers, or until it is not safe or not possible to repeat it.
    pub(super) async fn serve(
        mut self,
        port: &Port,
        state: &WorkerState,
        timer: &StreamTimer,
        client_stall: Duration,
    ) -> Result<(Response<BackendBody>, BackendGuard), ForwardError> {
        const TIMED_OUT: ForwardError = ForwardError::Local(ProxyError::BackendTimeout);
        let has_credentials = authenticates_connection(&self.parts.headers);
        if has_credentials {
            self.affinity.isolate();
        }
        self.attempts.repeats_not_found &= self.body.is_none() && !self.affinity.is_isolated();
        let mut problem = ProxyError::NoBackend;
        for _ in 0..ATTEMPTS_MAX {
            let next = self.next_backend(port, timer).await;
            let counted = next.map_err(|rejection| ForwardError::Local(problem.after(rejection)))?;
            let connection = match self.pooled(port, counted.member()) {
                Some(sender) => Some(BackendConnection { counted, sender, is_reused: true }),
                None => {
                    let member = counted.member().clone();
                    // Boxed, as the future is large and rarely needed.
                    let connecting = Box::pin(self.connect(counted, port, state));
                    let connected = timer.limit(unless_lost(connecting, &member, port)).await;
                    match connected.ok_or(TIMED_OUT)? {
                        Some(Ok(connection)) => connection,
                        Some(Err(ConnectError::Busy)) | None => None,
                        Some(Err(error)) => return Err(ForwardError::Local(problem.after_connect(error))),
                    }
                }
            };
            let Some(BackendConnection { mut counted, sender, is_reused }) = connection else {
                problem = problem.after_connect(ConnectError::Refused);
                continue;
            };
            if has_credentials {
                self.affinity.pin_to(counted.member());
            }
            self.limit_upload_pauses(&counted, client_stall);
            let sent = timer.limit(std::pin::pin!(self.send(sender, &counted, port, timer))).await;
            let (failure, forward_error) = match sent {
                Some(Ok(response)) if self.attempts.repeats_not_found && response.status() == 404 => {
                    self.attempts.repeat_on_other_version(counted.member());
                    timer.restart();
                    continue;
                }
                Some(Ok(response)) => {
                    self.attempts.record_response(
                        &mut counted,
                        response.status().as_u16(),
                        classify(&response),
                    );
                    return Ok((response, counted));
                }
                Some(Err(error)) => self.failure_of(error, is_reused)?,
                None if timer.waits_for_upload() => return Err(ForwardError::Local(ProxyError::BodyTimeout)),
                None => (Failure::TimedOut, TIMED_OUT),
            };
            let is_kept = self.body.as_deref().is_none_or(RequestBody::is_replayable);
            let replay = if is_kept { self.replay } else { Replay::Impossible };
            let ejection_time = state.connect_policy.ejection_time;
            match self.attempts.after(failure, replay, &mut counted, &port.upstream, ejection_time) {
                Decision::Fail => return Err(forward_error),
                Decision::Retry { backoff } if backoff.is_zero() => {}
                Decision::Retry { backoff } => tokio::time::sleep(backoff).await,
            }
            if let ForwardError::Local(error) = forward_error {
                problem = error;
            }
            self.body.iter_mut().for_each(|body| body.rewind());
            timer.restart();
        }
        Err(ForwardError::Local(problem))
    }

    /// Returns the failure of the backend, and what the client gets without a retry. Fails if the backend is not at fault.
    fn failure_of(&self, error: SendError, is_reused: bool) -> Result<(Failure, ForwardError), ForwardError> {
        const CLOSED: ForwardError = ForwardError::Local(ProxyError::BackendClosed);
        Ok(match error {
            SendError::Unsent => (Failure::Unsent { is_reused }, CLOSED),
            SendError::Closed => (Failure::Closed { is_reused }, CLOSED),
            SendError::Unprocessed => (Failure::Unprocessed, CLOSED),
            SendError::Refused if self.attempts.is_retry() => (Failure::Refused, CLOSED),
            SendError::Refused => (Failure::Refused, ForwardError::Local(ProxyError::BackendRefused)),
            SendError::Invalid(reason) => {
                (Failure::Invalid, ForwardError::Local(ProxyError::BadResponse(reason)))
            }
            SendError::Reset(reason @ h2::Reason::INTERNAL_ERROR) => {
                (Failure::Invalid, ForwardError::Reset(reason))
            }
            SendError::Reset(reason) => return Err(ForwardError::Reset(reason)),
            SendError::Cancelled => return Err(ForwardError::Cancelled),
        })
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
        timer: &StreamTimer,
    ) -> Result<Response<BackendBody>, SendError> {
        let mut handler = AttemptHandler {
            port,
            member: counted.member(),
            attempts: self.attempts,
            replay: self.replay,
            timer,
            interim: self.interim.as_mut(),
            lost_backend: LostBackendWatch::start(),
        };
        sender.send(self.affinity.scope(port), self.parts, self.host, &mut self.body, &mut handler).await
    }

    /// Returns the version for a backend that has not answered a version probe.
    fn presumed_version(&self) -> HttpVersion {
        if is_grpc(self.parts) { HttpVersion::Http2 } else { HttpVersion::Http1 }
    }

    /// Returns the version for a backend; `None` if it has to be probed.
    fn http_version(&self, port: &Port, member: &PoolMember) -> Option<HttpVersion> {
        member.http_version().or_else(|| {
            client_pool::has_probe_failed(self.affinity.scope(port), member).then(|| self.presumed_version())
        })
    }

    /// Returns an open connection to a backend.
    fn pooled(&self, port: &Port, member: &PoolMember) -> Option<Sender> {
        let version = member.http_version().unwrap_or_else(|| self.presumed_version());
        // The only retry must not be spent on a stale connection. HTTP/2 announces its end with GOAWAY.
        if self.attempts.is_retry() && version == HttpVersion::Http1 {
            return None;
        }
        let can_repeat = self.attempts.would_retry(self.replay, member);
        client_pool::take(
            self.affinity.scope(port),
            member,
            if can_repeat { Retry::Allowed } else { Retry::Forbidden },
            version,
        )
    }

    /// Returns a connection to the given backend, or to another if that accepts none. Returns `None` if the caller has
    /// to choose again.
    async fn connect(
        &mut self,
        counted: BackendGuard,
        port: &Port,
        state: &WorkerState,
    ) -> Result<Option<BackendConnection>, ConnectError> {
        // With HTTP/1 each request needs a connection of its own.
        if self.http_version(port, counted.member()) == Some(HttpVersion::Http1) {
            return self.open(counted, port, state).await;
        }
        let (id, had_failed) = (counted.member().id, counted.has_failed_recently());
        let mut last_connect = client_pool::lock_connect(self.affinity.scope(port), counted.member()).await;
        if let Some(sender) = self.pooled(port, counted.member()) {
            return Ok(Some(BackendConnection { counted, sender, is_reused: true }));
        }
        // An earlier request that held the lock may have found out that the backend refuses.
        if *last_connect == LastConnect::Failed && !had_failed && counted.has_failed_recently() {
            return Ok(None);
        }
        let opened = self.open(counted, port, state).await;
        let is_reached = matches!(&opened, Ok(Some(opened)) if opened.counted.member().id == id);
        *last_connect = if is_reached { LastConnect::Succeeded } else { LastConnect::Failed };
        opened
    }

    /// Opens a new connection, after a version probe if need be.
    async fn open(
        &mut self,
        mut counted: BackendGuard,
        port: &Port,
        state: &WorkerState,
    ) -> Result<Option<BackendConnection>, ConnectError> {
        let mut probed = None;
        loop {
            let connecting = connect_with_failover(port, counted, self.attempts, None, &state.connect_policy);
            let stream;
            (counted, stream) = connecting.await?;
            shorten_keepalive(&stream);
            let member = counted.member();
            let is_probed = probed == Some(member.id);
            if let Some(version) =
                self.http_version(port, member).or(is_probed.then(|| self.presumed_version()))
            {
                let Some(sender) =
                    Sender::handshake(self.affinity.scope(port), member, stream, version).await
                else {
                    counted.record_failure(state.connect_policy.ejection_time);
                    return Ok(None);
                };
                return Ok(Some(BackendConnection { counted, sender, is_reused: false }));
            }
            // The probe ends before the next connection begins: some servers serve one at a time.
            match detect_http_version(stream).await {
                Some(version) => member.set_http_version(version),
                None => client_pool::record_failed_probe(self.affinity.scope(port), member),
            }
            probed = Some(member.id);
        }
    }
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
) -> impl Future<Output = Option<T>> {
    let mut watch = LostBackendWatch::start();
    poll_fn(move |context| match future.poll_unpin(context) {
        Poll::Ready(output) => Poll::Ready(Some(output)),
        Poll::Pending => watch.poll(member, port, || true, context).map(|()| None),
    })
}
