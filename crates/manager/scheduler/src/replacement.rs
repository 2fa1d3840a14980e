//! The forecast of whether replicas can be replaced, which an update asks for before it stops them.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::{Node, ServiceId, Task, TaskId, TaskState, TaskTemplate, TaskTemplateId, Timestamp};
use store::{Draft, View};

use crate::group::{TaskGroup, group_by_volumes};
use crate::node_set::NodeSet;
use crate::preemption::PreemptionSimulation;
use crate::request::parse_constraints;
use crate::volume::Bindings;

/// Returns those of the running tasks whose successors with this spec would fit neither in their places nor elsewhere.
pub fn irreplaceable_tasks(
    view: &View,
    spec: TaskTemplateId,
    tasks: &[&Arc<Task>],
    now: Timestamp,
) -> BTreeSet<TaskId> {
    let Some(spec) = view.template(spec) else { return BTreeSet::new() };
    let irreplaceable = without_place(view, spec, tasks, now);
    if irreplaceable.is_empty() {
        return irreplaceable;
    }
    without_place(&without_leaving_tasks(view, spec.id.service), spec, tasks, now)
}

/// Stops the tasks of other services that their new constraints send away, so that two services can exchange their nodes.
fn without_leaving_tasks(view: &View, own: ServiceId) -> View {
    let mut draft = Draft::new(view.clone());
    for successor in view.pending_tasks().filter(|task| task.service != own && task.slot != 0) {
        let Some(spec) = view.template(successor.template_id()) else { continue };
        let constraints = parse_constraints(spec);
        let is_eligible = |node: &Arc<Node>| constraints.iter().all(|constraint| constraint.matches(node));
        for old in view.tasks_of_slot(successor.service, successor.slot).filter(|task| task.is_ready()) {
            let is_excluded =
                old.node.and_then(|node| view.node(node)).is_some_and(|node| !is_eligible(node));
            if is_excluded && view.nodes().any(is_eligible) {
                draft.put(Task { desired_state: TaskState::Shutdown, ..Task::clone(old) });
            }
        }
    }
    draft.view().clone()
}

fn without_place(
    view: &View,
    spec: &Arc<TaskTemplate>,
    tasks: &[&Arc<Task>],
    now: Timestamp,
) -> BTreeSet<TaskId> {
    let mut irreplaceable = BTreeSet::new();
    let mut simulation = PreemptionSimulation::new(view, spec);
    let mut node_set = NodeSet::without_stopping_tasks(view);
    for (volumes, mut tasks) in group_by_volumes(&Bindings::new(view), spec, tasks) {
        let group = TaskGroup::new(view, spec, volumes, now).tolerating_disk_pressure();
        tasks.retain(|task| !simulation.replace(&group, task));
        // The tasks of a global service have no slot numbers, and cannot move.
        let movable_count = tasks.iter().filter(|task| task.slot != 0).count();
        let moved_count =
            if movable_count == 0 { 0 } else { group.assign_nodes(&mut node_set, movable_count).len() };
        irreplaceable.extend(tasks[moved_count..].iter().map(|task| task.id));
    }
    irreplaceable
}
