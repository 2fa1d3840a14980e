//! Decides when the connections of a stopping container are drained.
//!
//! The connections of a pool under load are never idle at the same moment. But one that has been idle during the drain has
//! finished the request that was open when the drain began.

use std::collections::BTreeSet;
use std::time::Duration;

use agent::DrainScope;
use network::Activity;

/// The connections that have been idle during a drain.
#[derive(Debug, Default)]
pub(crate) struct DrainProgress(BTreeSet<u64>);

impl DrainProgress {
    /// Records an observation at the time `elapsed` of the drain. Returns `true` if no connection is awaited.
    pub fn is_drained(&mut self, scope: &DrainScope, elapsed: Duration, activity: Activity) -> bool {
        let DrainScope::Active { request_deadline: Some(deadline), .. } = scope else {
            return activity.busy.is_empty();
        };
        self.0.extend(activity.idle);
        activity.busy.iter().all(|socket| elapsed >= *deadline && self.0.contains(socket))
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
