//! Failure detection: the leader determines the liveness of nodes from their heartbeats.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use model::{Node, NodeId, NodeState, Role, TaskState, Timestamp};
use store::{Change, Object, View};
use timing::{ManagerLoad, Timing};

use crate::heartbeat_waits::HeartbeatWaits;
use crate::overload::{MISSING_AFTER, Manager, Overloads};
use crate::planned_restart::{self, Restarts};

/// The number of nodes that return within [`Timing::CATCH_UP_TIME`] while a large cluster is still reconnecting.
const RECONNECTING_NODES_MIN: usize = 20;

/// The nodes whose reports may be missing, each with the time of the last contact before.
pub(crate) type SilentNodes = BTreeMap<NodeId, Timestamp>;

/// The time of each node's last heartbeat under the current leader.
#[derive(Debug, Clone, Default)]
pub struct Liveness {
    leader_since: Timestamp,
    /// The number of managers that agents may try, if this is the first leader after an outage.
    managers_after_outage: Option<usize>,
    last_heartbeats: BTreeMap<NodeId, Timestamp>,
    first_check_at: Option<Timestamp>,
    last_check_at: Option<Timestamp>,
    /// The waits for the nodes that this leader has not heard, with the part of its predecessors.
    waits: HeartbeatWaits,
    /// The time at which this leader first saw each new node. Its creation time is that of the log, which can be ahead.
    admitted_at: BTreeMap<NodeId, Timestamp>,
    /// The longest round-trip time on the way of each node's last heartbeat.
    round_trips: BTreeMap<NodeId, Duration>,
    /// The round-trip time that is assumed for other nodes.
    round_trip_max: Duration,
    /// The silences that have ended within [`Timing::CATCH_UP_TIME`].
    recent_silences: BTreeMap<NodeId, Range<Timestamp>>,
    /// The last heartbeat before each manager's latest failure. Its nodes may still be reconnecting when it has returned.
    manager_failures: BTreeMap<NodeId, Timestamp>,
    /// The last time at which many nodes were returning.
    reconnecting_at: Option<Timestamp>,
    overloads: Overloads,
    restarts: Restarts,
    /// The timeouts in a LAN at the last check.
    timing: Option<Timing>,
    /// A longer period that agents may still use, and until when.
    previous_period: Option<(Duration, Timestamp)>,
}

/// What is the same for all nodes of one check.
struct Check {
    /// The timeouts in a LAN.
    timing: Timing,
    /// The same with the managers at the end of an outage.
    after_outage: Option<Timing>,
    load: ManagerLoad,
    managers: Vec<NodeId>,
    now: Timestamp,
}

impl Liveness {
    /// Creates the detector of a manager that became the leader at `now`.
    pub fn new(now: Timestamp) -> Self {
        Self { leader_since: now, ..Self::default() }
    }

    /// Creates the detector of the first leader after an outage.
    pub(crate) fn after_outage(now: Timestamp, managers: usize) -> Self {
        Self { managers_after_outage: Some(managers), ..Self::new(now) }
    }

    /// Continues the waits of the previous detector.
    pub(crate) fn with_waits(self, waits: HeartbeatWaits) -> Self {
        Self { waits, ..self }
    }

    pub(crate) fn waits(&self) -> &HeartbeatWaits {
        &self.waits
    }

    pub(crate) fn set_round_trip(&mut self, node: NodeId, round_trip: Duration) {
        self.round_trips.insert(node, round_trip);
    }

    pub(crate) fn set_round_trip_max(&mut self, round_trip: Duration) {
        self.round_trip_max = round_trip;
    }

    /// Records the managers that were overloaded since the last check.
    pub(crate) fn record_overload(&mut self, time: Range<Timestamp>, managers: BTreeSet<Manager>) {
        self.overloads.record(time, managers);
    }

