//! Readiness: the ports that a task has to listen on before it gets traffic. With a health check, only target ports count.
//!
//! Images expose and services publish ports that their programs never open. So a task waits only for ports whose use is
//! proven: ready replicas listen on them, or the revision before its update has served them.
//! A service that scales from zero also waits without such evidence, since proxies hold its traffic.
//!
//! Only a task that is [unreachable](is_unreachable) can fail an update. Any other port delays it: the next version may not
//! use that port.

use std::sync::Arc;
use std::time::Duration;

use model::{
    ExpectedPorts, PortMove, PortSet, Service, ServiceId, ServiceSpec, SpecVersion, Task, TaskState,
    Timestamp, UpdateOrder,
};
use store::{Draft, ServiceExtent, Touched, View};

use crate::revision::served_ports::before_update;
use crate::rollout::Replacement;
use crate::scope::Scope;
use crate::slots::Slot;

/// The number of replicas from which a new task gets its required ports, so that the cost of creating it is independent
/// of the size of the service. [`plan`] corrects the result.
const SAMPLE_SIZE: usize = 32;
/// The time within which ports count as opened together, by one task or by tasks that started together.
const SETTLE_TIME: Duration = Duration::from_millis(250);
/// The time that a listening task waits for further ports, and an update for ports that cannot fail it. Perhaps only an
/// elected replica or an earlier version opens them.
pub(crate) const FURTHER_PORTS_TIMEOUT: Duration = Duration::from_secs(60);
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
    let served_before = before_update(view, service);
    let targets = service.spec.target_ports().union(&served_before);
    let served = served_ports(live_tasks(view, service.id).take(SAMPLE_SIZE)).union(&served_before);
    let moves = if service.is_rolling_out() { view.port_moves(service) } else { Vec::new() };
    // The image may still expose a port that the update has moved.
    let is_left = |port: &u16| !targets.contains(*port) && moves.iter().any(|it| it.former == *port);
    let served: PortSet = served.iter().filter(|port| !is_left(port)).collect();
    let required = if is_held(service, &served) { targets.clone() } else { served };
    let common = match is_replacement && has_standby(view, service.id) {
        true => PortSet::default(),
        false => common_ports(live_tasks(view, service.id).take(SAMPLE_SIZE)),
    };
    // Even an empty list lets the node observe the ports of a dependency, which nothing has to declare.
    Some(ExpectedPorts { targets, required, common, moves })
        .filter(|ports| *ports != ExpectedPorts::default() || has_dependents(view, service))
        .map(Arc::new)
}

/// Returns the ports for a task of any version. An earlier one listens on the ports that the update has moved from.
pub(crate) fn for_version(ports: &Arc<ExpectedPorts>, version: SpecVersion) -> Arc<ExpectedPorts> {
    if ports.moves.iter().all(|it| it.version != version) {
        return Arc::clone(ports);
    }
    let [targets, required, common] = [&ports.targets, &ports.required, &ports.common]
        .map(|set| PortMove::ports_of(&ports.moves, version, set));
    Arc::new(ExpectedPorts { targets, required, common, moves: Vec::new() })
}

/// Returns a port on which a task listens instead of the one that its update has moved it to.
pub(crate) fn unmoved_port(task: &Task) -> Option<u16> {
    let (ports, open) = (task.expected_ports.as_ref()?, &task.status.listeners.as_ref()?.open);
    let is_unmoved = |it: &&PortMove| {
        open.contains(it.former)
            && !ports.targets.contains(it.former)
            && task.awaited_ports().contains(it.target)
    };
    ports.moves.iter().find(is_unmoved).map(|it| it.former)
}

/// Returns `true` if a service of the same stack depends on a server, or will once its release has written it.
fn has_dependents(view: &View, service: &Service) -> bool {
    let Some(stack) = service.spec.stack().filter(|_| !service.spec.mode.is_job()) else { return false };
    let stored = view.services_of_stack(stack).map(|other| other.requested_spec());
    stored.chain(view.queued_specs()).any(|other| other.depends_on(&service.spec.name))
}

/// Returns `true` if a task waits for a port on which it listens only at a loopback address.
pub(crate) fn awaits_port_on_loopback(task: &Task) -> bool {
    task.status.listeners.as_ref().is_some_and(|it| it.loopback.intersects(&task.awaited_ports()))
}

/// Says where a task listens instead, if it has opened a socket and accepts clients on none of its target ports.
/// A database does so for as long as it initializes its data, which must not be interrupted.
pub(crate) fn listens_elsewhere(spec: &ServiceSpec, task: &Task) -> Option<String> {
    let listeners = task.status.listeners.as_ref().filter(|_| !task.has_exclusive_mount())?;
    // The proxy answers redirects itself.
    let routed: PortSet =
        spec.routes().iter().filter(|route| !route.is_redirect()).map(|route| route.port).collect();
    let balanced: PortSet = spec.labels.extensions().traffic.balanced_ports.iter().copied().collect();
    let targets = spec.published_targets().union(&routed).union(&balanced);
    if targets.is_empty() || listeners.open.intersects(&targets) {
        return None;
    }
    let (loopback, others) = (listeners.loopback.intersection(&targets), without_ephemeral(&listeners.open));
    if !loopback.is_empty() {
        return Some(format!("does not listen on {loopback}, except on a loopback address"));
    }
    (!others.is_empty()).then(|| format!("does not listen on {targets}, but on {others}"))
}

