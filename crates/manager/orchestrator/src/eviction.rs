//! Eviction: moves tasks off nodes on which they must not stay. Only a few move at a time, so that their service
//! remains available.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use model::{
    Availability, Constraint, Service, ServiceId, Task, TaskId, TaskState, Timestamp, UpdateOrder, VirtualIp,
};
use store::View;

use crate::node_loss::{self, NodeLoss};
use crate::service_plan::ServicePlan;
use crate::slots::{Slot, SlotKey, Slots};
use crate::{graceful_drain, readiness, restart, rollout};

/// The time that a moved task has for each step until it runs. After it, the next task moves regardless.
const START_TIMEOUT: Duration = Duration::from_secs(60);
/// The time after which a moved task is considered unschedulable.
pub(crate) const SCHEDULING_TIMEOUT: Duration = Duration::from_secs(5);
/// The fraction of a service's tasks that may move at a time, unless its update settings allow more. It is small
/// enough for the other tasks to carry the load.
const MOVING_FRACTION: usize = 10;

/// The tasks to evict, with the reasons.
pub(crate) type Evictions = BTreeMap<TaskId, Reason>;

/// The reason for the eviction of a task.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Reason {
    /// The node has fewer resources than its tasks reserve.
    Overcommitted,
    /// The node is drained.
    Drained,
    /// The node does not match a constraint of the service any more.
    ConstraintViolated,
    /// A service asks for the address of the task as its virtual IP.
    AddressRequested,
}

/// Returns the tasks of the service to evict; `excess_tasks` are those that exceed the resources of their nodes.
pub(crate) fn find_evictions(
    view: &View,
    service: &Service,
    slots: &Slots,
    excess_tasks: &BTreeSet<TaskId>,
) -> Evictions {
    let placement = service.spec.task.placement.as_ref();
    let constraints = placement.map(|placement| placement.constraints.as_slice()).unwrap_or_default();
    // `control` refuses constraints that do not parse.
    let constraints: Vec<Constraint> = constraints.iter().filter_map(|text| text.parse().ok()).collect();
    let has_constraints = !constraints.is_empty() && !rollout::is_placement_suspended(service);
    let is_misplaced = |task: &Task| {
        // Tasks of another version are replaced by the update.
        let is_current = has_constraints && task.spec_version == service.spec_version;
        let node = task.node.and_then(|node| view.node(node)).filter(|_| is_current);
        node.filter(|node| node.spec.availability == Availability::Active)
            .is_some_and(|node| !constraints.iter().all(|constraint| constraint.matches(node)))
    };
    let awaited = view.awaited_virtual_ips();
    let reason = |task: &Task| match node_loss::loss_of(view, task) {
        Some(NodeLoss::Gone) => None,
        Some(NodeLoss::Drained) => Some(Reason::Drained),
        None if excess_tasks.contains(&task.id) => Some(Reason::Overcommitted),
        None if is_misplaced(task) => Some(Reason::ConstraintViolated),
        None => has_any_address(task, &awaited).then_some(Reason::AddressRequested),
    };
    let live = slots.iter().flat_map(|(_, slot)| slot.desired_tasks()).filter(|task| task.is_live());
    live.filter_map(|task| Some((task.id, reason(task)?))).collect()
}

/// Returns the services with a task whose address a service asks for.
pub(crate) fn services_with_requested_addresses(view: &View) -> BTreeSet<ServiceId> {
    let awaited = view.awaited_virtual_ips();
    if awaited.is_empty() {
        return BTreeSet::new();
    }
    let holders = view.tasks().filter(|task| task.is_live() && has_any_address(task, &awaited));
    holders.map(|task| task.service).collect()
}

fn has_any_address(task: &Task, awaited: &[(ServiceId, VirtualIp)]) -> bool {
    let is_held = |vip: &VirtualIp| {
        task.addresses.iter().any(|held| held.network == vip.network && held.address == vip.address)
    };
    awaited.iter().any(|(_, vip)| is_held(vip))
}

/// Moves as many of the evicted tasks as allowed now.
pub(crate) fn plan(service_plan: &mut ServicePlan<'_, '_>) {
    if service_plan.evictions.is_empty() {
        return;
    }
    leave_to_update(service_plan);
    shut_down_redundant(service_plan);
    move_new_tasks(service_plan);
    let protected = service_plan.protected_version();
    let mut left: Vec<(Reason, SlotKey)> = Vec::new();
    for (key, slot) in service_plan.slots.iter() {
        let reasons: Option<Vec<Reason>> =
            slot.primary_tasks(protected).map(|task| service_plan.evictions.get(&task.id).copied()).collect();
        // Slots with another task that can stay are skipped.
        left.extend(reasons.and_then(|reasons| reasons.into_iter().min()).map(|reason| (reason, key)));
    }
    left.sort_unstable();
    let order = service_plan.service.rollout_policy().order;
    let budget = MoveBudget::from_plan(service_plan);
    let mut free = budget.free;
    for (reason, key) in left {
        let slot = service_plan.slots.get(key).expect("the slot was taken from these");
        let Some(task) = rollout::most_advanced(slot.primary_tasks(protected)).cloned() else { continue };
        let view = service_plan.view();
        let starts_first = graceful_drain::starts_first(view, &task);
        let is_given_up = is_move_given_up(view, slot, &task);
        let is_free = free > 0 || task.status.state < TaskState::Running;
        let (can_restart, is_moving) = (restart::can_restart(view, slot, &task), moving_task(slot).is_some());
        let is_held = match starts_first && can_restart {
            true => is_given_up,
            false => graceful_drain::is_in_use(service_plan, &task),
        };
        if is_held {
            continue;
        }
        if !can_restart {
            service_plan.stop(&task);
            continue;
        }
        // Its replacement could start only on the drained node.
        let is_bound =
            reason == Reason::Drained && service_plan.view().binds_replicas(&service_plan.service.spec);
        let order = match (starts_first, is_given_up || is_bound) {
            (true, _) => UpdateOrder::StartFirst,
            (false, true) => UpdateOrder::StopFirst,
            (false, false) => order,
        };
        let may_move = match reason {
            // The reserved resources do not exist, so the old task must stop first, whatever the update order is.
            Reason::Overcommitted => {
                rollout::update_slot(service_plan, key, UpdateOrder::StopFirst);
                continue;
            }
            // The user wants the node to be empty, even if the tasks cannot run elsewhere.
            Reason::Drained => is_free || budget.is_stuck,
            // A task that violates a constraint is better than none.
            Reason::ConstraintViolated | Reason::AddressRequested => {
                is_free && !budget.is_stuck && !is_given_up
            }
        };
        if may_move {
            // A task that is already moving was counted before.
            free = free.saturating_sub(usize::from(!is_moving));
            rollout::update_slot(service_plan, key, order);
        } else if let Some(time) = budget.next_at {
            service_plan.wake_at(time);
        }
    }
    graceful_drain::stop_replaced(service_plan);
}

