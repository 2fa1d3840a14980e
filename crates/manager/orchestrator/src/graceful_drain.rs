//! Graceful drains: stateless replicas stop after their replacements have started, other replicas after jobs, and global
//! services last.

use std::sync::Arc;
use std::time::Duration;

use model::{DrainMode, Mode, Node, Task, TaskState};
use store::View;

use crate::eviction::SCHEDULING_TIMEOUT;
use crate::node_loss::{self, NodeLoss};
use crate::service_plan::ServicePlan;
use crate::{dependencies, readiness};

/// The interval at which a service checks the tasks of other services, whose changes do not cause a pass for it.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Returns `true` if the node of the task is up, and drained gracefully.
pub(crate) fn is_draining(view: &View, task: &Task) -> bool {
    let node = task.node.and_then(|node| view.node(node));
    node.is_some_and(|node| node.drain_mode == DrainMode::Graceful)
        && node_loss::loss_of(view, task) == Some(NodeLoss::Drained)
}

/// Returns `true` for a replica that serves until its replacement does. A task with data must not run twice.
pub(crate) fn starts_first(view: &View, task: &Task) -> bool {
    is_draining(view, task)
        && task.status.state == TaskState::Running
        && view.template(task.template_id()).is_some_and(|spec| spec.is_stateless())
}

/// Stops the replicas whose replacements have started, or find no node.
pub(crate) fn stop_replaced(service_plan: &mut ServicePlan<'_, '_>) {
    let (view, now) = (service_plan.view(), service_plan.env.now);
    let mut stops = Vec::new();
    for (_, slot) in service_plan.slots.iter() {
        let can_stay = |task: &&Arc<Task>| !service_plan.evictions.contains_key(&task.id);
        let replacements = || slot.desired_tasks().filter(can_stay);
        let has_started = replacements().any(|new| readiness::has_started(slot, new));
        let deadline = replacements()
            .find(|new| new.node.is_none())
            .map(|new| new.meta.created_at.plus(SCHEDULING_TIMEOUT));
        let old = slot.desired_tasks().filter(|old| is_draining(view, old));
        stops.extend(old.map(|old| (Arc::clone(old), has_started, deadline)));
    }
    for (old, has_started, deadline) in stops {
        if has_started || deadline.is_some_and(|time| time <= now) && !waits_for_jobs(service_plan, &old) {
            service_plan.stop(&old);
        } else if let Some(time) = deadline.filter(|time| *time > now) {
            service_plan.wake_at(time);
        }
    }
}

/// Returns `true` while a replica that would be unavailable stays for [jobs](jobs_using), such as a database for a migration.
pub(crate) fn waits_for_jobs(service_plan: &mut ServicePlan<'_, '_>, task: &Task) -> bool {
    let is_waiting = jobs_using(service_plan.view(), task).next().is_some();
    if is_waiting {
        service_plan.wake_at(service_plan.env.now.plus(POLL_INTERVAL));
    }
    is_waiting
}

/// Returns the started jobs that may need a replica of a gracefully drained node: those on that node, and those from before
/// the drain that depend on its service.
pub fn jobs_using<'a>(view: &'a View, replica: &'a Task) -> impl Iterator<Item = &'a Arc<Task>> {
    let is_serving = replica.status.state == TaskState::Running && is_draining(view, replica);
    let node = replica.node.and_then(|node| view.node(node)).filter(|_| is_serving);
    let tasks = node.into_iter().flat_map(move |node| {
        let jobs = view
            .services()
            .filter(|job| job.spec.mode.is_job() && dependencies::depends_on(view, job, replica.service));
        let dependent = jobs.flat_map(|job| view.tasks_of_service(job.id));
        view.tasks_on_node(node.id)
            .chain(dependent.filter(|task| task.meta.created_at <= node.meta.updated_at))
    });
    tasks.filter(|task| task.is_live() && task.desired_state == TaskState::Complete)
}

/// Returns `true` while the tasks of a global service stay on a drained node. They may collect the logs of the others.
pub(crate) fn keeps_global_tasks(service_plan: &mut ServicePlan<'_, '_>, node: &Node) -> bool {
    let view = service_plan.view();
    let is_awaited = |task: &Arc<Task>| {
        is_draining(view, task)
            && task.may_be_running()
            && !task.status.state.is_terminal()
            && view.service(task.service).is_some_and(|service| service.spec.mode != Mode::Global)
    };
    let is_waiting = node.drain_mode == DrainMode::Graceful && view.tasks_on_node(node.id).any(is_awaited);
    if is_waiting {
        service_plan.wake_at(service_plan.env.now.plus(POLL_INTERVAL));
    }
    is_waiting
}