    /// Returns the nodes that are still ready after a long silence, by the managers whose overload excuses it.
    pub(crate) fn excused_nodes(&self, view: &View, now: Timestamp) -> BTreeMap<Manager, Vec<NodeId>> {
        let timing = self.last_timing().with_round_trip(self.round_trip_max);
        let timeout = timing.failover_timeout(ManagerLoad::Normal, 1);
        let mut excused: BTreeMap<Manager, Vec<NodeId>> = BTreeMap::new();
        for id in self.silent_for(view, timeout, now) {
            if view.node(id).is_some_and(|node| node.status.state == NodeState::Ready) {
                for manager in self.overloads.causes(self.last_contact(id)) {
                    excused.entry(manager).or_default().push(id);
                }
            }
        }
        excused
    }

    fn last_contact(&self, node: NodeId) -> Timestamp {
        *self.last_heartbeats.get(&node).or(self.admitted_at.get(&node)).unwrap_or(&self.leader_since)
    }

    /// Returns the nodes that have been silent for longer than this, and are neither down nor in a planned restart.
    fn silent_for(&self, view: &View, time: Duration, now: Timestamp) -> Vec<NodeId> {
        self.nodes_without_heartbeat(view, time, now)
            .filter(|id| now.duration_since(self.last_contact(*id)) > time && !self.restarts.is_awaited(*id))
            .filter(|id| view.node(*id).is_some_and(|node| node.status.state != NodeState::Down))
            .collect()
    }

    fn round_trip(&self, node: NodeId) -> Duration {
        self.round_trips.get(&node).copied().unwrap_or(self.round_trip_max)
    }

    fn last_timing(&self) -> Timing {
        self.timing.unwrap_or_else(|| Timing::new(Timing::PERIOD_MIN, 1, 1, Duration::ZERO))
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
        self.recent_silences.retain(|_, silence| now < silence.end.plus(Timing::CATCH_UP_TIME));
        let late = self.nodes_without_heartbeat(view, self.last_timing().period, now);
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
        let timing = self.last_timing().with_round_trip(self.round_trip(node));
        (now.duration_since(*last) > timing.overdue_after()).then_some(*last)
    }

    /// Returns the nodes whose state changes, and the tasks to orphan on nodes that have been down for too long.
    pub fn changes(&mut self, view: &View, now: Timestamp) -> Vec<Change> {
        let managers: Vec<_> = view.managers().map(|node| node.id).collect();
        let timing_for = |period, managers| Timing::new(period, view.node_count(), managers, Duration::ZERO);
        let period = self.effective_period(timing_for(heartbeat_period(view), managers.len()), now);
        let timing = timing_for(period, managers.len());
        let after_outage = self.managers_after_outage.map(|managers| timing_for(period, managers));
        for node in self.restarts.update(
            view,
            timing.with_round_trip(self.round_trip_max),
            &self.last_heartbeats,
            now,
        ) {
            self.record_heartbeat(node, now);
        }
        self.first_check_at.get_or_insert(now);
        for node in view.unready_nodes().filter(|node| is_new(node)) {
            self.admitted_at.entry(node.id).or_insert(now);
        }
        let check = Check { timing, after_outage, load: self.manager_load(timing, now), managers, now };
        self.manager_failures = view
            .managers()
            .filter_map(|node| Some((node.id, self.last_failure(node, timing, now)?)))
            .collect();
        let others = view.unready_nodes().chain(view.restarting_nodes()).map(|node| node.id);
        let mut candidates: BTreeSet<_> =
            self.nodes_without_heartbeat(view, period, now).chain(others).collect();
        candidates.retain(|id| !self.restarts.is_awaited(*id));
        self.record_silences(view, &candidates, &check);
        let changed_nodes = candidates
            .into_iter()
            .filter_map(|id| self.update_status(view.node(id)?, &check))
            .map(Object::from);
        let lost_nodes = view.down_nodes().filter(|node| is_lost(node, now));
        changed_nodes
            .chain(lost_nodes.flat_map(|node| orphans(view, node.id, now)))
            .map(Change::Put)
            .collect()
    }