/// Drops the evictions of tasks that an update replaces instead.
fn leave_to_update(service_plan: &mut ServicePlan<'_, '_>) {
    let mut left = BTreeSet::new();
    for (_, slot) in service_plan.slots.iter() {
        let tasks = slot.desired_tasks().filter(|task| rollout::is_left_to_update(service_plan, slot, task));
        left.extend(tasks.map(|task| task.id));
    }
    service_plan.evictions.retain(|id, _| !left.contains(id));
}

/// Returns `true` if the replacements beside a task have used up their attempts since its node was last changed.
pub(crate) fn is_move_given_up(view: &View, slot: &Slot, task: &Task) -> bool {
    let changed_at = task.node.and_then(|node| view.node(node)).map(|node| node.meta.updated_at);
    slot.newest().is_some_and(|last| {
        last.has_ended_by_itself()
            && Some(last.meta.created_at) >= changed_at
            && !restart::can_restart(view, slot, last)
    })
}

/// Moves the new tasks of a start-first update off drained nodes at once, if the old ones can stay meanwhile.
fn move_new_tasks(service_plan: &mut ServicePlan<'_, '_>) {
    let ServicePlan { slots, evictions, .. } = &*service_plan;
    let drained = slots.iter().filter_map(|(key, slot)| {
        let new =
            slot.desired_tasks().next().filter(|new| evictions.get(&new.id) == Some(&Reason::Drained))?;
        let has_old = slot
            .desired_tasks()
            .any(|old| old.spec_version != new.spec_version && !evictions.contains_key(&old.id));
        has_old.then(|| (key, Arc::clone(new)))
    });
    for (key, new) in drained.collect::<Vec<_>>() {
        service_plan.stop(&new);
        service_plan.create(key, TaskState::Running);
    }
}

/// Shuts down tasks on overcommitted nodes if their slots have another task.
fn shut_down_redundant(service_plan: &mut ServicePlan<'_, '_>) {
    let protected = service_plan.protected_version();
    let is_excess = |task: &Arc<Task>| service_plan.evictions.get(&task.id) == Some(&Reason::Overcommitted);
    let slots = service_plan.slots.iter().filter(|(_, slot)| !slot.primary_tasks(protected).all(is_excess));
    let excess_tasks: Vec<Arc<Task>> =
        slots.flat_map(|(_, slot)| slot.desired_tasks()).filter(|task| is_excess(task)).cloned().collect();
    for task in excess_tasks {
        service_plan.stop(&task);
    }
}

/// The number of tasks that may move.
struct MoveBudget {
    free: usize,
    /// Set if a moved task finds no node.
    is_stuck: bool,
    /// The time at which the next task may move even if no moved task runs by then.
    next_at: Option<Timestamp>,
}

impl MoveBudget {
    fn from_plan(service_plan: &ServicePlan<'_, '_>) -> Self {
        let now = service_plan.env.now;
        let (mut moving_count, mut is_stuck, mut next_at) = (0, false, None::<Timestamp>);
        for (_, slot) in service_plan.slots.iter() {
            let Some(task) = moving_task(slot) else { continue };
            let wait = if task.node.is_none() { SCHEDULING_TIMEOUT } else { START_TIMEOUT };
            let end = task.status.at.plus(wait);
            if end > now {
                moving_count += 1;
                next_at = Some(next_at.map_or(end, |earlier| earlier.min(end)));
            } else {
                is_stuck |= task.node.is_none();
            }
        }
        let parallelism = match usize::try_from(service_plan.service.rollout_policy().parallelism) {
            Ok(0) | Err(_) => usize::MAX,
            Ok(parallelism) => parallelism,
        };
        let has_had_node = |slot: &Slot| slot.tasks().iter().any(|task| task.node.is_some());
        let placed_count = service_plan.slots.iter().filter(|(_, slot)| has_had_node(slot)).count();
        let allowed = parallelism.max(placed_count / MOVING_FRACTION);
        Self { free: allowed.saturating_sub(moving_count), is_stuck, next_at }
    }
}

/// Returns the slot's task that replaces a moved or updated one and does not run yet. A replacement of a failed task
/// does not count, since it may fail forever.
fn moving_task(slot: &Slot) -> Option<&Arc<Task>> {
    let task = slot.desired_tasks().find(|task| readiness::is_starting(slot, task))?;
    slot.before(task.id).first().filter(|previous| !previous.status.state.is_unrequested_end()).map(|_| task)
}
