//! Global services, with one task on each node.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::{
    Availability, Constraint, Mode, Node, NodeId, NodeState, Run, Service, Task, TaskId, TaskState, Timestamp,
};
use store::{Draft, Env, View};

use crate::service_plan::ServicePlan;
use crate::slots::{Slot, SlotKey};
use crate::{delayed_start, graceful_drain, restart, rollout, unresponsive};

/// Plans a global service.
///
/// On nodes that currently accept no tasks, only unwanted tasks are shut down. A paused node keeps its tasks and gets
/// no new ones.
pub(crate) fn plan(
    draft: &mut Draft,
    service: Arc<Service>,
    excess_tasks: &BTreeSet<TaskId>,
    env: &mut Env<'_>,
) {
    let mut service_plan = ServicePlan::new(draft, service, env);
    rollout::check_failures(&mut service_plan);
    if service_plan.service.spec.mode != Mode::Global {
        return;
    }
    unresponsive::plan(&mut service_plan);
    let mut selector = NodeSelector::new(service_plan.view(), &service_plan.service);
    if rollout::must_wait(&mut service_plan) || rollout::is_placement_suspended(&service_plan.service) {
        selector.retained = nodes_matching_their_tasks(&service_plan);
    }
    exclude_nodes(&mut service_plan, &selector, excess_tasks);
    // An update would take the exit of a program that runs once for a failure.
    let newest = service_plan.slots.iter().filter_map(|(_, slot)| slot.newest());
    let runs_once = newest.map(|task| task.status.state).any(|state| state == TaskState::Complete);
    if !runs_once && service_plan.view().nodes().any(|node| selector.can_add_task(node)) {
        rollout::start_from_zero(&mut service_plan);
    }
    restart::plan(&mut service_plan);
    create_missing(&mut service_plan, &selector);
    rollout::plan(&mut service_plan);
    rollout::complete_without_tasks(&mut service_plan);
    delayed_start::plan(&mut service_plan);
}

/// Returns the nodes on which a global service or job may start tasks now.
pub fn eligible_nodes(view: &View, service: &Service) -> BTreeSet<NodeId> {
    let selector = NodeSelector::new(view, service);
    view.nodes().filter(|node| selector.can_add_task(node)).map(|node| node.id).collect()
}

/// Returns the nodes of a run of a scheduled job. Those that are reconnecting are included, since the run may be over
/// before they are ready.
pub(crate) fn nodes_of_run(view: &View, service: &Service, run: &Run) -> BTreeSet<NodeId> {
    let selector = NodeSelector::new(view, service);
    let existing = view.nodes().filter(|node| Some(node.meta.created_at) <= run.started_at);
    let active = existing.filter(|node| node.spec.availability == Availability::Active);
    active.filter(|node| selector.can_keep_task(node)).map(|node| node.id).collect()
}

/// Returns the nodes that match the constraints with which their tasks were created.
fn nodes_matching_their_tasks(service_plan: &ServicePlan<'_, '_>) -> BTreeSet<NodeId> {
    let view = service_plan.view();
    let tasks = service_plan.slots.iter().flat_map(|(_, slot)| slot.desired_tasks());
    let nodes = tasks.filter_map(|task| {
        let node = view.node(task.node?)?;
        let is_matching =
            view.template(task.template_id())?.task.placement.as_ref().is_none_or(|placement| {
                placement.parse_constraints().is_ok_and(|all| all.iter().all(|it| it.matches(node)))
            });
        is_matching.then_some(node.id)
    });
    nodes.collect()
}

/// Selects the nodes of a global service.
struct NodeSelector {
    constraints: Vec<Constraint>,
    /// The nodes to which the constraints do not apply yet, since the update waits for its image or is paused.
    retained: BTreeSet<NodeId>,
    /// The start of a job, which only runs on nodes that existed at that time, as in Swarm.
    started_at: Option<Timestamp>,
}

