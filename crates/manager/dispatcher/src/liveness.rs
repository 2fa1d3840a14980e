//! Failure detection: the leader determines the liveness of nodes from their heartbeats.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use identity::Latency;
use model::{Node, NodeId, NodeState, Role, TaskState, Timestamp};
use store::{Change, Object, View};

/// The number of missed heartbeats after which a node is down.
const MISSED_HEARTBEATS_MAX: u32 = 3;
/// The same after a change of leader or the failure of a manager, since agents may have to connect to another one first.
const MISSED_HEARTBEATS_MAX_FAILOVER: u32 = 6;
/// The further time for that: an agent notices the failure after a stall, and then opens a session.
const FAILOVER_ROUND_TRIPS: u32 = Latency::STALL_ROUND_TRIPS + Latency::CALL_ROUND_TRIPS;
/// The longest backoff of an agent, and the time that it then spends on a manager that does not answer.
const AGENT_BACKOFF_MAX: Duration = Duration::from_secs(4);
const AGENT_OPEN_TIMEOUT: Duration = Duration::from_secs(5);
/// The time for which a new leader may get buffered or forwarded heartbeats of sessions that have ended.
const STALE_HEARTBEAT_WINDOW: Duration = Duration::from_secs(3);
/// For each such number of nodes, the shortest heartbeat period is a second longer.
const NODES_PER_PERIOD_STEP: usize = 500;
/// The end of these steps, which is the default period of Swarm.
const SCALED_PERIOD_MAX: Duration = Duration::from_secs(5);
/// The usual delay of a heartbeat from a distant node: it waits for the previous call to the leader, and a retransmission.
const DELAY_ROUND_TRIPS: u32 = 3;
/// The time that a new node has for its first heartbeat. Its distance is not known before.
const JOIN_TIMEOUT: Duration = Duration::from_secs(30);
/// The shortest period by which missed heartbeats are counted. Managers forward heartbeats every 300 ms, so that all nodes
/// would be down with a much shorter one.
const PERIOD_MIN: Duration = Duration::from_secs(1);
/// The time after which the tasks of a node that is down are orphaned, as in Swarm. Until then the node may return
/// and report their status.
const ORPHAN_TIMEOUT: Duration = Duration::from_secs(24 * 3600);
/// The delay of a heartbeat from which its node is silent. It covers the forwarding by another manager.
const HEARTBEAT_DELAY_MAX: Duration = Duration::from_millis(700);
/// The time that a node has after a silence to report what has happened to its tasks.
const CATCH_UP_TIME: Duration = Duration::from_secs(2);
/// The number of nodes that return within [`CATCH_UP_TIME`] while a large cluster is still reconnecting.
const RECONNECTING_NODES_MIN: usize = 20;
/// The multiple of the tolerated queueing delay for which the other nodes are then awaited.
const RECONNECTING_DELAY_FACTOR: u32 = 9;

/// The nodes whose reports may be missing, each with the time of the last contact before.
pub(crate) type SilentNodes = BTreeMap<NodeId, Timestamp>;

/// The time of each node's last heartbeat under the current leader.
#[derive(Debug, Clone, Default)]
pub struct Liveness {
    leader_since: Timestamp,
    /// The further time for the first heartbeat of each node.
    backoff_allowance: Duration,
    last_heartbeats: BTreeMap<NodeId, Timestamp>,
    first_check_at: Option<Timestamp>,
    /// The time at which this leader first saw each new node. Its creation time is that of the log, which can be ahead.
    admitted_at: BTreeMap<NodeId, Timestamp>,
    /// The longest round-trip time on the way of each node's last heartbeat.
    round_trips: BTreeMap<NodeId, Duration>,
    /// The round-trip time that is assumed for other nodes.
    round_trip_max: Duration,
    /// The silences that have ended within [`CATCH_UP_TIME`].
    recent_silences: BTreeMap<NodeId, Range<Timestamp>>,
    /// The last heartbeat before each manager's latest failure. Its nodes may still be reconnecting when it has returned.
    manager_failures: BTreeMap<NodeId, Timestamp>,
    /// The last time at which many nodes were returning.
    reconnecting_at: Option<Timestamp>,
    /// The heartbeat period at the last check.
    period: Option<Duration>,
    /// A longer period that agents may still use, and until when.
    previous_period: Option<(Duration, Timestamp)>,
}

