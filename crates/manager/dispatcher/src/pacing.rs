//! The pauses between two rounds of assignments, and between two batches of statuses. Pure.
//!
//! A message costs about the same for one change and for hundreds. So under sustained writes, a token bucket limits the rate
//! of messages, and changes accumulate meanwhile. Occasional changes are sent at once.

use std::time::Duration;

use model::{Cluster, Node, NodeState, TaskState};
use store::{Difference, Object, View};
use tokio::time::Instant;

/// The inverse of the sustained rate.
const MESSAGE_INTERVAL: Duration = Duration::from_millis(1);
/// The messages per session that the bucket holds. A new replica of a published service needs up to two.
const BURST_PER_SESSION: usize = 3;
/// Bounds the delay of assignments and leases on a manager with thousands of sessions.
const PAUSE_MAX: Duration = Duration::from_secs(2);
/// The interval of messages, and the longest pause, while many nodes or tasks are added. Their assignments would otherwise
/// take the CPU time that the remaining additions need.
const DEBOUNCE_PER_MESSAGE: Duration = Duration::from_millis(8);
const DEBOUNCE_MAX: Duration = Duration::from_secs(5);
/// The interval at which accumulating joins are checked for other changes.
const JOIN_CHECK_INTERVAL: Duration = Duration::from_millis(100);
/// New tasks accumulate for as long as each such interval adds this many.
const TASK_CHECK_INTERVAL: Duration = Duration::from_millis(500);
const TASKS_PER_CHECK_MIN: usize = 100;
/// The number of reports in a batch of statuses that causes no pause, the pause for each further one, and its limit.
const REPORT_BURST: usize = 16;
const PAUSE_PER_REPORT: Duration = Duration::from_millis(2);
const REPORT_PAUSE_MAX: Duration = Duration::from_millis(250);

pub(crate) struct Pacing {
    /// The time at which the bucket is full again.
    full_at: Instant,
}

impl Pacing {
    pub fn new(now: Instant) -> Self {
        Self { full_at: now }
    }

    /// Records a round with this many messages, and returns the pause before the next one.
    pub fn record(&mut self, messages: usize, sessions: usize, now: Instant) -> Duration {
        let time_for = |messages: usize| MESSAGE_INTERVAL * u32::try_from(messages).unwrap_or(u32::MAX);
        let limit = now + time_for(sessions * BURST_PER_SESSION);
        self.full_at = (self.full_at.max(now) + time_for(messages)).min(limit + PAUSE_MAX);
        self.full_at.saturating_duration_since(limit)
    }
}

/// Returns the pause after a batch with this many reports of nodes. The leader plans each service of a batch, whether
/// one of its tasks has changed or many.
pub(crate) fn pause_after_reports(reports: usize) -> Duration {
    let further = u32::try_from(reports.saturating_sub(REPORT_BURST)).unwrap_or(u32::MAX);
    (PAUSE_PER_REPORT * further).min(REPORT_PAUSE_MAX)
}

/// Returns the longest time for which additions accumulate after a round with this many messages.
pub(crate) fn debounce_limit(messages: usize) -> Duration {
    (DEBOUNCE_PER_MESSAGE * u32::try_from(messages).unwrap_or(u32::MAX)).min(DEBOUNCE_MAX)
}

/// Returns the time until the next check if the changes since the last one are only additions, and more are likely to follow.
pub(crate) fn debounce(published: &View, checked: &View, latest: &View) -> Option<Duration> {
    if !published.has_same_nodes(latest) {
        return has_only_joins(published, latest).then_some(JOIN_CHECK_INTERVAL);
    }
    let has_many_new_tasks = latest.task_count() >= checked.task_count() + TASKS_PER_CHECK_MIN;
    (has_many_new_tasks && store::differences(checked, latest).iter().all(is_addition))
        .then_some(TASK_CHECK_INTERVAL)
}

/// Returns `true` for new objects, their allocation and the start of tasks. No node must go on using what has ended.
fn is_addition(difference: &Difference) -> bool {
    match difference.sides() {
        (None, _)
        | (
            _,
            Some(
                Object::Revision(_)
                | Object::Release(_)
                | Object::KeptImage(_)
                | Object::StackRecord(_)
                | Object::BackupRecord(_)
                | Object::Standby(_)
                | Object::VolumeOperation(_),
            ),
        ) => true,
        (Some(Object::Task(old)), Some(Object::Task(new))) => {
            new.desired_state <= TaskState::Running
                && !new.status.state.is_terminal()
                && (new.is_ready() || !old.is_ready())
        }
        (Some(Object::Service(old)), Some(Object::Service(new))) => old.spec == new.spec,
        (Some(Object::Network(old)), Some(Object::Network(new))) => old.attachments == new.attachments,
        (Some(Object::Cluster(old)), Some(Object::Cluster(new))) => is_allocation(old, new),
        (Some(_), _) => false,
    }
}