impl NodeSelector {
    fn new(view: &View, service: &Service) -> Self {
        let placement = service.spec.task.placement.as_ref();
        let constraints = placement.map(|placement| placement.constraints.as_slice()).unwrap_or_default();
        let spec = view.template(service.template_id()).filter(|_| service.spec.mode.is_job());
        Self {
            // `control` refuses constraints that do not parse.
            constraints: constraints.iter().filter_map(|text| text.parse().ok()).collect(),
            retained: BTreeSet::new(),
            started_at: spec.map(|spec| spec.meta.created_at),
        }
    }

    fn matches_constraints(&self, node: &Node) -> bool {
        self.retained.contains(&node.id) || self.constraints.iter().all(|constraint| constraint.matches(node))
    }

    /// Returns `true` if a task may stay on the node.
    fn can_keep_task(&self, node: &Node) -> bool {
        node.status.state != NodeState::Down
            && node.spec.availability != Availability::Drain
            && self.matches_constraints(node)
    }

    /// Returns `true` if a task should be created on the node.
    fn can_add_task(&self, node: &Node) -> bool {
        let is_ready = node.status.state == NodeState::Ready;
        let existed_at_start = self.started_at.is_none_or(|started_at| node.meta.created_at <= started_at);
        is_ready
            && existed_at_start
            && node.spec.availability == Availability::Active
            && self.matches_constraints(node)
    }
}

/// Shuts down tasks that must not stay on their nodes, and excludes nodes that accept no tasks from the rest of the
/// plan.
fn exclude_nodes(
    service_plan: &mut ServicePlan<'_, '_>,
    selector: &NodeSelector,
    excess_tasks: &BTreeSet<TaskId>,
) {
    for key in service_plan.slots.keys() {
        // A slot of a replicated service; `control` refuses changes of the mode.
        let SlotKey::Node(id) = key else { continue };
        let node = service_plan.view().node(id).cloned();
        match node {
            None => service_plan.remove(key),
            Some(node) if !selector.can_keep_task(&node) => {
                if !graceful_drain::keeps_global_tasks(service_plan, &node) {
                    shut_down(service_plan, key, |_| true);
                }
                service_plan.slots.exclude(key);
            }
            Some(node) => {
                // The replacement waits on the same node until there are enough resources.
                shut_down(service_plan, key, |task| excess_tasks.contains(&task.id));
                if !selector.can_add_task(&node) {
                    service_plan.slots.exclude(key);
                }
            }
        }
    }
}

fn shut_down(service_plan: &mut ServicePlan<'_, '_>, key: SlotKey, is_selected: impl Fn(&Task) -> bool) {
    let desired_tasks = service_plan.slots.get(key).into_iter().flat_map(Slot::desired_tasks);
    let selected: Vec<Arc<Task>> = desired_tasks.filter(|task| is_selected(task)).cloned().collect();
    selected.iter().for_each(|task| service_plan.stop(task));
}

/// Creates a task on each selected node without one.
fn create_missing(service_plan: &mut ServicePlan<'_, '_>, selector: &NodeSelector) {
    let nodes = service_plan.view().nodes().filter(|node| selector.can_add_task(node));
    let empty: Vec<NodeId> = nodes
        .filter(|node| {
            is_empty(
                service_plan.view(),
                &service_plan.service,
                service_plan.slots.get(SlotKey::Node(node.id)),
            )
        })
        .map(|node| node.id)
        .collect();
    for id in empty {
        let key = SlotKey::Node(id);
        let stops = |slot: &Slot| slot.tasks().iter().any(|task| !task.status.state.is_terminal());
        let has_stopping_task = service_plan.slots.get(key).is_some_and(stops);
        service_plan.create(key, if has_stopping_task { TaskState::Ready } else { TaskState::Running });
    }
}

/// Returns `true` if the slot has no desired task, none that may return, and no ended task of the current version that
/// must not be restarted.
fn is_empty(view: &View, service: &Service, slot: Option<&Slot>) -> bool {
    let Some(slot) = slot else { return true };
    let is_done = |newest: &Arc<Task>| {
        newest.spec_version == service.spec_version
            && newest.has_ended_unexpectedly()
            && !restart::can_restart(view, slot, newest)
    };
    slot.desired_tasks().next().is_none()
        && !slot.newest().is_some_and(is_done)
        && !slot.tasks().iter().any(|task| task.has_provisional_stop())
}
