//! The times after which the leader gives up waiting for a node.

use std::time::Duration;

use crate::session::SessionTiming;

/// The number of missed heartbeats after which a node is down.
const MISSED_HEARTBEATS_MAX: u32 = 3;
/// The same after a change of leader or the failure of a manager, since agents may have to connect to another one first.
const MISSED_HEARTBEATS_MAX_FAILOVER: u32 = 6;
/// The number of nodes that adds a second to the shortest heartbeat period.
const NODES_PER_PERIOD_STEP: usize = 500;
/// The longest period that the size of a cluster enforces. It is the default of Swarm.
const SCALED_PERIOD_MAX: Duration = Duration::from_secs(5);
/// The usual delay of a heartbeat from a distant node: it waits for the previous call to the leader, and a retransmission.
const DELAY_ROUND_TRIPS: u32 = 3;
/// The delay of a heartbeat from which it is overdue in a LAN. It covers the forwarding by another manager.
const HEARTBEAT_DELAY_MAX: Duration = Duration::from_millis(700);
/// The multiple of the queueing delay for which nodes are awaited while many others reconnect.
const RECONNECTING_DELAY_FACTOR: u32 = 9;
/// The time for two attempts to open a content session, and its growth with the cluster.
const CONTENT_REPORT_TIMEOUT: Duration = Duration::from_secs(10);
const CONTENT_REPORT_TIMEOUT_PER_NODE: Duration = Duration::from_millis(10);

/// The load of the managers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ManagerLoad {
    Normal,
    /// Many nodes are returning. The others probably wait for busy managers, to whose load the replacement of their tasks
    /// would add.
    Reconnecting,
}

/// The timeouts of liveness for a node.
#[derive(Debug, Clone, Copy)]
pub struct Timing {
    /// The period by which missed heartbeats are counted.
    pub period: Duration,
    pub session: SessionTiming,
    /// The number of managers that can fail without the loss of the quorum.
    pub failure_tolerance: u32,
    nodes: usize,
}

/// Returns the period at which nodes send heartbeats. A large cluster raises the configured one, since heartbeats would
/// otherwise be most of the load of its managers.
pub fn heartbeat_period(configured: Duration, nodes: usize) -> Duration {
    match nodes / NODES_PER_PERIOD_STEP {
        0 => configured,
        steps => configured.max(Duration::from_secs(1 + steps as u64).min(SCALED_PERIOD_MAX)),
    }
}

impl Timing {
    /// The shortest period by which missed heartbeats are counted. Forwarding would make all heartbeats late for a much
    /// shorter one.
    pub const PERIOD_MIN: Duration = Duration::from_secs(1);
    /// The interval of failure detection on the leader, and of forwarding on followers.
    pub const CHECK_INTERVAL: Duration = Duration::from_millis(300);
    /// The time for which a heartbeat waits for a leader. A node that has died must not be reported as alive when one is found.
    pub const HEARTBEAT_AGE_MAX: Duration = Duration::from_secs(2);
    /// The time for which a leader may get buffered or forwarded heartbeats of sessions that have ended.
    pub const STALE_HEARTBEAT_WINDOW: Duration = Duration::from_secs(3);
    /// The time that a node has after a silence to report what has happened to its tasks.
    pub const CATCH_UP_TIME: Duration = Duration::from_secs(2);
    /// The time after an outage in which another leader may follow: one that was frozen often steps down at once.
    pub const OUTAGE_RECOVERY_TIME: Duration = Duration::from_secs(10);
    /// The time that a new node has for its first heartbeat. Its distance is not known before.
    pub const JOIN_TIMEOUT: Duration = Duration::from_secs(30);
    /// The time for which a started task of a job counts as running after its node went down.
    pub const JOB_LOSS_TIMEOUT: Duration = Duration::from_secs(60);
    /// The time after which the tasks of a node that is down are orphaned, as in Swarm. Until then the node may return
    /// and report their status.
    pub const ORPHAN_TIMEOUT: Duration = Duration::from_secs(24 * 3600);

    /// Returns the timeouts for a configured heartbeat period, and the longest round-trip time on the way of the heartbeats.
    pub fn new(period: Duration, nodes: usize, managers: usize, round_trip: Duration) -> Self {
        Self {
            period: heartbeat_period(period, nodes).max(Self::PERIOD_MIN),
            session: SessionTiming::new(nodes, round_trip),
            failure_tolerance: (managers.saturating_sub(1) / 2) as u32,
            nodes,
        }
    }

    /// Returns the timeouts of a node of the same cluster at another distance.
    pub fn with_round_trip(self, round_trip: Duration) -> Self {
        Self { session: SessionTiming::new(self.nodes, round_trip), ..self }
    }

