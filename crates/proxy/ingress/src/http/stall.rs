//! Watches an HTTP/1 request for progress.

use std::task::{Context, Poll};
use std::time::Duration;

use load_balancer::BackendGuard;

use super::Timeouts;
use super::request_stream::RequestStream;
use super::response_stream::ResponseStream;
use crate::timer::Timer;

/// What a request waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Awaited {
    Backend,
    /// The client has to send more of the body.
    Upload,
    /// The client has to read this many bytes.
    Download(usize),
}

impl Awaited {
    pub(super) fn of(request: &RequestStream, response: &ResponseStream) -> Awaited {
        match response.backlog() {
            Some(bytes) => Awaited::Download(bytes),
            None if request.waits_for_client() => Awaited::Upload,
            None => Awaited::Backend,
        }
    }
}

pub(super) struct StallWatch<'t> {
    timer: &'t mut Timer,
    backend_timeout: Duration,
    client_timeout: Duration,
    awaited: Awaited,
}

impl<'t> StallWatch<'t> {
    pub(super) fn new(timer: &'t mut Timer, timeouts: Timeouts, counted: &BackendGuard) -> Self {
        let client_timeout = if counted.has_permit() { timeouts.client_stall } else { timeouts.stall };
        timer.set_work(timeouts.stall);
        StallWatch { timer, backend_timeout: timeouts.stall, client_timeout, awaited: Awaited::Backend }
    }

    /// Ready once the request has waited for the same thing for too long.
    pub(super) fn poll(
        &mut self,
        awaited: Awaited,
        moved_bytes: usize,
        context: &mut Context<'_>,
    ) -> Poll<()> {
        if std::mem::replace(&mut self.awaited, awaited) != awaited || moved_bytes > 0 {
            let is_backend = awaited == Awaited::Backend;
            self.timer.set_work(if is_backend { self.backend_timeout } else { self.client_timeout });
        }
        self.timer.poll(context)
    }
}