impl Liveness {
    /// Creates the detector of a manager that became the leader at `now`.
    pub fn new(now: Timestamp) -> Self {
        Self { leader_since: now, ..Self::default() }
    }

    /// Creates the detector of the first leader after an outage. Agents have reached their longest backoff, and may first try
    /// each manager outside of the quorum.
    pub(crate) fn after_outage(now: Timestamp, managers: usize) -> Self {
        let failed_attempts = failure_tolerance(managers);
        let backoff_allowance =
            ((AGENT_BACKOFF_MAX + AGENT_OPEN_TIMEOUT) * failed_attempts).max(AGENT_BACKOFF_MAX);
        Self { backoff_allowance, ..Self::new(now) }
    }

    pub(crate) fn set_round_trip(&mut self, node: NodeId, round_trip: Duration) {
        self.round_trips.insert(node, round_trip);
    }

    pub(crate) fn set_round_trip_max(&mut self, round_trip: Duration) {
        self.round_trip_max = round_trip;
    }

    fn round_trip(&self, node: NodeId) -> Duration {
        self.round_trips.get(&node).copied().unwrap_or(self.round_trip_max)
    }

    /// Records a heartbeat.
    pub fn record_heartbeat(&mut self, node: NodeId, now: Timestamp) {
        if let Some(since) = self.overdue_since(node, now) {
            self.recent_silences.insert(node, since..now);
        }
        self.last_heartbeats.insert(node, now);
    }

    /// Returns the nodes whose heartbeat is overdue, or was a moment ago.
    pub(crate) fn silent_nodes(&mut self, view: &View, now: Timestamp) -> SilentNodes {
        self.recent_silences.retain(|_, silence| now < silence.end.plus(CATCH_UP_TIME));
        let late = self.nodes_without_heartbeat(view, self.period.unwrap_or(PERIOD_MIN), now);
        let overdue = late.filter_map(|node| Some((node, self.overdue_since(node, now)?)));
        overdue.chain(self.recent_silences.iter().map(|(node, silence)| (*node, silence.start))).collect()
    }

    /// Returns the nodes without a heartbeat within the last period. It merges two ordered lists, since lookups of all nodes
    /// would be much of the work of an idle leader.
    fn nodes_without_heartbeat(
        &self,
        view: &View,
        period: Duration,
        now: Timestamp,
    ) -> impl Iterator<Item = NodeId> {
        let mut heartbeats = self.last_heartbeats.iter().peekable();
        view.node_ids().filter(move |node| {
            while heartbeats.next_if(|(id, _)| *id < node).is_some() {}
            heartbeats
                .next_if(|(id, _)| *id == node)
                .is_none_or(|(_, last)| now.duration_since(*last) > period)
        })
    }

    /// Returns the time of a node's last heartbeat if the next one is overdue; 0 if this leader has received none.
    fn overdue_since(&self, node: NodeId, now: Timestamp) -> Option<Timestamp> {
        let Some(last) = self.last_heartbeats.get(&node) else { return Some(Timestamp(0)) };
        let delay_max = HEARTBEAT_DELAY_MAX + self.round_trip(node) * DELAY_ROUND_TRIPS;
        (now.duration_since(*last) > self.period.unwrap_or(PERIOD_MIN) + delay_max).then_some(*last)
    }

