//! The health checks of load balancers outside of the cluster.

use std::future::poll_fn;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use route::NodeHealth;
use router::Reply;
use tokio::net::TcpStream;

use super::local_reply::{Persistence, lingering_close, send_local_reply};
use crate::accept::ConnectionGuard;
use crate::client_stream::ClientStream;
use crate::coarse_timer::Timer;
use crate::worker_state::WorkerState;

/// The [`NodeHealth`] of the last table.
#[derive(Default)]
pub(crate) struct Health {
    is_drained: AtomicBool,
    ends_keep_alive: AtomicBool,
    /// The time from which the table counts as outdated.
    expiry: Mutex<Option<Instant>>,
}

impl Health {
    pub(crate) fn replace(&self, NodeHealth { port: _, is_drained, ends_keep_alive }: NodeHealth) {
        self.is_drained.store(is_drained, Ordering::Relaxed);
        self.ends_keep_alive.store(ends_keep_alive, Ordering::Relaxed);
    }

    pub(crate) fn expiry(&self) -> MutexGuard<'_, Option<Instant>> {
        self.expiry.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn ends_keep_alive(&self) -> bool {
        self.ends_keep_alive.load(Ordering::Relaxed)
    }

    /// Returns the reply to a check. It has no body, so that it suits every method.
    pub(super) fn reply(&self) -> Reply {
        let has_expired = self.expiry().is_some_and(|expiry| expiry <= Instant::now());
        let status = if has_expired || self.is_drained.load(Ordering::Relaxed) { 503 } else { 200 };
        Reply::new(status, "").with_field("Cache-Control", "no-store")
    }
}

/// Answers a client of the health port once it has sent anything, which may also be a PROXY protocol header.
pub(crate) async fn serve_health_port(stream: TcpStream, guard: ConnectionGuard, state: Arc<WorkerState>) {
    let port = guard.port_guard.port();
    let mut timer = Timer::idle(port.key.0, state.timeouts.of(port).head);
    let mut first_byte = [0];
    let has_request = tokio::select! {
        read = stream.peek(&mut first_byte) => matches!(read, Ok(1)),
        () = poll_fn(|context| timer.poll(context)) => false,
    };
    if has_request {
        let mut stream = ClientStream::Plain(stream);
        send_local_reply(&mut stream, &state.routes.health.reply(), false, Persistence::Close).await;
        Box::pin(lingering_close(&mut stream)).await;
    }
}
