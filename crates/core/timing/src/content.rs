//! When a node probes the leader, and when it reconnects. The times of idle nodes grow with the cluster, so that the
//! leader's load does not. A new leader waits for longer than their sum.

use std::time::Duration;

use crate::session::STALL_ROUND_TRIPS;

/// The size up to which a cluster has the shortest times.
const SMALL_CLUSTER_NODES: usize = 100;
const PROBE_INTERVAL: Duration = Duration::from_secs(2);
const PROBE_INTERVAL_PER_NODE: Duration = Duration::from_millis(4);
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
const PROBE_TIMEOUT_PER_NODE: Duration = Duration::from_millis(1);
const RECONNECT_DELAY_PER_NODE: Duration = Duration::from_millis(3);

/// The times of a content session.
#[derive(Debug, Clone, Copy)]
pub struct ContentTiming {
    nodes_above_threshold: u32,
}

impl ContentTiming {
    /// The pause before the next manager is tried.
    pub const RETRY_BACKOFF: Duration = Duration::from_millis(300);
    /// The times of a node that waits for an answer.
    pub const SHORTEST: Self = Self { nodes_above_threshold: 0 };

    /// Returns `true` if the nodes of a cluster of this size reach the leader through the managers of their agents.
    pub fn is_relayed(nodes: usize) -> bool {
        nodes > SMALL_CLUSTER_NODES
    }

    /// Returns the times of an idle node in a cluster of this size.
    pub fn idle(nodes: usize) -> Self {
        Self { nodes_above_threshold: nodes.saturating_sub(SMALL_CLUSTER_NODES) as u32 }
    }

    /// Returns the silence after which the leader is probed.
    pub fn probe_interval(self) -> Duration {
        PROBE_INTERVAL + PROBE_INTERVAL_PER_NODE * self.nodes_above_threshold
    }

    /// Returns the time for the answer to a probe.
    pub fn probe_timeout(self, round_trip: Duration) -> Duration {
        PROBE_TIMEOUT + PROBE_TIMEOUT_PER_NODE * self.nodes_above_threshold + round_trip * STALL_ROUND_TRIPS
    }

    /// Returns the time over which the nodes of a lost leader reconnect.
    pub fn reconnect_delay_max(self) -> Duration {
        RECONNECT_DELAY_PER_NODE * self.nodes_above_threshold
    }

    /// Returns the delay after the loss of a session and `failures` attempts to open the next; `random` is in [0, 1).
    ///
    /// The first delay spreads the nodes, and leaves the first quarter of the time to their dispatcher sessions.
    pub fn reconnect_delay(self, failures: u32, random: f64) -> Duration {
        let divisor = match failures {
            1 => 8,
            2 => 4,
            3 => 2,
            _ => 1,
        };
        (self.reconnect_delay_max() / divisor).mul_f64(0.25 + 0.75 * random)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn times_grow_only_in_large_clusters() {
        for (nodes, expected) in [(0, [2, 2, 0, 0]), (100, [2, 2, 0, 0]), (5000, [21, 6, 3, 14])] {
            let timing = ContentTiming::idle(nodes);

            let [earliest, latest] = [0.0, 0.999].map(|random| timing.reconnect_delay(0, random));
            let times = [timing.probe_interval(), timing.probe_timeout(Duration::ZERO), earliest, latest];

            assert_eq!(times.map(|time| time.as_secs()), expected, "{nodes} nodes");
        }
    }
}