    /// Returns the silence from which the reports of a node may be missing.
    pub fn overdue_after(self) -> Duration {
        self.period + HEARTBEAT_DELAY_MAX + self.session.round_trip * DELAY_ROUND_TRIPS
    }

    /// Returns the silence of a manager from which its nodes get the [`failover_timeout`](Self::failover_timeout).
    pub fn manager_failed_after(self) -> Duration {
        self.period * 3 / 2 + self.session.round_trip * DELAY_ROUND_TRIPS
    }

    /// Returns the time by which the last heartbeats of a manager's nodes can follow its own.
    pub fn heartbeat_skew_max(self) -> Duration {
        self.period * 2
    }

    /// Returns the time for which a heartbeat shows that its node lives.
    pub fn heartbeat_validity(self) -> Duration {
        self.period * MISSED_HEARTBEATS_MAX
    }

    /// Returns the silence after which a node is down while all managers work.
    pub fn down_timeout(self, load: ManagerLoad) -> Duration {
        self.heartbeat_validity() + self.grace_period(load) + self.session.stall()
    }

    /// Returns the same after a change of the leader or the failure of managers. An agent notices a failure after a stall, and may
    /// try all other failed managers before one that works.
    pub fn failover_timeout(self, load: ManagerLoad, failed_managers: u32) -> Duration {
        let further_failures = failed_managers.min(self.failure_tolerance).saturating_sub(1);
        self.period * MISSED_HEARTBEATS_MAX_FAILOVER
            + self.grace_period(load)
            + self.session.stall()
            + self.session.call()
            + (self.session.failed_attempt() + self.session.stall()) * further_failures
    }

    /// Returns the same for the first leader after an outage. Agents have reached their longest backoff, and may first try each
    /// manager outside of the quorum.
    pub fn outage_timeout(self, load: ManagerLoad) -> Duration {
        let attempts = (SessionTiming::BACKOFF_MAX + self.session.failed_attempt()) * self.failure_tolerance;
        self.failover_timeout(load, 1) + attempts.max(SessionTiming::BACKOFF_MAX)
    }

    /// Returns the time for which the load counts as [`ManagerLoad::Reconnecting`] after many nodes have returned.
    pub fn reconnecting_window(self) -> Duration {
        self.session.queueing_delay * 2
    }

    /// Returns the time after the announcement of a restart from which a heartbeat is one of the next daemon.
    pub fn restart_heartbeat_window(self) -> Duration {
        Self::STALE_HEARTBEAT_WINDOW + self.session.queueing_delay + self.session.stall()
    }

    /// Returns the time for which lookups of images wait for the report of a node that is not down. It lasts as long as the
    /// slowest failover, but does not grow with the configured period, which content sessions do not use.
    pub fn content_report_timeout(self) -> Duration {
        let two_attempts = CONTENT_REPORT_TIMEOUT
            + CONTENT_REPORT_TIMEOUT_PER_NODE * self.nodes as u32
            + self.session.queueing_delay
            + self.session.stall()
            + self.session.call();
        let shortest = Self { period: heartbeat_period(Self::PERIOD_MIN, self.nodes), ..self };
        two_attempts.max(shortest.failover_timeout(ManagerLoad::Reconnecting, 1))
    }

    fn grace_period(self, load: ManagerLoad) -> Duration {
        match load {
            ManagerLoad::Normal => self.session.queueing_delay,
            ManagerLoad::Reconnecting => self.session.queueing_delay * RECONNECTING_DELAY_FACTOR,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::ManagerLoad::{Normal, Reconnecting};
    use super::*;

    #[test]
    fn timeouts_are_those_of_the_manual() {
        for (nodes, managers, round_trip_ms, expected) in [
            (3, 1, 0, [3, 6, 6, 6, 10, 10, 30]),
            (3, 3, 0, [3, 6, 6, 6, 15, 10, 30]),
            (5, 5, 0, [3, 6, 11, 6, 24, 10, 30]),
            (5, 5, 600, [9, 24, 47, 24, 66, 28, 48]),
            (1000, 3, 0, [9, 18, 18, 18, 27, 20, 30]),
            (5000, 5, 0, [25, 40, 65, 120, 98, 120, 40]),
        ] {
            let timing =
                Timing::new(Duration::from_secs(1), nodes, managers, Duration::from_millis(round_trip_ms));

            let timeouts = [
                timing.down_timeout(Normal),
                timing.failover_timeout(Normal, 1),
                timing.failover_timeout(Normal, 2),
                timing.failover_timeout(Reconnecting, 1),
                timing.outage_timeout(Normal),
                timing.content_report_timeout(),
                timing.session.restart_timeout(),
            ];

            assert_eq!(timeouts.map(|time| time.as_secs()), expected, "{timing:?}");
        }
    }
}
