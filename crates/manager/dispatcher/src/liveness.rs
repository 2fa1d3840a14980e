//! Failure detection: the leader determines the liveness of nodes from their heartbeats.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::Duration;

use identity::Latency;
use model::{FormatVersion, Node, NodeId, NodeState, Role, TaskState, Timestamp};
use store::{Change, Object, View};

/// The number of missed heartbeats after which a node is down.
const MISSED_HEARTBEATS_MAX: u32 = 3;
/// The same after a change of leader or the failure of a manager, since agents may have to connect to another one first.
const MISSED_HEARTBEATS_MAX_FAILOVER: u32 = 6;
/// The further time for that: an agent notices the failure after a stall, and then opens a session.
const FAILOVER_ROUND_TRIPS: u32 = Latency::STALL_ROUND_TRIPS + Latency::CALL_ROUND_TRIPS;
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
    last_heartbeats: BTreeMap<NodeId, Timestamp>,
    /// The time at which this leader first saw each new node that has not sent a heartbeat yet.
    admitted_at: BTreeMap<NodeId, Timestamp>,
    /// The longest round-trip time on the way of each node's last heartbeat.
    round_trips: BTreeMap<NodeId, Duration>,
    /// The round-trip time that is assumed for other nodes.
    round_trip_max: Duration,
    /// The silences that have ended within [`CATCH_UP_TIME`].
    recent_silences: BTreeMap<NodeId, Range<Timestamp>>,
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
        let grace_period = self.grace_period(view, period, now);
        let new_nodes = view.unready_nodes().filter(|node| is_new(node));
        self.admitted_at =
            new_nodes.map(|node| (node.id, *self.admitted_at.get(&node.id).unwrap_or(&now))).collect();
        let silent_managers: Vec<(NodeId, Duration)> = view
            .managers()
            .filter_map(|node| Some((node.id, self.manager_silence(node, period, now)?)))
            .collect();
        let unready = view.unready_nodes().map(|node| node.id);
        let candidates: BTreeSet<_> =
            self.nodes_without_heartbeat(view, period, now).chain(unready).collect();
        let changed_nodes = candidates.into_iter().filter_map(|id| view.node(id)).filter_map(|node| {
            let failover_timeout = period * MISSED_HEARTBEATS_MAX_FAILOVER
                + grace_period
                + self.round_trip(node.id) * FAILOVER_ROUND_TRIPS;
            let is_failover = !self.last_heartbeats.contains_key(&node.id)
                || silent_managers
                    .iter()
                    .any(|(id, silence)| *id != node.id && *silence < failover_timeout + period * 2);
            let timeout = match is_failover {
                true if self.admitted_at.contains_key(&node.id) => failover_timeout.max(JOIN_TIMEOUT),
                true => failover_timeout,
                false => {
                    period * MISSED_HEARTBEATS_MAX
                        + grace_period
                        + self.round_trip(node.id) * Latency::STALL_ROUND_TRIPS
                }
            };
            self.update_state(node, period, timeout, now).map(Object::from)
        });
        let lost_nodes = view.down_nodes().filter(|node| is_lost(node, now));
        changed_nodes
            .chain(lost_nodes.flat_map(|node| orphans(view, node.id, now)))
            .map(Change::Put)
            .collect()
    }

    /// Returns the further time that nodes have in a large cluster. It is longer while many nodes are still returning: the
    /// others probably wait for busy managers, to whose load the replacement of their tasks would add.
    fn grace_period(&mut self, view: &View, period: Duration, now: Timestamp) -> Duration {
        let queueing_delay = Latency::queueing_delay_for(view.node_count());
        let has_reconnected = |(node, silence): &(&NodeId, &Range<Timestamp>)| {
            let is_long_after = |time| silence.end.duration_since(time) > period * MISSED_HEARTBEATS_MAX;
            now < silence.end.plus(CATCH_UP_TIME)
                && is_long_after(silence.start.max(self.leader_since))
                && view.node(**node).is_some_and(|node| is_long_after(node.meta.created_at))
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

    /// Returns for how long a manager has been silent, and with it the nodes that have their sessions there.
    fn manager_silence(&self, node: &Node, period: Duration, now: Timestamp) -> Option<Duration> {
        if node.role != Role::Manager {
            return None;
        }
        let silence = now.duration_since(*self.last_heartbeats.get(&node.id)?);
        (silence >= period * 3 / 2 + self.round_trip(node.id) * DELAY_ROUND_TRIPS).then_some(silence)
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
    let is_older =
        |manager: &Node| manager.format_version().is_some_and(|version| version < FormatVersion::V4);
    match view.node_count() / NODES_PER_PERIOD_STEP {
        0 => configured,
        // As the leader, it would expect the configured period.
        _ if view.managers().any(|manager| is_older(manager)) => configured,
        steps => configured.max(Duration::from_secs(1 + steps as u64).min(SCALED_PERIOD_MAX)),
    }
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
mod tests {
    use super::*;
    use model::{Availability, Meta, NodeSpec, NodeStatus, Version};

    const SECOND: i64 = 1_000_000_000;

    fn view(state: NodeState) -> View {
        let spec = NodeSpec {
            name: String::new(),
            labels: Default::default(),
            role: Role::Worker,
            availability: Availability::Active,
        };
        let status = NodeStatus { state, message: String::new(), address: None };
        let id = NodeId::from_bits(1);
        let node = Node {
            id,
            meta: Meta::default(),
            spec,
            spec_based_on: Version(0),
            role: Role::Worker,
            description: None,
            status,
            number: None,
        };
        let mut view = View::default();
        view.apply(1, Timestamp(0), [Change::Put(node.into())]).unwrap();
        view
    }

    #[test]
    fn node_is_silent_from_a_missed_heartbeat_until_it_has_had_time_to_report() {
        let (view, node) = (view(NodeState::Ready), NodeId::from_bits(1));
        let mut liveness = Liveness::new(Timestamp(0));

        let silent_since = [1, 2, 3, 4, 5, 6, 7, 8, 9].map(|second| {
            let now = Timestamp(second * SECOND);
            if ![1, 5, 6].contains(&second) {
                liveness.record_heartbeat(node, now);
            }
            liveness.silent_nodes(&view, now).get(&node).map(|since| since.0 / SECOND)
        });

        assert_eq!(silent_since, [Some(0), Some(0), Some(0), None, None, Some(4), Some(4), Some(4), None]);
    }

    #[test]
    fn nodes_get_the_time_to_leave_a_manager_that_has_failed() {
        let view = testkit::notation::parse("node m manager | node w");
        let mut liveness = Liveness::new(Timestamp(0));
        view.node_ids().for_each(|node| liveness.record_heartbeat(node, Timestamp(10 * SECOND)));
        let mut down_at = |now| liveness.changes(&view, Timestamp(now * SECOND)).len();

        assert_eq!([13, 14, 16, 17].map(&mut down_at), [0, 1, 1, 2]);
    }

    #[test]
    fn heartbeat_period_and_timeouts_grow_with_the_cluster() {
        for (nodes, seconds) in [(499, 1), (500, 2), (2500, 5)] {
            let view = testkit::notation::parse(
                &(0..nodes).map(|number| format!("node n{number}\n")).collect::<String>(),
            );
            let mut liveness = Liveness::new(Timestamp(0));
            let down =
                [6, 7].map(|periods| liveness.changes(&view, Timestamp(periods * seconds * SECOND)).len());

            assert_eq!((heartbeat_period(&view).as_secs(), down), (seconds as u64, [0, nodes]));
        }
    }

    #[test]
    fn failover_of_a_large_cluster_lasts_while_nodes_return_but_not_forever() {
        let nodes: String = (0..2000).map(|number| format!("node n{number}\n")).collect();
        let view = testkit::notation::parse(&nodes);
        let seconds_until_down = |returning_seconds: i64| {
            let start = view.nodes().next().unwrap().meta.created_at.0 + 1000 * SECOND;
            let mut liveness = Liveness::new(Timestamp(start));
            (1..100).find(|&second| {
                let (now, returned) =
                    (Timestamp(start + second * SECOND), 20 * second.min(returning_seconds) as usize);
                view.node_ids().take(returned).for_each(|node| liveness.record_heartbeat(node, now));
                !liveness.changes(&view, now).is_empty()
            })
        };

        assert_eq!([10, 40, 99].map(seconds_until_down), [Some(33), Some(46), Some(53)]);
    }

    #[test]
    fn heartbeat_period_grows_only_after_the_upgrade_of_all_managers() {
        let workers: String = (0..500).map(|number| format!("node n{number}\n")).collect();
        let view = |version| testkit::notation::parse(&format!("{workers}node m manager format={version}"));

        assert_eq!([3, 4].map(|version| heartbeat_period(&view(version)).as_secs()), [1, 2]);
    }

    #[test]
    fn new_node_whose_description_precedes_its_first_heartbeat_is_not_down() {
        let view = testkit::notation::parse("node a unknown");
        let mut liveness = Liveness::new(Timestamp(0));
        let down_at = |now| liveness.changes(&view, Timestamp(now * SECOND)).len();

        assert!(view.nodes().all(|node| node.description.is_some()));
        assert_eq!([100, 130, 131].map(down_at), [0, 0, 1]);
    }

    #[test]
    fn only_a_distant_node_gets_more_time() {
        let view = testkit::notation::parse("node near | node far | node unheard");
        let mut liveness = Liveness::new(Timestamp(0));
        liveness.set_round_trip_max(Duration::from_millis(600));
        for (node, milliseconds) in view.node_ids().zip([0, 600]) {
            liveness.set_round_trip(node, Duration::from_millis(milliseconds));
            liveness.record_heartbeat(node, Timestamp(0));
        }
        let down_at = |now| liveness.changes(&view, Timestamp(now * SECOND)).len();

        assert_eq!([3, 4, 9, 10, 24, 25].map(down_at), [0, 1, 1, 2, 2, 3]);
    }

    /// Each case: state in the view, seconds of the last heartbeat (leader since 0), now, expected state.
    #[test]
    fn node_state_follows_heartbeats() {
        let cases = [
            (NodeState::Ready, Some(10), 13, None),
            (NodeState::Ready, Some(10), 14, Some(NodeState::Down)),
            (NodeState::Down, Some(10), 11, Some(NodeState::Ready)),
            (NodeState::Down, None, 99, None),
            (NodeState::Ready, None, 6, None),
            (NodeState::Ready, None, 7, Some(NodeState::Down)),
            (NodeState::Unknown, Some(1), 2, Some(NodeState::Ready)),
        ];

        for (state, last_heartbeat, now, expected) in cases {
            let mut liveness = Liveness::new(Timestamp(0));
            if let Some(last_heartbeat) = last_heartbeat {
                liveness.record_heartbeat(NodeId::from_bits(1), Timestamp(last_heartbeat * SECOND));
            }

            let changes = liveness.changes(&view(state), Timestamp(now * SECOND));

            let new_state = changes.first().map(|change| match change {
                Change::Put(Object::Node(node)) => node.status.state,
                other => panic!("{other:?}"),
            });
            assert_eq!(new_state, expected, "{state:?} {last_heartbeat:?} {now}");
        }
    }

    #[test]
    fn period_shorter_than_managers_forward_heartbeats_takes_no_node_down() {
        let mut view = testkit::notation::parse("node a");
        let mut cluster = (**view.cluster().unwrap()).clone();
        cluster.spec.heartbeat_period = Duration::from_millis(10);
        view.apply_unchecked(&Change::Put(cluster.into()));
        let mut liveness = Liveness::new(Timestamp(0));
        liveness.record_heartbeat(view.nodes().next().unwrap().id, Timestamp(10 * SECOND));

        assert_eq!(liveness.changes(&view, Timestamp(11 * SECOND)).len(), 0);
        assert_eq!(liveness.changes(&view, Timestamp(14 * SECOND)).len(), 1);
    }

    #[test]
    fn shorter_heartbeat_period_applies_once_agents_can_have_received_it() {
        let with_period = |seconds| {
            let mut view = testkit::notation::parse("node a");
            let mut cluster = (**view.cluster().unwrap()).clone();
            cluster.spec.heartbeat_period = Duration::from_secs(seconds);
            view.apply_unchecked(&Change::Put(cluster.into()));
            view
        };
        let (slow, fast) = (with_period(5), with_period(1));
        let node = slow.nodes().next().unwrap().id;
        let at = |seconds: i64| Timestamp(seconds * SECOND);
        let mut liveness = Liveness::new(at(0));
        liveness.record_heartbeat(node, at(10));

        assert_eq!(liveness.changes(&slow, at(14)).len(), 0);
        assert_eq!(liveness.changes(&fast, at(14)).len(), 0, "it sends a heartbeat every five seconds");
        liveness.record_heartbeat(node, at(25));
        assert_eq!(liveness.changes(&fast, at(28)).len(), 0);
        assert_eq!(
            liveness.changes(&fast, at(30)).len(),
            1,
            "it has had the time to learn of the new period"
        );
    }

    #[test]
    fn tasks_of_a_node_that_is_down_for_a_day_are_orphaned() {
        let tasks = "web x5 : 1→a running, 2→a assigned, 3→a complete, 4→a running to-shutdown, 5→b running";
        let view = testkit::notation::parse(&format!("node a down | node b | {tasks}"));
        let down_since = view.nodes().next().unwrap().meta.updated_at;
        let orphans = |hours: u32| {
            let now = down_since.plus(Duration::from_secs(3600) * hours);
            let changes = Liveness::new(now).changes(&view, now);
            let slot = |change: &Change| match change {
                Change::Put(Object::Task(task)) if task.status.state == TaskState::Orphaned => task.slot,
                other => panic!("{other:?}"),
            };
            changes.iter().map(slot).collect::<Vec<_>>()
        };

        assert_eq!(orphans(23), [0u32; 0]);
        assert_eq!(orphans(24), [1, 2, 4]);
    }
}
