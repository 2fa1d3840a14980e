//! The timeouts that a port has in place of those of the [`Config`](crate::Config).

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use crate::Timeouts;

/// Stands for "no limit": a century, which can still be added to any instant.
pub(crate) const UNLIMITED: Duration = Duration::from_secs(100 * 365 * 24 * 60 * 60);

/// The current [`Timeouts`] of a port. Requests read them without a lock.
#[derive(Debug, Default)]
pub(crate) struct PortTimeouts {
    pub(crate) connect: Override,
    pub(crate) header: Override,
    pub(crate) idle: Override,
    pub(crate) stream_idle: Override,
}

/// A timeout in milliseconds, or 0 if the default applies.
#[derive(Debug, Default)]
pub(crate) struct Override(AtomicU64);

impl PortTimeouts {
    pub(crate) fn set(&self, timeouts: Timeouts) {
        let Timeouts { connect, header, idle, stream_idle } = timeouts;
        self.connect.set(connect);
        self.header.set(header);
        self.idle.set(idle);
        self.stream_idle.set(stream_idle);
    }
}

/// Returns the limit for a timeout of a user, which is zero for none.
pub(crate) fn limit(timeout: Duration) -> Duration {
    if timeout.is_zero() { UNLIMITED } else { timeout.min(UNLIMITED) }
}

impl Override {
    fn set(&self, timeout: Option<Duration>) {
        self.0.store(timeout.map_or(0, |timeout| limit(timeout).as_millis() as u64), Ordering::Relaxed);
    }

    /// Returns the timeout of the port, or else the default.
    pub(crate) fn or(&self, default: Duration) -> Duration {
        match self.0.load(Ordering::Relaxed) {
            0 => default,
            milliseconds => Duration::from_millis(milliseconds),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn timeout_is_the_default_a_limit_or_unlimited() {
        let (timeout, default) = (Override::default(), Duration::from_secs(7));
        let short = Duration::from_millis(5);

        for (set, expected) in [
            (Some(short), short),
            (Some(Duration::ZERO), UNLIMITED),
            (Some(Duration::MAX), UNLIMITED),
            (None, default),
        ] {
            timeout.set(set);
            assert_eq!(timeout.or(default), expected);
        }
    }
}