    /// Returns the nodes whose state changes, and the tasks to orphan on nodes that have been down for too long.
    pub fn changes(&mut self, view: &View, now: Timestamp) -> Vec<Change> {
        let period = self.effective_period(heartbeat_period(view).max(PERIOD_MIN), now);
        self.first_check_at.get_or_insert(now);
        for node in view.unready_nodes().filter(|node| is_new(node)) {
            self.admitted_at.entry(node.id).or_insert(now);
        }
        let grace_period = self.grace_period(view, period, now);
        self.manager_failures = view
            .managers()
            .filter_map(|node| Some((node.id, self.last_failure(node, period, now)?)))
            .collect();
        let managers: Vec<_> = view.managers().map(|node| node.id).collect();
        let unready = view.unready_nodes().map(|node| node.id);
        let candidates: BTreeSet<_> =
            self.nodes_without_heartbeat(view, period, now).chain(unready).collect();
        let changed_nodes = candidates.into_iter().filter_map(|id| view.node(id)).filter_map(|node| {
            let timeout = self.timeout(node, &managers, period, grace_period, now);
            self.update_state(node, period, timeout, now).map(Object::from)
        });
        let lost_nodes = view.down_nodes().filter(|node| is_lost(node, now));
        changed_nodes
            .chain(lost_nodes.flat_map(|node| orphans(view, node.id, now)))
            .map(Change::Put)
            .collect()
    }

    /// Returns the silence after which a node is down.
    fn timeout(
        &self,
        node: &Node,
        managers: &[NodeId],
        period: Duration,
        grace_period: Duration,
        now: Timestamp,
    ) -> Duration {
        let round_trip = self.round_trip(node.id);
        let first_attempt =
            period * MISSED_HEARTBEATS_MAX_FAILOVER + grace_period + round_trip * FAILOVER_ROUND_TRIPS;
        // An agent may try all failed managers before one that works.
        let failover_timeout = |failures: u32| {
            first_attempt
                + (AGENT_OPEN_TIMEOUT + round_trip * FAILOVER_ROUND_TRIPS) * failures.saturating_sub(1)
        };
        let has_failed_within = |manager: NodeId, timeout: Duration| {
            self.manager_failures
                .get(&manager)
                .is_some_and(|since| now.duration_since(*since) < timeout + period * 2)
        };
        let other_managers = || managers.iter().copied().filter(|id| *id != node.id);
        let failures_max = failure_tolerance(managers.len());
        let failed_managers = other_managers().filter(|id| {
            self.overdue_since(*id, now).is_some() || has_failed_within(*id, failover_timeout(failures_max))
        });
        let timeout = failover_timeout(failures_max.min(failed_managers.count() as u32));
        let has_heartbeat = self.has_fresh_heartbeat(node.id);
        if has_heartbeat && !other_managers().any(|id| has_failed_within(id, timeout)) {
            period * MISSED_HEARTBEATS_MAX + grace_period + round_trip * Latency::STALL_ROUND_TRIPS
        } else if is_new(node) {
            timeout.max(JOIN_TIMEOUT)
        } else if has_heartbeat {
            timeout
        } else {
            timeout.max(first_attempt + self.backoff_allowance)
        }
    }

    /// Returns `true` if the node has sent a heartbeat since this manager became the leader.
    fn has_fresh_heartbeat(&self, node: NodeId) -> bool {
        let has_joined_since =
            self.admitted_at.get(&node).is_some_and(|time| Some(*time) != self.first_check_at);
        self.last_heartbeats
            .get(&node)
            .is_some_and(|last| has_joined_since || *last > self.leader_since.plus(STALE_HEARTBEAT_WINDOW))
    }

    /// Returns the further time that nodes have in a large cluster. It is longer while many nodes are still returning: the
    /// others probably wait for busy managers, to whose load the replacement of their tasks would add.
    fn grace_period(&mut self, view: &View, period: Duration, now: Timestamp) -> Duration {
        let queueing_delay = Latency::queueing_delay_for(view.node_count());
        let has_reconnected = |(node, silence): &(&NodeId, &Range<Timestamp>)| {
            let is_long_after = |time| silence.end.duration_since(time) > period * MISSED_HEARTBEATS_MAX;
            now < silence.end.plus(CATCH_UP_TIME)
                && is_long_after(silence.start.max(self.leader_since))
                && self.admitted_at.get(node).is_none_or(|time| is_long_after(*time))
        };
        if self.recent_silences.iter().filter(has_reconnected).count() >= RECONNECTING_NODES_MIN {
            self.reconnecting_at = Some(now);
        }
        let is_reconnecting = self.reconnecting_at.is_some_and(|time| now < time.plus(queueing_delay * 2));
        if is_reconnecting { queueing_delay * RECONNECTING_DELAY_FACTOR } else { queueing_delay }
    }

