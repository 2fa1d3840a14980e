//! The total time for which successive leaders have waited for the heartbeat of a node. Pure.
//!
//! An election or a suspension of the leader can end sessions, so it restarts all timeouts. These totals continue, and bound
//! a failover however often that happens. They are not in the log, because overloaded managers could not afford the writes.

use std::collections::BTreeMap;
use std::time::Duration;

use model::NodeId;
use wire::pb;

use crate::overload::extension_max;

#[derive(Debug, Clone, Default)]
pub(crate) struct HeartbeatWaits {
    times: BTreeMap<NodeId, Duration>,
    /// The most nodes that were missing at once during these waits.
    missing_peak: u32,
}

impl HeartbeatWaits {
    /// Continues or begins the waits for these nodes, and ends all others.
    pub fn advance(&mut self, nodes: impl Iterator<Item = NodeId>, elapsed: Duration) {
        let total = |node| self.times.get(&node).map_or(Duration::ZERO, |time| *time + elapsed);
        self.times = nodes.map(|node| (node, total(node))).collect();
    }

    /// Records the number of missing nodes: those that the leader misses, or those with a longer wait than `missing_after`.
    pub fn record_missing(&mut self, nodes: u32, missing_after: Duration) {
        let awaited = self.times.values().filter(|time| **time > missing_after).count() as u32;
        self.missing_peak = if self.times.is_empty() { 0 } else { self.missing_peak.max(nodes).max(awaited) };
    }

    pub fn total(&self, node: NodeId) -> Duration {
        self.times.get(&node).copied().unwrap_or_default()
    }

    /// Returns the part of a wait that no overload can excuse.
    pub fn counted(&self, node: NodeId) -> Duration {
        self.total(node).saturating_sub(extension_max(self.missing_peak))
    }
}

impl From<&HeartbeatWaits> for pb::HeartbeatWaits {
    fn from(HeartbeatWaits { times, missing_peak }: &HeartbeatWaits) -> Self {
        let convert = |(node, time): (&NodeId, &Duration)| pb::HeartbeatWait {
            node_id: node.to_string(),
            total_ms: time.as_millis() as u64,
        };
        Self { nodes: times.iter().map(convert).collect(), missing_peak: *missing_peak }
    }
}

impl From<pb::HeartbeatWaits> for HeartbeatWaits {
    fn from(pb::HeartbeatWaits { nodes, missing_peak }: pb::HeartbeatWaits) -> Self {
        let convert = |pb::HeartbeatWait { node_id, total_ms }| {
            Some((node_id.parse().ok()?, Duration::from_millis(total_ms)))
        };
        Self { times: nodes.into_iter().filter_map(convert).collect(), missing_peak }
    }
}

#[cfg(test)]
mod tests {
    use model::Timestamp;
    use store::{Change, Object};
    use testkit::notation;

    use super::*;
    use crate::liveness::Liveness;
    use crate::overload::Manager;

    /// Returns the seconds for which overloaded leaders have run when a dead node is down, and asserts that no other one is.
    /// Each leader lasts for `term`. Healthy workers are heard again after the times of `returns`.
    fn down_after(term: u64, returns: &[u64]) -> Option<u64> {
        let names: Vec<_> = (0..returns.len()).map(|index| format!("w{index}")).collect();
        let workers: String = names.iter().flat_map(|name| [" | node ", name]).collect();
        let view = notation::parse(&format!(
            "node a manager | node b manager | node c manager | node dead{workers}"
        ));
        let id = |name: &str| notation::node(name).id;
        let mut healthy = Vec::from(["a", "b", "c"].map(|name| (id(name), 0)));
        healthy.extend(names.iter().map(|name| id(name)).zip(returns.iter().copied()));
        let (mut liveness, mut now) = (Liveness::default(), Timestamp(0));
        (0..200).find(|second| {
            if second % term == 0 {
                now = now.plus(Duration::from_secs(5));
                let relayed = pb::HeartbeatWaits::from(liveness.waits());
                liveness = Liveness::new(now).with_waits(relayed.into());
            }
            let previous = now;
            now = now.plus(Duration::from_secs(1));
            for (node, _) in healthy.iter().filter(|(_, time)| time <= second) {
                liveness.record_heartbeat(*node, now);
            }
            liveness.record_overload(previous..now, [Manager::Local].into());
            let changes = liveness.changes(&view, now);
            assert!(
                changes
                    .iter()
                    .all(|it| matches!(it, Change::Put(Object::Node(node)) if node.id == id("dead")))
            );
            !changes.is_empty()
        })
    }

    #[test]
    fn repeated_elections_and_suspensions_do_not_prevent_a_failover() {
        assert_eq!([1, 3, 10, 16, 17].map(|term| down_after(term, &[])), [26, 26, 26, 26, 16].map(Some));
    }

    #[test]
    fn last_nodes_to_reconnect_keep_their_time_under_later_leaders() {
        let returns: Vec<_> = (0..30).map(|index| 10 + 2 * index).collect();

        assert_eq!([1, 3, 10].map(|term| down_after(term, &returns)), [Some(86); 3]);
    }
}
