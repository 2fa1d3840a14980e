//! Scaling: adjusts the number of slots to the number of replicas.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use model::{Availability, NodeId, NodeState, Service, ServiceId, ServiceSpec, StopCause, Task, TaskState};
use store::View;

use crate::service_plan::{POLL_INTERVAL, ServicePlan};
use crate::slots::{Slot, SlotKey, Slots};
use crate::{delayed_start, restart};

/// Fills the lowest free slots, or removes surplus ones. The history of unused slots is deleted.
pub(crate) fn plan(service_plan: &mut ServicePlan<'_, '_>, replicas: u64) {
    let (occupied, ended): (Vec<u32>, Vec<u32>) =
        numbers(&service_plan.slots).into_iter().partition(|number| {
            service_plan
                .slots
                .get(SlotKey::Slot(*number))
                .is_some_and(|slot| is_occupied(service_plan.view(), slot))
        });
    let desired_count = usize::try_from(replicas).unwrap_or(usize::MAX);
    let mut filled = Vec::new();
    if occupied.len() > desired_count {
        // Data belongs to slot numbers. The lowest ones stay, as they are those of a service that is created again.
        let victims = match service_plan.view().binds_replicas(&service_plan.service.spec) {
            true => occupied[desired_count..].to_vec(),
            false => surplus_slots(service_plan, &occupied, desired_count),
        };
        for victim in victims {
            remove(service_plan, SlotKey::Slot(victim));
        }
    } else {
        filled = free_numbers(&occupied).take(desired_count - occupied.len()).collect();
        fill(service_plan, &filled, &ended);
    }
    for number in ended.into_iter().filter(|number| filled.binary_search(number).is_err()) {
        service_plan.remove(SlotKey::Slot(number));
    }
    end_extended_drains(service_plan);
}

/// Returns the slots to remove. Those with the protected version are the last.
fn surplus_slots(service_plan: &ServicePlan<'_, '_>, occupied: &[u32], desired_count: usize) -> Vec<u32> {
    let protected = service_plan.protected_version();
    let (good, others): (Vec<u32>, Vec<u32>) = occupied.iter().partition(|number| {
        let slot = service_plan.slots.get(SlotKey::Slot(**number));
        slot.zip(protected).is_some_and(|(slot, version)| slot.has_version(version))
    });
    match desired_count.checked_sub(good.len()) {
        Some(rest) => slots_to_remove(service_plan, &others, rest),
        None => [others, slots_to_remove(service_plan, &good, desired_count)].concat(),
    }
}

/// Removes a surplus slot. A decision of the autoscaler is not urgent, so its running tasks get an extended drain.
fn remove(service_plan: &mut ServicePlan<'_, '_>, key: SlotKey) {
    let slot = service_plan.service.current_scaling_decision().and_then(|_| service_plan.slots.get(key));
    let tasks = slot.into_iter().flat_map(Slot::desired_tasks);
    let running: Vec<Task> =
        tasks.filter(|task| task.status.state == TaskState::Running).map(|task| Task::clone(task)).collect();
    service_plan.remove(key);
    for mut task in running {
        task.request_stop(TaskState::Remove, StopCause::Autoscaler);
        service_plan.draft.put(task);
    }
}

/// Ends the extended drains that are in the way: of a replica that waits, of an update, of the drain of a node, or of a user
/// who has stopped the service or its autoscaling.
fn end_extended_drains(service_plan: &mut ServicePlan<'_, '_>) {
    let (view, service) = (service_plan.view(), &service_plan.service);
    let tasks = || view.tasks_of_service(service.id);
    if !tasks().any(|task| task.has_extended_drain()) {
        return;
    }
    let has_waiting_replica = !is_scaled_up_by_load(view, service)
        && tasks().any(|task| {
            task.is_live() && task.status.state < TaskState::Starting && !task.status.err.is_empty()
        });
    let is_stopped = service.spec.replicas() == Some(0) && service.current_scaling_decision().is_none();
    let ends_all = has_waiting_replica || is_stopped || service.spec.autoscale_bounds().is_none();
    let contested = contested_nodes(view, service);
    let is_in_the_way = |task: &Task| {
        let node = task.node.and_then(|node| view.node(node));
        let may_stay = node.is_some_and(|node| {
            node.spec.availability != Availability::Drain
                && node.status.state != NodeState::Down
                && !contested.contains(&node.id)
        });
        ends_all || !may_stay || task.spec_version != service.spec_version
    };
    let draining = tasks().filter(|task| task.has_extended_drain()).map(|task| Task::clone(task));
    let (ended, kept): (Vec<Task>, Vec<Task>) = draining.partition(is_in_the_way);
    for mut task in ended {
        task.request_stop(TaskState::Remove, StopCause::Cluster);
        service_plan.draft.put(task);
    }
    if !kept.is_empty() {
        // A replica that begins to wait causes a pass only over its own slot and service.
        service_plan.wake_at(service_plan.env.now.plus(POLL_INTERVAL));
    }
}

/// Returns `true` if the waiting replicas of a service that serves are those of the autoscaler, which cuts no request.
fn is_scaled_up_by_load(view: &View, service: &Service) -> bool {
    service.current_scaling_decision().is_some_and(|decision| decision.to > decision.from)
        && view.tasks_of_service(service.id).any(|task| task.is_live() && task.is_ready())
}