/// Returns `true` if a write of the cluster object only records the allocation of a network.
pub(crate) fn is_allocation(old: &Cluster, new: &Cluster) -> bool {
    let Cluster { meta, last_subnet, last_vni, .. } = *new;
    Cluster { meta, last_subnet, last_vni, ..old.clone() } == *new
}

/// Returns `true` if two views differ only in nodes that are joining.
fn has_only_joins(before: &View, after: &View) -> bool {
    let is_joining = |node: &Node| {
        node.status.state == NodeState::Unknown || node.number.is_none() || node.description.is_none()
    };
    let is_join = |difference: &Difference| match difference.sides() {
        (None, Some(Object::Node(_))) => true,
        (Some(Object::Node(old)), Some(Object::Node(new))) => {
            is_joining(old) && new.status.state != NodeState::Down
        }
        (_, _) => false,
    };
    before.task_count() == after.task_count() && store::differences(before, after).iter().all(is_join)
}

#[cfg(test)]
mod tests {
    use model::{Task, TaskId};

    use super::*;

    #[test]
    fn statuses_wait_only_after_large_batches_and_for_at_most_250_ms() {
        assert_eq!(
            [1, 16, 66, 5000].map(|reports| pause_after_reports(reports).as_millis()),
            [0, 0, 100, 250]
        );
    }

    #[test]
    fn removal_of_a_node_does_not_wait_for_joins() {
        let before = testkit::notation::parse("node a");
        let mut after = before.clone();
        for name in ["b", "c"] {
            after.apply_unchecked(&store::Change::Put(testkit::notation::node(name).into()));
        }
        assert!(has_only_joins(&before, &after));

        after.apply_unchecked(&store::Change::Delete(
            before.node_ids().next().unwrap().into(),
            model::Version(0),
        ));
        assert!(!has_only_joins(&before, &after));
    }

    #[test]
    fn failure_of_a_joining_node_does_not_wait_for_joins() {
        let [joining, ready, down] =
            ["node a unknown", "node a", "node a down"].map(testkit::notation::parse);

        assert!(has_only_joins(&joining, &ready) && !has_only_joins(&joining, &down));
    }

    #[test]
    fn new_tasks_accumulate_only_while_many_follow_and_nothing_ends() {
        let before = testkit::notation::parse("node a | web x1 : 1→a running");
        let old = Task::clone(before.tasks_on_node(before.node_ids().next().unwrap()).next().unwrap());
        let is_delayed = |new_tasks: u32, change: fn(&mut Task)| {
            let (mut after, mut changed) = (before.clone(), old.clone());
            change(&mut changed);
            let new = (2..2 + new_tasks).map(|slot| Task {
                id: TaskId::from_bits(slot.into()),
                slot,
                ..old.clone()
            });
            new.chain([changed]).for_each(|task| after.apply_unchecked(&store::Change::Put(task.into())));
            debounce(&before, &before, &after).is_some()
        };

        assert!(is_delayed(100, |_| ()));
        assert!(!is_delayed(99, |_| ()));
        assert!(!is_delayed(100, |task| task.desired_state = TaskState::Shutdown));
        assert!(!is_delayed(100, |task| task.status.state = TaskState::Failed));
    }

    #[test]
    fn allocation_of_a_network_is_the_only_addition_to_the_cluster() {
        let before = testkit::notation::parse("node a");
        let is_added = |change: fn(&mut Cluster)| {
            let (mut after, mut cluster) = (before.clone(), Cluster::clone(before.cluster().unwrap()));
            change(&mut cluster);
            after.apply_unchecked(&store::Change::Put(cluster.into()));
            store::differences(&before, &after).iter().all(is_addition)
        };

        assert!(is_added(|cluster| cluster.last_vni = Some(5000)));
        assert!(is_added(
            |cluster| cluster.last_subnet = Some(model::Subnet { base: [10, 9, 0, 0].into(), prefix: 24 })
        ));
        assert!(!is_added(|cluster| cluster.spec.heartbeat_period *= 2));
    }

    #[test]
    fn bursts_pass_and_sustained_broadcasts_wait_for_at_most_two_seconds() {
        for (sessions, pause_ms) in [(4, 4), (1000, 1000), (10_000, 2000)] {
            let mut now = Instant::now();
            let mut pacing = Pacing::new(now);
            let pauses = [(); 6].map(|()| {
                let pause = pacing.record(sessions, sessions, now);
                now += pause;
                pause.as_millis()
            });

            assert_eq!(pauses, [0, 0, 0, pause_ms, pause_ms, pause_ms]);
            assert_eq!(pacing.record(sessions, sessions, now + Duration::from_secs(40)), Duration::ZERO);
        }
    }
}
