//! Watches the backend of a request that has no response yet.
//!
//! A frozen node closes no connection, and its kernel may even accept new ones. Only the managers can tell it from a
//! slow one, by its heartbeats.

use std::task::{Context, Poll, ready};
use std::time::Duration;

use crate::coarse_timer::Timer;
use load_balancer::PoolMember;

use crate::port::Port;

/// Most requests end before the first check, and never cost more than the timer.
const CHECK_INTERVAL: Duration = Duration::from_millis(200);
/// The time that a lost backend has for a request that cannot be retried. Its node may have lost only its daemon.
const GRACE_PERIOD: Duration = Duration::from_secs(5);

pub(super) struct LostBackendWatch {
    timer: Timer,
    lost_for: Duration,
}

impl LostBackendWatch {
    pub(super) fn start() -> LostBackendWatch {
        LostBackendWatch { timer: Timer::work(CHECK_INTERVAL), lost_for: Duration::ZERO }
    }

    /// Ready once the node of the backend is down, and the request can be retried or its grace period is over.
    /// Without another backend, waiting is the only chance.
    pub(super) fn poll(
        &mut self,
        member: &PoolMember,
        port: &Port,
        can_retry: impl Fn() -> bool,
        context: &mut Context<'_>,
    ) -> Poll<()> {
        loop {
            ready!(self.timer.poll(context));
            self.timer.set_work(CHECK_INTERVAL);
            if member.is_lost() && port.upstream.has_backends() {
                if can_retry() || self.lost_for >= GRACE_PERIOD {
                    return Poll::Ready(());
                }
                self.lost_for += CHECK_INTERVAL;
            }
        }
    }
}
