//! Readiness: the ports that a task without a health check has to listen on before it gets traffic.
//!
//! Images expose and services publish ports that their programs never open. So a task waits only for the ports that
//! ready replicas listen on: then there is evidence that the port is used, and a replica that can take the traffic.
//! A service that scales from zero also waits without such a replica, since proxies hold its traffic.
//!
//! Only a target port can fail an update. Any other port delays it: the next version may not use that port.

use std::sync::Arc;
use std::time::Duration;

use model::{ExpectedPorts, Listeners, PortSet, Service, ServiceId, Task, TaskState, Timestamp, UpdateOrder};
use store::{Draft, ServiceExtent, Touched, View};

use crate::rollout::{self, Replacement};
use crate::scope::Scope;
use crate::slots::Slot;

/// The number of replicas from which a new task gets its required ports, so that the cost of creating it is independent
/// of the size of the service. [`plan`] corrects the result.
const SAMPLE_SIZE: usize = 32;
/// The time within which ports count as opened together, by one task or by tasks that started together.
const SETTLE_TIME: Duration = Duration::from_millis(250);
/// The time that a listening task waits for further ports, which perhaps only an elected replica or an earlier version
/// opens.
const FURTHER_PORTS_TIMEOUT: Duration = Duration::from_secs(60);
/// The range from which Linux chooses a port for a program that names none.
const EPHEMERAL_PORTS: std::ops::RangeInclusive<u16> = 32_768..=60_999;
/// The customary port of gRPC, which is in that range.
const GRPC_PORT: u16 = 50_051;

/// Returns the ports for a new task of the service. A replacement may become a standby, for which no update must wait.
pub(crate) fn expected_ports(
    view: &View,
    service: &Service,
    is_replacement: bool,
) -> Option<Arc<ExpectedPorts>> {
    let targets = service.spec.target_ports();
    let served = served_ports(live_tasks(view, service.id).take(SAMPLE_SIZE));
    let required = if is_held(service, &served) { targets.clone() } else { served };
    let common = match is_replacement && has_standby(view, service.id) {
        true => PortSet::default(),
        false => common_ports(live_tasks(view, service.id).take(SAMPLE_SIZE)),
    };
    Some(ExpectedPorts { targets, required, common })
        .filter(|ports| *ports != ExpectedPorts::default())
        .map(Arc::new)
}

/// Returns `true` if a task runs, and an update or a move need not wait for its ports: it is ready, or the tasks before
/// it did not listen on them either, as with a standby replica.
pub(crate) fn has_started(slot: &Slot, task: &Task) -> bool {
    task.is_in_service() && missing_ports(slot, task).is_empty()
}

/// Returns `true` if a task has not [started](has_started) because of a target port.
pub(crate) fn lacks_target_port(slot: &Slot, task: &Task) -> bool {
    task.expected_ports.as_ref().is_some_and(|ports| missing_ports(slot, task).intersects(&ports.targets))
}

/// Returns the awaited ports on which a task before this one has listened; all of them if none was observed.
fn missing_ports(slot: &Slot, task: &Task) -> PortSet {
    let awaited = task.awaited_ports();
    let previous = || slot.before(task.id).iter().filter_map(|old| old.status.listeners.as_ref());
    if awaited.is_empty() || previous().next().is_none() {
        return awaited;
    }
    awaited.intersection(&previous().flat_map(|listeners| listeners.open.iter()).collect())
}

/// Returns `true` if a task has neither [started](has_started) nor ended.
pub(crate) fn is_starting(slot: &Slot, task: &Task) -> bool {
    !task.status.state.is_terminal() && !has_started(slot, task)
}

/// Corrects the required ports of running tasks after other replicas have begun or ceased to listen.
pub(crate) fn plan(draft: &mut Draft, id: ServiceId, scope: Scope<'_>, now: Timestamp) {
    if scope.tasks(draft.view(), id).all(|task| task.status.listeners.is_none()) {
        return;
    }
    let view = draft.view().clone();
    let Some(service) = view.service(id) else { return };
    let served = served_ports(live_tasks(&view, id));
    let mut next_due: Option<Timestamp> = None;
    for task in live_tasks(&view, id).filter(|task| task.status.state == TaskState::Running) {
        let Some((required, delay)) = correction(&view, service, task, &served) else { continue };
        let due = task.meta.updated_at.plus(delay);
        if delay.is_zero() || due <= now {
            let mut task = (**task).clone();
            Arc::make_mut(task.expected_ports.get_or_insert_default()).required = required;
            draft.put(task);
        } else {
            next_due = Some(next_due.map_or(due, |earlier| earlier.min(due)));
        }
    }
    if let Some(time) = next_due {
        draft.wake_at(time, Touched::for_service(id, ServiceExtent::Whole));
    }
}

