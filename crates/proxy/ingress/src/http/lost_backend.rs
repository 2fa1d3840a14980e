//! Watches the backend of a request that may be retried.
//!
//! A frozen node closes no connection, and its kernel may even accept new ones. Only the managers can tell it from a
//! slow one, by its heartbeats.

use std::task::{Context, Poll, ready};
use std::time::Duration;

use load_balancer::PoolMember;

use crate::port::Port;
use crate::timer::Timer;

/// Most requests end before the first check, and never cost more than the timer.
const CHECK_INTERVAL: Duration = Duration::from_millis(200);

pub(super) struct LostBackendWatch(Timer);

impl LostBackendWatch {
    pub(super) fn start() -> LostBackendWatch {
        LostBackendWatch(Timer::work(CHECK_INTERVAL))
    }

    /// Ready once the node of the backend is down, and the request can go to another. Otherwise waiting is the only
    /// chance.
    pub(super) fn poll(
        &mut self,
        member: &PoolMember,
        port: &Port,
        can_retry: impl Fn() -> bool,
        context: &mut Context<'_>,
    ) -> Poll<()> {
        loop {
            ready!(self.0.poll(context));
            self.0.set_work(CHECK_INTERVAL);
            if member.is_lost() && port.upstream.has_backends() && can_retry() {
                return Poll::Ready(());
            }
        }
    }
}
