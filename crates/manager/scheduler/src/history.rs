//! The present and past tasks of a service by node.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use model::{NodeFailures, NodeId, Service, Task, TaskState, TaskTemplateId, Timestamp, UpdateOrder};
use store::View;

/// The time for which a failure affects the ranking of its node, as in Swarm.
const FAILURE_WINDOW: Duration = Duration::from_secs(5 * 60);
/// The number of failures from which on they affect the ranking, as in Swarm.
const FAILURES_MIN: u32 = 5;

/// The history of a service on a node.
#[derive(Debug, Default, Clone, Copy)]
pub(crate) struct NodeHistory {
    /// The number of active tasks.
    pub(crate) active: u32,
    /// The number of these that stop once their replacements run.
    pub(crate) replaced: u32,
    /// The number of recent failures of the current version; 0 if it is below the threshold.
    pub(crate) failures: u32,
}

/// The history of a service on all nodes, ordered by node.
#[derive(Debug, Default)]
pub(crate) struct ServiceHistory(Vec<(NodeId, NodeHistory)>);

impl ServiceHistory {
    /// Collects the nodes with tasks of the spec's service, or with failures of this version.
    pub(crate) fn new(view: &View, spec: TaskTemplateId, now: Timestamp) -> Self {
        let mut failures = recent_failures(view, spec, now);
        // The last attempt takes another node.
        let attempts = view
            .template(spec)
            .and_then(|spec| spec.task.restart.as_ref())
            .map_or(0, |policy| policy.max_attempts);
        failures.retain(|_, count| *count >= FAILURES_MIN || (1..=u64::from(*count)).contains(&attempts));
        // A restarting daemon would start its tasks late.
        for node in view.restarting_nodes() {
            failures.entry(node.id).or_insert(1);
        }
        let active = view.nodes_of_service(spec.service);
        let mut nodes: Vec<(NodeId, NodeHistory)> = active
            .map(|(node, active)| {
                (node, NodeHistory { active, replaced: 0, failures: failures.remove(&node).unwrap_or(0) })
            })
            .collect();
        if !failures.is_empty() {
            nodes.extend(
                failures
                    .into_iter()
                    .map(|(node, failures)| (node, NodeHistory { active: 0, replaced: 0, failures })),
            );
            nodes.sort_unstable_by_key(|(node, _)| *node);
        }
        let mut history = Self(nodes);
        if let Some(service) = view.service(spec.service) {
            history.count_replacements(view, service);
        }
        history
    }

    fn count_replacements(&mut self, view: &View, service: &Service) {
        let live = |id| view.task(id).map(|task| &**task).filter(|task| task.is_live());
        let moving = service.moves().iter().filter_map(|task_move| live(task_move.old));
        for task in moving.chain(replaced_by_update(view, service)) {
            if let Ok(at) = self.0.binary_search_by_key(&task.node, |(node, _)| Some(*node)) {
                self.0[at].1.replaced += 1;
            }
        }
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (NodeId, NodeHistory)> {
        self.0.iter().copied()
    }

    /// Returns the history of a node, or `None` if it has none.
    pub(crate) fn get(&self, node: NodeId) -> Option<NodeHistory> {
        self.0.binary_search_by_key(&node, |(node, _)| *node).ok().map(|at| self.0[at].1)
    }

    /// Returns `true` if all of these nodes, which are ordered, have a history.
    pub(crate) fn contains_all(&self, nodes: impl Iterator<Item = NodeId>) -> bool {
        let mut known_nodes = self.0.iter().map(|(node, _)| *node);
        let mut nodes = nodes;
        nodes.all(|node| known_nodes.by_ref().find(|known_node| *known_node >= node) == Some(node))
    }
}

/// Returns the failures of a spec by node. The newest task of a slot knows those of all before it.
fn recent_failures(view: &View, spec: TaskTemplateId, now: Timestamp) -> BTreeMap<NodeId, u32> {
    let window_start = Timestamp(now.0.saturating_sub_unsigned(FAILURE_WINDOW.as_nanos() as u64));
    let slots: BTreeSet<u32> = view.failures(spec, window_start).map(|task| task.slot).collect();
    let newest = slots.into_iter().filter_map(|slot| {
        let tasks = view.tasks_of_slot(spec.service, slot).filter(|task| task.spec_version == spec.version);
        tasks.max_by_key(|task| (task.meta.created_at, task.is_live()))
    });
    let mut counts: BTreeMap<NodeId, u32> = BTreeMap::new();
    for task in newest {
        // A replica that fails only after minutes would otherwise alternate between two such nodes.
        let is_failing = task.node.is_none() && (task.restarts.consecutive > 0 || task.run.is_some());
        for NodeFailures { node, count, last_at } in NodeFailures::after(task) {
            if is_failing || last_at >= window_start {
                let total = counts.entry(node).or_default();
                *total = total.saturating_add(count);
            }
        }
    }
    counts
}

/// Returns the old tasks beside which a start-first update has created new ones.
fn replaced_by_update<'a>(view: &'a View, service: &Service) -> Vec<&'a Task> {
    let starts_first =
        service.has_update_in_progress() && service.rollout_policy().order == UpdateOrder::StartFirst;
    let is_spread = service.spec.mode.has_slots() && !view.binds_replicas(&service.spec);
    if !is_spread || !starts_first {
        return Vec::new();
    }
    let live: Vec<&Task> =
        view.tasks_of_service(service.id).map(|task| &**task).filter(|task| task.is_live()).collect();
    let pairs = live.chunk_by(|a, b| a.slot == b.slot).filter(|slot| slot.len() > 1);
    pairs.flatten().copied().filter(|task| task.spec_version != service.spec_version).collect()
}

/// Returns `true` if the reservations of the task are in use.
pub(crate) fn holds_resources(task: &Task) -> bool {
    // A preassigned task has no resources until its node is confirmed.
    let is_assigned = task.node.is_none() || task.status.state >= TaskState::Assigned;
    is_assigned && !task.has_released_place()
}

/// Returns `true` if the reservations of the task are in use, and it is not stopping.
pub(crate) fn keeps_resources(task: &Task) -> bool {
    holds_resources(task) && !task.desired_state.is_stop()
}
