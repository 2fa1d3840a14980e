//! Graceful drains: stateless replicas stop after their replacements have started, and global services stop last.

use std::sync::Arc;
use std::time::Duration;

use model::{DrainMode, Mode, Node, Task, TaskState};
use store::View;

use crate::eviction::SCHEDULING_TIMEOUT;
use crate::node_loss::{self, NodeLoss};
use crate::readiness;
use crate::service_plan::ServicePlan;

/// The interval at which a global service checks the tasks of other services, whose changes do not cause a pass for it.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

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
        let stop_time = |new: &Arc<Task>| match new.node {
            Some(_) => readiness::has_started(slot, new).then_some(now),
            None => Some(new.meta.created_at.plus(SCHEDULING_TIMEOUT)),
        };
        let Some(time) = slot.desired_tasks().filter(can_stay).filter_map(stop_time).min() else { continue };
        stops.extend(
            slot.desired_tasks().filter(|old| is_draining(view, old)).map(|old| (Arc::clone(old), time)),
        );
    }
    for (old, time) in stops {
        if time <= now { service_plan.stop(&old) } else { service_plan.wake_at(time) }
    }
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