    /// Advances the waits for the candidates that this leader has not heard, and counts the missing nodes.
    fn record_silences(&mut self, view: &View, candidates: &BTreeSet<NodeId>, check: &Check) {
        let last_check = self.last_check_at.replace(check.now).unwrap_or(self.leader_since);
        let unheard = candidates.iter().copied().filter(|id| {
            !self.last_heartbeats.contains_key(id)
                && view.node(*id).is_some_and(|node| node.status.state != NodeState::Down)
        });
        self.waits.advance(unheard, check.now.duration_since(last_check));
        let missing_after = check.timing.down_timeout(ManagerLoad::Normal) + MISSING_AFTER;
        let missing = self.silent_for(view, missing_after, check.now).len() as u32;
        self.overloads.record_missing(missing, check.now);
        self.waits.record_missing(missing, missing_after);
    }

    /// Returns `true` if this leader has waited long enough for a node, or all leaders together longer than any one would.
    fn has_timed_out(&self, node: &Node, check: &Check) -> bool {
        let timeout = self.timeout(node, check);
        let (timing, load) =
            (check.timing.with_round_trip(self.round_trip(node.id)), ManagerLoad::Reconnecting);
        let longest =
            timing.outage_timeout(load).max(timing.failover_timeout(load, timing.failure_tolerance));
        self.overloads.counted_silence(self.last_contact(node.id), check.now) > timeout
            || self.waits.counted(node.id) > timeout.max(longest)
    }

    /// Returns the silence after which a node is down.
    fn timeout(&self, node: &Node, check: &Check) -> Duration {
        let (load, now, round_trip) = (check.load, check.now, self.round_trip(node.id));
        let timing = check.timing.with_round_trip(round_trip);
        let has_failed_within = |manager: NodeId, timeout: Duration| {
            self.manager_failures.get(&manager).is_some_and(|since| {
                self.overloads.counted_silence(*since, now) < timeout + timing.heartbeat_skew_max()
            })
        };
        let other_managers = || check.managers.iter().copied().filter(|id| *id != node.id);
        let timeout_max = timing.failover_timeout(load, timing.failure_tolerance);
        let failed_managers = other_managers()
            .filter(|id| self.overdue_since(*id, now).is_some() || has_failed_within(*id, timeout_max));
        let timeout = timing.failover_timeout(load, failed_managers.count() as u32);
        let has_heartbeat = self.has_fresh_heartbeat(node.id);
        if has_heartbeat && !other_managers().any(|id| has_failed_within(id, timeout)) {
            timing.down_timeout(load)
        } else if is_new(node) {
            timeout.max(Timing::JOIN_TIMEOUT)
        } else if let Some(timing) = check.after_outage.filter(|_| !has_heartbeat) {
            timeout.max(timing.with_round_trip(round_trip).outage_timeout(load))
        } else {
            timeout
        }
    }

    /// Returns `true` if the node has sent a heartbeat since this manager became the leader.
    fn has_fresh_heartbeat(&self, node: NodeId) -> bool {
        let has_joined_since =
            self.admitted_at.get(&node).is_some_and(|time| Some(*time) != self.first_check_at);
        self.last_heartbeats.get(&node).is_some_and(|last| {
            has_joined_since || *last > self.leader_since.plus(Timing::STALE_HEARTBEAT_WINDOW)
        })
    }