/// Returns `true` if a task runs, and an update or a move need not wait for its ports: it is ready, or the tasks before
/// it did not listen on them either, as with a standby replica.
pub(crate) fn has_started(slot: &Slot, task: &Task) -> bool {
    task.is_in_service() && missing_ports(slot, task).is_empty()
}

/// Returns `true` if a task has not [started](has_started), and clients cannot use it.
pub(crate) fn lacks_target_port(spec: &ServiceSpec, slot: &Slot, task: &Task) -> bool {
    is_unreachable(spec, task, &missing_ports(slot, task))
}

/// Returns `true` if a route leads to one of the ports that a task lacks, or if one is published and the task has no other
/// published port. Files often keep publishing a port that the program has dropped. A service behind a frontend may move
/// to any other port, but has to open one.
fn is_unreachable(spec: &ServiceSpec, task: &Task, missing: &PortSet) -> bool {
    let published = spec.published_targets();
    let lacks_target = task.expected_ports.as_ref().is_some_and(|ports| missing.intersects(&ports.targets));
    let has_no_port =
        task.status.listeners.as_ref().is_some_and(|listeners| without_ephemeral(&listeners.open).is_empty());
    missing.intersects(&spec.routed_targets())
        || lacks_target && has_no_port && published.is_empty()
        || missing.intersects(&published) && !has_listened(task, &published)
}

/// Returns the awaited ports on which a task before this one has listened, also under a former number; all of them if none was observed.
fn missing_ports(slot: &Slot, task: &Task) -> PortSet {
    let awaited = task.awaited_ports();
    let previous = || slot.before(task.id).iter().filter_map(|old| old.status.listeners.as_ref());
    if awaited.is_empty() || previous().next().is_none() {
        return awaited;
    }
    let open: PortSet = previous().flat_map(|listeners| listeners.open.iter()).collect();
    let moves = task.expected_ports.iter().flat_map(|ports| &ports.moves);
    let moved: PortSet = moves.filter(|it| open.contains(it.former)).map(|it| it.target).collect();
    awaited.intersection(&open.union(&moved))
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
    let served_before = before_update(&view, service);
    let served_by_current =
        served_ports(live_tasks(&view, id).filter(|task| task.spec_version == service.spec_version));
    let evidence =
        Evidence { served: &served, served_by_current: &served_by_current, served_before: &served_before };
    let mut next_due: Option<Timestamp> = None;
    for task in live_tasks(&view, id).filter(|task| task.status.state == TaskState::Running) {
        let Some((required, delay)) = correction(&view, service, task, evidence) else {
            continue;
        };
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

/// The ports whose use is proven.
#[derive(Clone, Copy)]
struct Evidence<'a> {
    /// By the ready replicas.
    served: &'a PortSet,
    /// By those of them that have the current version.
    served_by_current: &'a PortSet,
    /// By the last good revision, during an update.
    served_before: &'a PortSet,
}

/// Returns new required ports for a running task if they change its readiness, and the delay after the task's last change
/// from which they apply.
fn correction(
    view: &View,
    service: &Service,
    task: &Task,
    evidence: Evidence<'_>,
) -> Option<(PortSet, Duration)> {
    // During a restart, the listeners are those of the former process.
    let listeners = task.status.listeners.as_deref().filter(|_| !task.is_restarting())?;
    // Its node reports no closed port of such a task.
    let (open, has_health_check) = (&listeners.open, listeners.closed.is_empty());
    let (closed, served) = (task.closed_ports(), &evidence.served.union(evidence.served_before));
    let missing = closed.intersection(served);
    if task.is_ready() {
        // A task that serves on any port, or passes its health check, stays in service.
        return (open.is_empty() && !has_health_check && !missing.is_empty())
            .then_some((missing, SETTLE_TIME));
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
        let is_needed = service.rollout_policy().order == UpdateOrder::StartFirst
            && replaced_tasks(view, task).any(waits_for_lock);
        (!is_needed).then_some(Duration::ZERO)?
    } else if has_health_check && missing.intersection(evidence.served_by_current) == missing {
        // The version works, so this replica may be its standby.
        FURTHER_PORTS_TIMEOUT
    } else {
        let listeners = replaced_tasks(view, task).filter_map(|old| old.status.listeners.as_ref());
        let replaced: PortSet = listeners.flat_map(|listeners| listeners.open.iter()).collect();
        let dropped = missing.intersection(&replaced.union(evidence.served_before));
        let is_needed = is_unreachable(&service.spec, task, &dropped);
        // Without another replica, the wait is an outage.
        let delay = if evidence.served.is_empty() { SETTLE_TIME } else { FURTHER_PORTS_TIMEOUT };
        (!open.is_empty() && !is_needed).then_some(delay)?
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
        [] => PortSet::default(),
        [only] => without_ephemeral(only),
        [first, others @ ..] => {
            others.iter().fold(PortSet::clone(first), |common, open| common.intersection(open))
        }
    }
}

pub(crate) fn without_ephemeral(ports: &PortSet) -> PortSet {
    ports.iter().filter(|port| *port == GRPC_PORT || !EPHEMERAL_PORTS.contains(port)).collect()
}