/// Returns new required ports for a running task if they change its readiness, and the delay after the task's last change
/// from which they apply.
fn correction(view: &View, service: &Service, task: &Task, served: &PortSet) -> Option<(PortSet, Duration)> {
    // During a restart, the listeners are those of the former process.
    let Listeners { open, closed } = task.status.listeners.as_deref().filter(|_| !task.is_restarting())?;
    let missing = closed.intersection(served);
    if task.is_ready() {
        // A task that serves on any port stays in service.
        return (open.is_empty() && !missing.is_empty()).then_some((missing, SETTLE_TIME));
    }
    let targets = &task.expected_ports.as_ref()?.targets;
    let delay = if is_held(service, served) && closed.intersects(targets) {
        open.intersects(targets).then_some(SETTLE_TIME)?
    } else if missing.is_empty() {
        // No replica serves once the old task stops for a lock. The new one is no substitute until that lock is free, and
        // the update still has to judge its target ports.
        let waits_for_lock = |old: &Task| {
            Replacement { old, new: task }.may_wait_for_lock(view)
                && (old.is_stopping() || has_listened(old, &closed.intersection(targets)))
        };
        let is_needed = rollout::config_of(service).order == UpdateOrder::StartFirst
            && replaced_tasks(view, task).any(waits_for_lock);
        (!is_needed).then_some(Duration::ZERO)?
    } else {
        let is_needed =
            replaced_tasks(view, task).any(|old| has_listened(old, &missing.intersection(targets)));
        (!open.is_empty() && !is_needed).then_some(FURTHER_PORTS_TIMEOUT)?
    };
    Some((PortSet::default(), delay))
}

/// Returns the tasks of other versions in the slot of a task.
fn replaced_tasks<'a>(view: &'a View, task: &'a Task) -> impl Iterator<Item = &'a Task> {
    view.tasks_of_slot(task.service, task.slot)
        .map(|old| &**old)
        // All tasks of a global service have the number 0.
        .filter(|old| old.spec_version != task.spec_version && (task.slot != 0 || old.node == task.node))
}

fn has_listened(task: &Task, ports: &PortSet) -> bool {
    task.status.listeners.as_ref().is_some_and(|listeners| listeners.open.intersects(ports))
}

/// Returns `true` if proxies hold the traffic of the service until a replica is ready.
fn is_held(service: &Service, served: &PortSet) -> bool {
    served.is_empty() && service.spec.labels.extensions().autoscale.scales_from_zero()
}

fn live_tasks(view: &View, id: ServiceId) -> impl Iterator<Item = &Arc<Task>> {
    view.tasks_of_service(id).filter(|task| task.is_live())
}

/// Returns the ports on which any ready task listens.
fn served_ports<'a>(tasks: impl Iterator<Item = &'a Arc<Task>>) -> PortSet {
    let listeners = tasks.filter(|task| task.is_ready()).filter_map(|task| task.status.listeners.as_ref());
    listeners.flat_map(|listeners| listeners.open.iter()).collect()
}

/// Returns `true` if a replica neither listens nor waits to, or the one that is being replaced did not.
fn has_standby(view: &View, id: ServiceId) -> bool {
    let running = view
        .tasks_of_service(id)
        .filter(|task| task.status.state == TaskState::Running && task.desired_state < TaskState::Remove);
    running.take(SAMPLE_SIZE).any(|task| {
        task.awaited_ports().is_empty()
            && task.status.listeners.as_ref().is_none_or(|listeners| listeners.open.is_empty())
    })
}

/// Returns the ports on which all ready tasks listen that listen at all. An ephemeral port counts only if several have it.
fn common_ports<'a>(tasks: impl Iterator<Item = &'a Arc<Task>>) -> PortSet {
    let listeners = tasks.filter(|task| task.is_ready()).filter_map(|task| task.status.listeners.as_ref());
    let open: Vec<&PortSet> =
        listeners.map(|listeners| &listeners.open).filter(|open| !open.is_empty()).collect();
    match open.as_slice() {
        _ if mutant::is_active("undeclared-ports-ignored") => PortSet::default(),
        [] => PortSet::default(),
        [only] => only.iter().filter(|port| *port == GRPC_PORT || !EPHEMERAL_PORTS.contains(port)).collect(),
        [first, others @ ..] => {
            others.iter().fold(PortSet::clone(first), |common, open| common.intersection(open))
        }
    }
}
