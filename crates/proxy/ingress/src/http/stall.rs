//! Watches an HTTP/1 request for progress.

use std::task::{Context, Poll};
use std::time::Duration;

use crate::coarse_timer::Timer;
use load_balancer::BackendGuard;

use super::Timeouts;
use super::request_stream::RequestStream;
use super::response_stream::ResponseStream;

/// What a request waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Awaited {
    /// The backend has to begin its response.
    ResponseHead,
    ResponseBody,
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
            None if response.response().is_none() => Awaited::ResponseHead,
            None => Awaited::ResponseBody,
        }
    }
}

pub(super) struct StallWatch<'t> {
    timer: &'t mut Timer,
    head_timeout: Duration,
    body_timeout: Duration,
    client_timeout: Duration,
    awaited: Awaited,
}

impl<'t> StallWatch<'t> {
    pub(super) fn new(timer: &'t mut Timer, timeouts: Timeouts, counted: &BackendGuard) -> Self {
        let client_timeout = if counted.has_permit() { timeouts.client_stall } else { timeouts.stall };
        let head_timeout = timeouts.response.min(timeouts.stall);
        timer.set_work(head_timeout);
        StallWatch {
            timer,
            head_timeout,
            body_timeout: timeouts.stall,
            client_timeout,
            awaited: Awaited::ResponseHead,
        }
    }

    /// Ready once the request has waited for the same thing for too long.
    pub(super) fn poll(
        &mut self,
        awaited: Awaited,
        moved_bytes: usize,
        context: &mut Context<'_>,
    ) -> Poll<()> {
        if std::mem::replace(&mut self.awaited, awaited) != awaited || moved_bytes > 0 {
            self.timer.set_work(match awaited {
                Awaited::ResponseHead => self.head_timeout,
                Awaited::ResponseBody => self.body_timeout,
                Awaited::Upload | Awaited::Download(_) => self.client_timeout,
            });
        }
        self.timer.poll(context)
    }
}