    /// Returns the load of the managers, as the number of returning nodes shows it.
    fn manager_load(&mut self, timing: Timing, now: Timestamp) -> ManagerLoad {
        let has_reconnected = |(node, silence): &(&NodeId, &Range<Timestamp>)| {
            let is_long_after = |time| silence.end.duration_since(time) > timing.heartbeat_validity();
            now < silence.end.plus(Timing::CATCH_UP_TIME)
                && is_long_after(silence.start.max(self.leader_since))
                && self.admitted_at.get(node).is_none_or(|time| is_long_after(*time))
        };
        if self.recent_silences.iter().filter(has_reconnected).count() >= RECONNECTING_NODES_MIN {
            self.reconnecting_at = Some(now);
        }
        let is_reconnecting =
            self.reconnecting_at.is_some_and(|time| now < time.plus(timing.reconnecting_window()));
        if is_reconnecting { ManagerLoad::Reconnecting } else { ManagerLoad::Normal }
    }

    /// Returns the period to expect from agents. A shortened one applies only after agents have had the time to learn
    /// of it.
    fn effective_period(&mut self, timing: Timing, now: Timestamp) -> Duration {
        let (period, last) = (timing.period, self.timing.replace(timing).unwrap_or(timing));
        self.previous_period = self.previous_period.filter(|(_, until)| now < *until);
        if period < last.period {
            self.previous_period = Some((last.period, now.plus(last.heartbeat_validity())));
        }
        self.previous_period.map_or(period, |(previous, _)| previous.max(period))
    }

    /// Returns when a manager last fell silent, and with it the nodes that had their sessions there.
    fn last_failure(&self, node: &Node, timing: Timing, now: Timestamp) -> Option<Timestamp> {
        if node.role != Role::Manager {
            return None;
        }
        let last = *self.last_heartbeats.get(&node.id)?;
        let is_silent = now.duration_since(last)
            >= timing.with_round_trip(self.round_trip(node.id)).manager_failed_after();
        if is_silent { Some(last) } else { self.manager_failures.get(&node.id).copied() }
    }

    /// Returns the node if its status changes. No restart of it is awaited any more.
    fn update_status(&self, node: &Node, check: &Check) -> Option<Node> {
        let was_restarting = node.status.restart_deadline.is_some();
        let last_heartbeat = self.last_heartbeats.get(&node.id);
        let silence = check.now.duration_since(self.last_contact(node.id)).max(self.waits.total(node.id));
        let (state, message) = match node.status.state {
            NodeState::Down | NodeState::Unknown | NodeState::Disconnected
                if last_heartbeat.is_some() && silence <= check.timing.heartbeat_validity() =>
            {
                (NodeState::Ready, String::new())
            }
            NodeState::Ready | NodeState::Unknown | NodeState::Disconnected
                if self.has_timed_out(node, check) =>
            {
                let cause =
                    if was_restarting { "not back from a planned restart" } else { "heartbeat failure" };
                (NodeState::Down, format!("{cause}: nothing heard for {:.1} s", silence.as_secs_f64()))
            }
            NodeState::Ready | NodeState::Unknown | NodeState::Disconnected | NodeState::Down => {
                return was_restarting.then(|| planned_restart::with_deadline(node, None));
            }
        };
        let mut node = planned_restart::with_deadline(node, None);
        node.status.state = state;
        node.status.message = message;
        Some(node)
    }
}

/// Returns the period at which nodes send heartbeats.
pub fn heartbeat_period(view: &View) -> Duration {
    let configured = view.cluster().map_or(Timing::PERIOD_MIN, |cluster| cluster.spec.heartbeat_period);
    timing::heartbeat_period(configured, view.node_count())
}

/// Returns `true` if no leader has had a heartbeat of the node. Its description can be stored before a follower has forwarded
/// the first one. A node from a backup is `Unknown` as well, but with a message.
fn is_new(node: &Node) -> bool {
    node.status.state == NodeState::Unknown && node.status.message.is_empty()
}

/// Returns `true` if the node is down and was not written since. A user who changes one of its labels still expects
/// it to return.
fn is_lost(node: &Node, now: Timestamp) -> bool {
    node.status.state == NodeState::Down && now.duration_since(node.meta.updated_at) >= Timing::ORPHAN_TIMEOUT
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