    /// Returns the period to expect from agents. A shortened one applies only after agents have had the time to learn
    /// of it.
    fn effective_period(&mut self, period: Duration, now: Timestamp) -> Duration {
        let last = self.period.replace(period).unwrap_or(period);
        self.previous_period = self.previous_period.filter(|(_, until)| now < *until);
        if period < last {
            self.previous_period = Some((last, now.plus(last * MISSED_HEARTBEATS_MAX)));
        }
        self.previous_period.map_or(period, |(previous, _)| previous.max(period))
    }

    /// Returns when a manager last fell silent, and with it the nodes that had their sessions there.
    fn last_failure(&self, node: &Node, period: Duration, now: Timestamp) -> Option<Timestamp> {
        if node.role != Role::Manager {
            return None;
        }
        let last = *self.last_heartbeats.get(&node.id)?;
        let is_silent =
            now.duration_since(last) >= period * 3 / 2 + self.round_trip(node.id) * DELAY_ROUND_TRIPS;
        if is_silent { Some(last) } else { self.manager_failures.get(&node.id).copied() }
    }

    fn update_state(&self, node: &Node, period: Duration, timeout: Duration, now: Timestamp) -> Option<Node> {
        let last_heartbeat = self.last_heartbeats.get(&node.id);
        let since = last_heartbeat.or(self.admitted_at.get(&node.id)).unwrap_or(&self.leader_since);
        let silence = now.duration_since(*since);
        let (state, message) = match node.status.state {
            NodeState::Down | NodeState::Unknown | NodeState::Disconnected
                if last_heartbeat.is_some() && silence <= period * MISSED_HEARTBEATS_MAX =>
            {
                (NodeState::Ready, String::new())
            }
            NodeState::Ready | NodeState::Unknown | NodeState::Disconnected if silence > timeout => (
                NodeState::Down,
                format!("heartbeat failure: nothing heard for {:.1} s", silence.as_secs_f64()),
            ),
            NodeState::Ready | NodeState::Unknown | NodeState::Disconnected | NodeState::Down => return None,
        };
        let mut node = node.clone();
        node.status.state = state;
        node.status.message = message;
        Some(node)
    }
}

/// Returns the period at which nodes send heartbeats. A large cluster raises the configured one, since heartbeats would
/// otherwise be most of the load of its managers.
pub fn heartbeat_period(view: &View) -> Duration {
    let configured = view.cluster().map_or(PERIOD_MIN, |cluster| cluster.spec.heartbeat_period);
    match view.node_count() / NODES_PER_PERIOD_STEP {
        0 => configured,
        steps => configured.max(Duration::from_secs(1 + steps as u64).min(SCALED_PERIOD_MAX)),
    }
}

/// Returns the number of managers that can fail without the loss of the quorum.
fn failure_tolerance(managers: usize) -> u32 {
    (managers.saturating_sub(1) / 2) as u32
}

/// Returns `true` if no leader has had a heartbeat of the node. Its description can be stored before a follower has forwarded
/// the first one. A node from a backup is `Unknown` as well, but with a message.
fn is_new(node: &Node) -> bool {
    node.status.state == NodeState::Unknown && node.status.message.is_empty()
}

/// Returns `true` if the node is down and was not written since. A user who changes one of its labels still expects
/// it to return.
fn is_lost(node: &Node, now: Timestamp) -> bool {
    node.status.state == NodeState::Down && now.duration_since(node.meta.updated_at) >= ORPHAN_TIMEOUT
}

/// Returns the tasks of a node that may still run there, marked as orphaned.
fn orphans(view: &View, node: NodeId, now: Timestamp) -> impl Iterator<Item = Object> {
    let may_run = |state| (TaskState::Assigned..=TaskState::Running).contains(&state);
    view.tasks_on_node(node).filter(move |task| may_run(task.status.state)).map(move |task| {
        let mut task = (**task).clone();
        task.orphan(now, "Task belonged to a node that has been down for 24 hours");
        Object::from(task)
    })
}

#[cfg(test)]
mod tests;