/// Returns the nodes on which a task of this service may hold what a waiting task of any service lacks.
fn contested_nodes(view: &View, service: &Service) -> BTreeSet<NodeId> {
    let waiting = view.pending_tasks().filter(|task| task.is_unschedulable());
    let waiting: BTreeSet<(ServiceId, TaskState)> =
        waiting.map(|task| (task.service, task.status.state)).collect();
    let mut nodes = BTreeSet::new();
    for (id, state) in waiting {
        let Some(other) = view.service(id).filter(|it| !is_scaled_up_by_load(view, it)) else { continue };
        let both = |has: fn(&ServiceSpec) -> bool| has(&service.spec) && has(&other.spec);
        if state == TaskState::New {
            let mut networks = service.spec.task.networks.iter();
            if networks.any(|own| other.spec.task.networks.iter().any(|it| it.target == own.target)) {
                return view.node_ids().collect();
            }
        } else if both(|spec| spec.task.reservations().is_some())
            || both(|spec| spec.endpoint.host_ports().next().is_some())
        {
            nodes.extend(crate::eligible_nodes(view, other));
        }
    }
    nodes
}

/// Creates a task in each of these slots. Slots without history are created in bulk, since no later step of this plan
/// depends on them.
fn fill(service_plan: &mut ServicePlan<'_, '_>, numbers: &[u32], ended: &[u32]) {
    let must_wait = delayed_start::removed_singleton(service_plan.view(), &service_plan.service).is_some();
    let desired = if must_wait { TaskState::Ready } else { TaskState::Running };
    if ended.is_empty() {
        service_plan.create_many(numbers, desired);
        return;
    }
    for number in numbers {
        service_plan.create(SlotKey::Slot(*number), desired);
    }
}

/// Returns `true` if the number of slots is right, provided that it was before.
pub(crate) fn is_scaled(service_plan: &ServicePlan<'_, '_>) -> bool {
    service_plan.slots.iter().all(|(_, slot)| is_occupied(service_plan.view(), slot))
}

fn numbers(slots: &Slots) -> Vec<u32> {
    let number = |key| match key {
        SlotKey::Slot(number) => Some(number),
        // A slot of a global service; `control` refuses changes of the mode.
        SlotKey::Node(_) => None,
    };
    slots.keys().into_iter().filter_map(number).collect()
}

/// Returns `true` if the slot has a desired task, or an ended one that must not be restarted.
fn is_occupied(view: &View, slot: &Slot) -> bool {
    let is_done = || slot.newest().is_some_and(|newest| !restart::can_restart(view, slot, newest));
    slot.desired_tasks().next().is_some() || is_done()
}

/// Returns the unoccupied slot numbers from 1, lowest first.
fn free_numbers(occupied: &[u32]) -> impl Iterator<Item = u32> {
    let mut occupied = occupied.iter().copied().peekable();
    (1..=u32::MAX).filter(move |number| occupied.next_if_eq(number).is_none())
}

/// Returns the slots to remove so that only `kept_count` remain, in the order of removal.
///
/// Slots that are not ready go first, wherever they are, then those with the version of a paused update, which may only be
/// between two crashes. Otherwise the order is Swarm's: slots without a node or with two tasks, then the highest slots of
/// the nodes with the most tasks. Slots that the autoscaler has found idle precede busy ones, but the last one of each node
/// goes last, so that a passing request does not leave all replicas on one node.
fn slots_to_remove(service_plan: &ServicePlan<'_, '_>, occupied: &[u32], kept_count: usize) -> Vec<u32> {
    let ServicePlan { service, slots, .. } = service_plan;
    let is_paused = service.update_status.as_ref().is_some_and(|status| status.state.is_paused());
    let has_failed_version =
        |slot: &Slot| is_paused && slot.desired_tasks().all(|task| task.spec_version == service.spec_version);
    let slot =
        |number: &u32| slots.get(SlotKey::Slot(*number)).expect("occupied slots were taken from these");
    let decision = service.current_scaling_decision();
    let is_idle = |number: &u32| decision.is_some_and(|decision| decision.idle_slots.contains(number));
    let mut order: Vec<u32> = occupied.to_vec();
    order.sort_by_key(|number| (Reverse(is_ready(slot(number))), is_idle(number)));
    let mut on_node: BTreeMap<NodeId, usize> = BTreeMap::new();
    let mut ranked: Vec<(usize, u32)> = Vec::with_capacity(order.len());
    for number in order {
        let rank = match node_of(slot(&number)) {
            Some(node) => {
                let count = on_node.entry(node).or_default();
                *count += 1;
                *count
            }
            None => usize::MAX,
        };
        ranked.push((rank, number));
    }
    ranked.sort_by_cached_key(|(rank, number)| {
        (!is_ready(slot(number)), has_failed_version(slot(number)), *rank > 1, is_idle(number), *rank)
    });
    ranked[kept_count..].iter().rev().map(|(_, number)| *number).collect()
}

fn is_ready(slot: &Slot) -> bool {
    slot.desired_tasks().any(|task| task.is_ready())
}

/// Returns the node of the slot's only desired task.
fn node_of(slot: &Slot) -> Option<NodeId> {
    let mut desired_tasks = slot.desired_tasks();
    let task = desired_tasks.next()?;
    if desired_tasks.next().is_some() { None } else { task.node }
}
