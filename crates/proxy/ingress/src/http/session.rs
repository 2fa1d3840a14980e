//! The connection of an HTTP client, request after request.

use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use crate::coarse_timer::Timer;
use http1::ClientInfo;
use router::forwarded::Trust;
use tokio::net::TcpStream;

use super::client::{ClientConnection, ClientEvent};
use super::exchange::{Disposition, exchange};
use super::http2;
use super::idle_connections::{self, IdleConnection};
use super::local_reply::{Persistence, ProxyError, close, lingering_close, send_local_reply};
use crate::accept::ConnectionGuard;
use crate::client_stream::ClientStream;
use crate::connect::abort_on_close;
use crate::port::Port;
use crate::virtual_ip::spawn_watched;
use crate::worker_state::WorkerState;

/// A client's connection and its timer.
///
/// Thousands of them are idle at a time, so that state that only a request needs is boxed.
struct Session {
    client: ClientConnection,
    timer: Timer,
}

/// The reason for which a session ends.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum SessionEnd {
    /// The connection is closed.
    Closed,
    /// The client has been inactive for a while; the connection stays open without a task.
    Inactive,
}

/// The result of waiting for a request.
enum WaitResult {
    Next(ClientEvent),
    /// The timeout has passed, or the connection was evicted.
    TimedOut,
    /// The client has been inactive for a while.
    Inactive,
}

/// Spawns the task that serves a client until its connection ends.
pub(crate) fn serve(
    stream: ClientStream,
    caller: ClientInfo,
    received: Vec<u8>,
    guard: ConnectionGuard,
    state: Arc<WorkerState>,
) {
    // A client that sends nothing has the same time as one with a slow head.
    let port = guard.port_guard.port();
    let timer = Timer::idle(port.key.0, state.timeouts.of(port).head);
    let mut client = ClientConnection::new(stream, caller);
    client.parser.buffered = received;
    begin(Session { client, timer }, guard, state);
}

/// Spawns a task for an idle connection that has become readable.
pub(super) fn resume(connection: IdleConnection, state: &Arc<WorkerState>) {
    let IdleConnection { stream, caller, is_http1, affinity, mut timer, guard } = connection;
    timer.set_idle(state.timeouts.of(guard.port_guard.port()).head);
    // A connection that cannot be registered with the runtime is broken.
    if let Ok(stream) = TcpStream::from_std(stream) {
        let mut client = ClientConnection::new(ClientStream::Plain(stream), caller);
        client.parser.is_http1 = is_http1;
        client.affinity = affinity;
        begin(Session { client, timer }, guard, state.clone());
    }
}

fn begin(mut session: Session, guard: ConnectionGuard, state: Arc<WorkerState>) {
    spawn_watched(guard.port_guard.port().address_watch(), async move {
        match session.serve(guard.port_guard.port(), &state).await {
            SessionEnd::Inactive => session.make_idle(guard, &state),
            // Many clients reconnect as soon as they see the connection end, and need the slot to be free by then.
            SessionEnd::Closed => drop(guard),
        }
    });
}

impl Session {
    async fn serve(&mut self, port: &Arc<Port>, state: &Arc<WorkerState>) -> SessionEnd {
        loop {
            let next = match self.wait_for_event(state.timeouts.of(port).head, &state.routes.trust).await {
                WaitResult::Next(next) => Some(next),
                WaitResult::TimedOut => None,
                WaitResult::Inactive => return SessionEnd::Inactive,
            };
            if Box::pin(self.handle(next, port, state)).await.is_none() {
                return SessionEnd::Closed;
            }
            self.timer.set_idle(state.timeouts.of(port).idle);
        }
    }

    /// Moves the connection to the idle ones, which have no task.
    fn make_idle(self, guard: ConnectionGuard, state: &Arc<WorkerState>) {
        let Session { client, mut timer } = self;
        let ClientConnection { stream, parser, affinity } = client;
        timer.clear_waker();
        // A connection that cannot be deregistered from the runtime is broken.
        if let ClientStream::Plain(stream) = stream
            && let Ok(stream) = stream.into_std()
        {
            let (caller, is_http1) = (parser.caller, parser.is_http1);
            idle_connections::insert(
                IdleConnection { stream, caller, is_http1, affinity, timer, guard },
                state,
            );
        }
    }

    /// Handles a request. Returns `None` if the connection is to be closed.
    async fn handle(
        &mut self,
        next: Option<ClientEvent>,
        port: &Arc<Port>,
        state: &Arc<WorkerState>,
    ) -> Option<()> {
        let after = match next {
            Some(ClientEvent::Request(request, head)) => {
                let Session { client, timer } = self;
                exchange(client, request, head, port, state, timer).await
            }
            Some(ClientEvent::Http2) => {
                Box::pin(http2::serve(&mut self.client, port, state, &mut self.timer)).await;
                Disposition::Close
            }
            Some(ClientEvent::Closed) => Disposition::Close,
            Some(ClientEvent::Invalid(refusal)) => self.refuse(ProxyError::Refused(refusal), port).await,
            None if self.client.parser.buffered.is_empty() => Disposition::Close,
            None => self.refuse(ProxyError::RequestTimeout, port).await,
        };
        match after {
            Disposition::KeepAlive => return Some(()),
            Disposition::Close => close(&mut self.client.stream).await,
            Disposition::LingeringClose => Box::pin(lingering_close(&mut self.client.stream)).await,
            Disposition::Reset => abort_on_close(self.client.stream.socket()),
        }
        None
    }

    /// Waits for a request. A connection with an incomplete head is among the first to be evicted.
    async fn wait_for_event(&mut self, head_timeout: Duration, trust: &Trust) -> WaitResult {
        let Session { client, timer } = self;
        if let Some(next) = client.next_pipelined(trust) {
            return WaitResult::Next(next);
        }
        if !client.parser.buffered.is_empty() {
            timer.set_idle(head_timeout);
        }
        poll_fn(|context| {
            if let Poll::Ready(next) = client.poll_next(context, trust, || timer.set_idle(head_timeout)) {
                return Poll::Ready(WaitResult::Next(next));
            }
            if timer.poll(context).is_ready() {
                return Poll::Ready(WaitResult::TimedOut);
            }
            // The state of TLS is much larger than a task, so that its connections keep theirs.
            let is_silent =
                client.parser.buffered.is_empty() && client.stream.plain().is_some() && timer.is_inactive();
            if is_silent { Poll::Ready(WaitResult::Inactive) } else { Poll::Pending }
        })
        .await
    }

    /// Answers a request of which there is no complete head.
    async fn refuse(&mut self, problem: ProxyError, port: &Port) -> Disposition {
        port.http_metrics().record(problem.status(), Duration::ZERO);
        Box::pin(send_local_reply(&mut self.client.stream, &problem.into(), false, Persistence::Close)).await;
        Disposition::LingeringClose
    }
}
