//! The times of sessions. Each is its value for a small cluster in a LAN, plus queueing delays and round trips.

use std::time::Duration;

/// The round trips for which a connection stalls while TCP retransmits a segment three times, with backoff.
pub const STALL_ROUND_TRIPS: u32 = 10;
/// The round trips of a call: a stall, and up to ten for new connections, forwarding and a commit.
pub const CALL_ROUND_TRIPS: u32 = STALL_ROUND_TRIPS + 10;

/// The size from which a cluster tolerates a queueing delay, the delay for each further node, and its limit.
const QUEUEING_NODES_MIN: usize = 1000;
const QUEUEING_DELAY_PER_NODE: Duration = Duration::from_micros(2500);
const QUEUEING_DELAY_MAX: Duration = Duration::from_secs(10);

/// The times that depend on neither the heartbeat period nor the number of managers.
#[derive(Debug, Clone, Copy)]
pub struct SessionTiming {
    /// The time for which a manager may be too busy to answer, as it is when the nodes of another manager reconnect. Shorter
    /// timeouts would add further reconnections. Agents also spread each attempt over this time.
    pub queueing_delay: Duration,
    pub(crate) round_trip: Duration,
}

impl SessionTiming {
    /// The silence after which a node sends a ping.
    pub const PING_INTERVAL: Duration = Duration::from_secs(2);
    /// The time for the answer to a ping in a LAN.
    pub const PING_TIMEOUT: Duration = Duration::from_secs(2);
    /// The longest time for which a ping waits for a heartbeat in a large cluster, so that they share a packet.
    pub const PING_DELAY_MAX: Duration = Duration::from_millis(3200);
    /// The first backoff of an agent.
    pub const BACKOFF_MIN: Duration = Duration::from_millis(100);
    /// The longest backoff. It is short, since agents should reconnect quickly to a cluster that becomes available.
    pub const BACKOFF_MAX: Duration = Duration::from_secs(4);
    pub const BACKOFF: crate::Backoff = crate::Backoff { min: Self::BACKOFF_MIN, max: Self::BACKOFF_MAX };
    /// The time for which a session has to be open to reset the backoff.
    pub const STABLE_AFTER: Duration = Duration::from_secs(5);
    /// The shortest [`leaderless_timeout`](Self::leaderless_timeout), which is longer than an election.
    pub const LEADERLESS_TIMEOUT_MIN: Duration = Duration::from_millis(2500);

    pub fn new(nodes: usize, round_trip: Duration) -> Self {
        let further_nodes = u32::try_from(nodes.saturating_sub(QUEUEING_NODES_MIN)).unwrap_or(u32::MAX);
        Self { queueing_delay: (QUEUEING_DELAY_PER_NODE * further_nodes).min(QUEUEING_DELAY_MAX), round_trip }
    }

    /// Returns the time that a node spends on a manager that does not answer.
    pub fn open_timeout(self) -> Duration {
        Duration::from_secs(5) + self.queueing_delay + self.call()
    }

    /// Returns the timeout of the linearizable read before a session. Another manager may be able to reach the leader.
    pub fn read_timeout(self) -> Duration {
        Duration::from_secs(1) + self.queueing_delay + self.call()
    }

    /// Returns the time for which a manager keeps its sessions without a leader.
    pub fn leaderless_timeout(self) -> Duration {
        Self::LEADERLESS_TIMEOUT_MIN + self.queueing_delay + self.stall()
    }

    /// Returns the timeout for forwarding heartbeats to the leader.
    pub fn forward_timeout(self) -> Duration {
        Duration::from_secs(1) + self.queueing_delay + self.stall()
    }

    /// Returns the time between two checks, each with a commit, after which a leader restarts failure detection: its host may
    /// have been suspended, and the heartbeats of that time are lost.
    pub fn suspension_max(self) -> Duration {
        Duration::from_secs(2) + self.queueing_delay + self.stall()
    }

    /// Returns the time for which a daemon delays its exit to announce a restart.
    pub fn announcement_timeout(self) -> Duration {
        Duration::from_secs(2) + self.stall()
    }

    /// Returns the time that a daemon has to return after an announcement. It is not longer, since the node meanwhile answers no
    /// DNS queries and learns of no new endpoints.
    pub fn restart_timeout(self) -> Duration {
        Duration::from_secs(30) + self.queueing_delay + self.stall() + self.call()
    }

    /// Returns the time that a failed manager costs an agent: the spreading of its attempt, and the timeout.
    pub(crate) fn failed_attempt(self) -> Duration {
        self.queueing_delay + self.open_timeout()
    }

    pub(crate) fn stall(self) -> Duration {
        self.round_trip * STALL_ROUND_TRIPS
    }

    pub(crate) fn call(self) -> Duration {
        self.round_trip * CALL_ROUND_TRIPS
    }
}
