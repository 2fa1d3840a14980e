//! Graceful drains, in three steps:
//!
//! 1. Stateless replicas move, each by starting its replacement first. Jobs run to their end.
//! 2. Replicas that become unavailable stop, once no work in progress [may need them](users_of). Those with bound
//!    volumes also wait for the delay of the drain, since the host cannot be rebooted earlier.
//! 3. Global services stop.
//!
//! Every drain ends once its jobs have, whatever release, update, rollback or second drain runs beside it, and no stateless service
//! with room elsewhere is without a serving replica. Only a replica whose working version fails on other nodes holds a drain up.

mod updates;

use std::sync::Arc;

use model::{DrainMode, Mode, Node, RestartCondition, Service, Task, TaskState, Timestamp};
use store::View;

use crate::eviction::SCHEDULING_TIMEOUT;
use crate::node_loss::{self, NodeLoss};
use crate::service_plan::{POLL_INTERVAL, ServicePlan};
use crate::{dependencies, readiness, restart, rollout};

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
        && !view.is_exclusive_server(task)
        && view.template(task.template_id()).is_some_and(|spec| spec.is_stateless())
}

/// Stops the replicas whose replacements have passed the monitoring period, or find no node.
pub(crate) fn stop_replaced(service_plan: &mut ServicePlan<'_, '_>) {
    let (view, env, now) = (service_plan.view(), &service_plan.env, service_plan.env.now);
    let monitor = service_plan.service.rollout_policy().monitor;
    let protected = service_plan.protected_version();
    let mut stops = Vec::new();
    for (_, slot) in service_plan.slots.iter() {
        let Some(new) =
            slot.primary_tasks(protected).find(|task| !service_plan.evictions.contains_key(&task.id))
        else {
            continue;
        };
        let trusted_at = rollout::running_since(new).plus(monitor);
        let time = match new.node {
            None => new.meta.created_at.plus(SCHEDULING_TIMEOUT),
            Some(_) if !readiness::has_started(slot, new) => continue,
            Some(_) if env.is_stale(new, trusted_at) => now.plus(POLL_INTERVAL),
            Some(_) => trusted_at,
        };
        let old = slot
            .desired_tasks()
            .filter(|old| is_draining(view, old) && !rollout::is_left_to_update(service_plan, slot, old));
        stops.extend(old.map(|old| (Arc::clone(old), time, new.node.is_some())));
    }
    for (old, time, is_replaced) in stops {
        if time > now {
            service_plan.wake_at(time);
        } else if is_replaced || !is_in_use(service_plan, &old) {
            service_plan.stop(&old);
        }
    }
}

/// Returns `true` while a replica that would be unavailable stays for its [users](users_of), or for the delay.
pub(crate) fn is_in_use(service_plan: &mut ServicePlan<'_, '_>, replica: &Task) -> bool {
    if let Some(end) = delay_end(service_plan.view(), replica).filter(|end| service_plan.env.now < *end) {
        service_plan.wake_at(end);
        return true;
    }
    let is_waiting = users_of(service_plan.view(), replica).next().is_some();
    if is_waiting {
        service_plan.wake_at(service_plan.env.now.plus(POLL_INTERVAL));
    }
    is_waiting
}

/// Returns the time until which a replica that cannot leave its node serves during a drain.
fn delay_end(view: &View, replica: &Task) -> Option<Timestamp> {
    if replica.volumes.is_empty() || replica.status.state != TaskState::Running || !is_draining(view, replica)
    {
        return None;
    }
    view.node(replica.node?)?.drain_delay_end
}

/// Returns the services whose work in progress could fail without a replica of a gracefully drained node, such as a database:
/// the jobs and moving replicas of that node, the updates of dependent services, and their jobs from before the drain.
pub fn users_of<'a>(view: &'a View, replica: &'a Task) -> impl Iterator<Item = &'a Arc<Service>> {
    let is_serving =
        replica.status.state == TaskState::Running && is_draining(view, replica) && !is_moving(view, replica);
    let node = replica.node.and_then(|node| view.node(node)).filter(|_| is_serving);
    let users = node.into_iter().flat_map(move |node| {
        let local = view.tasks_on_node(node.id).filter(|task| is_started_job(task) || is_moving(view, task));
        let is_busy = |service: &Service| {
            let is_early_job =
                |task: &Arc<Task>| is_started_job(task) && task.meta.created_at <= node.meta.updated_at;
            updates::is_progressing(view, service, replica)
                || view.tasks_of_service(service.id).any(is_early_job)
        };
        let dependents = view.services().filter(move |service| {
            dependencies::depends_on(view, service, replica.service) && is_busy(service)
        });
        local
            .filter_map(|task| view.service(view.template(task.template_id())?.source_service()))
            .chain(dependents)
    });
    users.filter(|service| service.id != replica.service)
}

/// Returns `true` for a replica that an update leaves to the drain, which stops it after its users.
pub(crate) fn is_held(view: &View, service: &Service, task: &Task) -> bool {
    task.is_live()
        && task.spec_version != service.spec_version
        && is_draining(view, task)
        && !starts_first(view, task)
}

fn is_started_job(task: &Task) -> bool {
    task.is_live() && task.desired_state == TaskState::Complete
}

/// Returns `true` for a stateless replica that has not left its node yet, unless its replacement finds no other one.
fn is_moving(view: &View, task: &Task) -> bool {
    task.is_live()
        && starts_first(view, task)
        && view.service(task.service).is_some_and(|service| service.spec.replicas().is_some())
        && restart::policy_of(view, task).condition != RestartCondition::None
        && !view.tasks_of_slot(task.service, task.slot).any(|new| new.is_unschedulable())
}

/// Returns `true` while the tasks of a global service stay on a drained node. They may collect the logs of the others.
pub(crate) fn keeps_global_tasks(service_plan: &mut ServicePlan<'_, '_>, node: &Node) -> bool {
    let view = service_plan.view();
    let is_awaited = |task: &Arc<Task>| {
        is_draining(view, task)
            && task.may_be_running()
            && !task.status.state.is_terminal()
            && view
                .service(task.service)
                .map_or(is_started_job(task), |service| service.spec.mode != Mode::Global)
    };
    let is_waiting = node.drain_mode == DrainMode::Graceful && view.tasks_on_node(node.id).any(is_awaited);
    if is_waiting {
        service_plan.wake_at(service_plan.env.now.plus(POLL_INTERVAL));
    }
    is_waiting
}
