//! Decides when the connections of a stopping container are drained.
//!
//! The connections of a pool under load are never idle at the same moment. But one that has been idle during the drain has
//! finished the request that was open when the drain began.

use std::collections::BTreeSet;
use std::time::Duration;

use agent::DrainScope;
use network::Activity;

/// The time for which the last replica looks for a moment without requests, once the earlier ones have ended. Proxies
/// send it new ones until it stops.
const LATER_REQUESTS_TIMEOUT: Duration = Duration::from_secs(1);
/// The inode of a socket that the program has not accepted yet.
const UNACCEPTED: u64 = 0;

/// What a drain has observed.
#[derive(Debug, Default)]
pub(crate) struct DrainProgress {
    /// The connections from before the drain.
    earlier: BTreeSet<u64>,
    has_accepted_earlier: bool,
    /// The last time at which one of them was awaited.
    awaited_at: Duration,
    /// The connections that have been idle.
    idle: BTreeSet<u64>,
}

impl DrainProgress {
    /// Records an observation at the time `elapsed` of the drain. Returns `true` if no connection is awaited.
    pub fn is_drained(&mut self, scope: &DrainScope, elapsed: Duration, activity: Activity) -> bool {
        let DrainScope::Active { request_deadline, .. } = scope else {
            return activity.busy.is_empty();
        };
        if !self.has_accepted_earlier {
            self.earlier.extend(activity.busy.iter().chain(&activity.idle));
            self.has_accepted_earlier = !activity.busy.contains(&UNACCEPTED);
        }
        self.idle.extend(activity.idle);
        let mut awaited = activity.busy;
        if request_deadline.is_some_and(|deadline| elapsed >= deadline) {
            awaited.retain(|socket| !self.idle.contains(socket));
        }
        // A closed socket with unsent data has no inode either.
        if awaited.iter().any(|socket| *socket == UNACCEPTED || self.earlier.contains(socket)) {
            self.awaited_at = elapsed;
        }
        awaited.is_empty() || elapsed >= self.awaited_at + LATER_REQUESTS_TIMEOUT
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each text is a connection, with a character per second: `x` while it is busy.
    #[test]
    fn open_requests_are_awaited_and_later_ones_only_until_the_deadline() {
        for (case, connections, deadline, expected) in [
            ("pool under load", ["x.x.x.", ".x.x.x"], Some(2), Some(2)),
            ("without a deadline", ["x.x.x.", ".x.x.x"], None, None),
            ("idle moment", ["x.xxxx", "..xxxx"], Some(2), Some(1)),
            ("requests after the start", ["xxx   ", " xxxxx"], None, Some(3)),
            ("stream beside a pool", ["xxxxx.", ".x.x.x"], Some(2), Some(5)),
        ] {
            let scope = DrainScope::Active {
                idle_timeout: Duration::ZERO,
                request_deadline: deadline.map(Duration::from_secs),
                has_http_ingress: false,
                balanced_ports: BTreeSet::new(),
            };
            let mut progress = DrainProgress::default();

            let end = (0..6u8).find(|second| {
                let with = |state| {
                    let states = connections.map(|text| text.as_bytes()[usize::from(*second)]);
                    (1..).zip(states).filter(move |(_, it)| *it == state).map(|(inode, _)| inode)
                };
                let activity = Activity { busy: with(b'x').collect(), idle: with(b'.').collect() };
                progress.is_drained(&scope, Duration::from_secs((*second).into()), activity)
            });

            assert_eq!(end, expected, "{case}");
        }
    }
}
