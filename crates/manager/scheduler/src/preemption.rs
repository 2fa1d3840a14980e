//! Preemption: in a start-first update, an old task stops early if its replacement fits nowhere but in its place.
//!
//! The old task may hold a host port, reserved resources, or the last place that the limit of replicas per node allows.
//! Each of the two tasks would then wait for the other one forever.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::{NodeId, Task, TaskId, TaskState, TaskTemplate, Timestamp, UpdateState};
use store::{TaskKey, View};

use crate::candidate::{Candidate, ResourceUsage};
use crate::group::{TaskGroup, group_by_volumes};
use crate::history;
use crate::node_set::NodeSet;
use crate::request::{ResourceRequest, competes_for_room};
use crate::volume::Bindings;

/// A pending task, and the task of another version that it replaces once it runs.
type Replacement<'a> = (&'a Arc<Task>, Option<&'a Arc<Task>>);

/// Returns the tasks to shut down. The pending tasks of the view are those for which no node was found.
pub(crate) fn victims(view: &View, now: Timestamp) -> Vec<TaskKey> {
    let pending: Vec<&Arc<Task>> =
        view.pending_tasks().filter(|task| task.status.state == TaskState::Pending).collect();
    let mut victims = Vec::new();
    for tasks in pending.chunk_by(|a, b| a.template_id() == b.template_id()) {
        let Some(spec) = view.template(tasks[0].template_id()).filter(|spec| may_preempt(view, spec)) else {
            continue;
        };
        for (volumes, tasks) in group_by_volumes(&Bindings::new(view), spec, tasks) {
            let replacements: Vec<Replacement<'_>> =
                tasks.iter().map(|task| (*task, predecessor(view, task))).collect();
            if replacements.iter().any(|(_, old)| old.is_some()) {
                let group = TaskGroup::new(view, spec, volumes, now);
                victims.extend(victims_of_group(view, spec, &group, replacements));
            }
        }
    }
    victims
}

/// Returns `true` if other tasks can be in the way of this spec's tasks, and its update has not failed.
fn may_preempt(view: &View, spec: &TaskTemplate) -> bool {
    let Some(service) = view.service(spec.id.service) else { return false };
    let state = service.update_status.as_ref().map(|status| status.state);
    service.template_id() == spec.id
        && service.spec_version_max.0 > 1
        && !state.is_some_and(UpdateState::is_paused)
        && competes_for_room(spec)
}

/// Returns the task of another version that keeps running until this one runs.
fn predecessor<'a>(view: &'a View, task: &Task) -> Option<&'a Arc<Task>> {
    let is_predecessor = |old: &&Arc<Task>| {
        (old.service, old.slot) == (task.service, task.slot)
            && old.spec_version != task.spec_version
            && old.node.is_some()
            && old.is_live()
            && history::holds_resources(old)
    };
    match task.node {
        _ if task.desired_state != TaskState::Running => None,
        // All tasks of a global service have the same slot number.
        Some(node) => view.tasks_on_node(node).find(is_predecessor),
        None => view.tasks_of_slot(task.service, task.slot).find(is_predecessor),
    }
}

fn victims_of_group(
    view: &View,
    spec: &Arc<TaskTemplate>,
    group: &TaskGroup,
    mut replacements: Vec<Replacement<'_>>,
) -> Vec<TaskKey> {
    let mut simulation = PreemptionSimulation::new(view, spec);
    // Tasks that are stopping make room anyway. It is for slots without a running task first.
    replacements.sort_by_key(|(_, old)| old.is_some());
    let mut node_set = NodeSet::without_stopping_tasks(view);
    let preassigned: Vec<NodeId> = replacements.iter().filter_map(|(task, _)| task.node).collect();
    let future_nodes: Vec<Option<NodeId>> = match preassigned.is_empty() {
        true => group.assign_nodes(&mut node_set, replacements.len()).into_iter().map(Some).collect(),
        false => group.confirm(&mut node_set, &preassigned).into_iter().map(Result::ok).collect(),
    };
    for node in future_nodes.iter().flatten() {
        *simulation.assigned.entry(*node).or_default() += 1;
    }
    let has_no_room = |at: usize| future_nodes.get(at).is_none_or(Option::is_none);
    let blocked = replacements.iter().enumerate().filter(|(at, _)| has_no_room(*at));
    let old_tasks = blocked.filter_map(|(_, (_, old))| *old);
    old_tasks.filter(|old| simulation.replace(group, old)).map(|old| TaskKey::of(old)).collect()
}

/// The nodes as they will be once stopping and preempted tasks have ended.
pub(crate) struct PreemptionSimulation<'a> {
    view: &'a View,
    spec: &'a TaskTemplate,
    preempted: BTreeSet<TaskId>,
    /// The number of pending tasks of the spec that each node will get.
    assigned: BTreeMap<NodeId, u32>,
}

impl<'a> PreemptionSimulation<'a> {
    pub(crate) fn new(view: &'a View, spec: &'a TaskTemplate) -> Self {
        Self { view, spec, preempted: BTreeSet::new(), assigned: BTreeMap::new() }
    }

    /// Replaces a task by one of the spec on the same node. Returns `false`, and changes nothing, if that does not fit.
    pub(crate) fn replace(&mut self, group: &TaskGroup, old: &Task) -> bool {
        let Some(node) = old.node.and_then(|node| self.view.node(node)) else { return false };
        let (mut usage, mut service_tasks) = (ResourceUsage::default(), 0);
        // Counting the tasks of a node for each of its replicas takes quadratic time.
        if !competes_for_room(self.spec) {
            return group.accepts(&Candidate::new(Arc::clone(node), 0));
        }
        let stays = |task: &&Arc<Task>| {
            history::keeps_resources(task) && task.id != old.id && !self.preempted.contains(&task.id)
        };
        for task in self.view.tasks_on_node(node.id).filter(stays) {
            usage.add(
                &self
                    .view
                    .template(task.template_id())
                    .map(|spec| ResourceRequest::of(spec))
                    .unwrap_or_default(),
            );
            service_tasks += u32::from(task.service == old.service);
        }
        let mut candidate =
            Candidate { service_tasks, usage: Some(usage), ..Candidate::new(Arc::clone(node), 0) };
        let (assigned, request) = (self.assigned.entry(node.id).or_default(), ResourceRequest::of(self.spec));
        (0..*assigned).for_each(|_| candidate.add_task(&request));
        let fits = group.accepts(&candidate);
        if fits {
            *assigned += 1;
            self.preempted.insert(old.id);
        }
        fits
    }
}
