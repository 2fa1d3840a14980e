//! Slots that wait for room, as those of a service that is scaled beyond the capacity of its cluster. They serve nobody,
//! so an update skips them, and replaces their tasks at once when it has completed.

use std::collections::BTreeSet;

use model::{Service, TaskState, UpdateOrder, UpdateState};
use store::View;

use crate::node_loss;
use crate::service_plan::ServicePlan;
use crate::slots::{Slot, SlotKey};

/// Returns `true` if no task of the slot has found a place, and the update is not what has taken it away. A rollback goes
/// on even then. `version_fits` says that the current version runs somewhere.
fn is_waiting(view: &View, service: &Service, slot: &Slot, version_fits: bool) -> bool {
    let Some(task) = slot.desired_tasks().next().filter(|_| is_unschedulable(slot)) else { return false };
    let Some(old) = view.predecessor(task) else { return true };
    let may_skip = service.update_status.as_ref().is_some_and(|status| {
        status.state == UpdateState::RollbackStarted || Some(old.meta.updated_at) < status.started_at
    });
    // With bound volumes, the update could otherwise stop a second member of a quorum.
    !view.binds_replicas(&service.spec)
        && (node_loss::loss_of(view, old).is_some() || version_fits && old.has_released_place() && may_skip)
}

fn is_unschedulable(slot: &Slot) -> bool {
    slot.desired_tasks().next().is_some() && slot.desired_tasks().all(|task| task.is_unschedulable())
}

/// Returns the slots that an update skips. If all wait, it skips none: it would prove nothing.
pub(super) fn skipped(service_plan: &ServicePlan<'_, '_>) -> BTreeSet<SlotKey> {
    let (view, service) = (service_plan.view(), &service_plan.service);
    let used = || service_plan.slots.iter().filter(|(_, slot)| slot.desired_tasks().next().is_some());
    let mut tasks = used().flat_map(|(_, slot)| slot.desired_tasks());
    let version_fits = tasks.any(|task| task.spec_version == service.spec_version && task.is_ready());
    let waiting = used().filter(|(_, slot)| is_waiting(view, service, slot, version_fits));
    let waiting: BTreeSet<SlotKey> = waiting.map(|(key, _)| key).collect();
    if waiting.len() < used().count() { waiting } else { BTreeSet::new() }
}

/// Updates a skipped slot. One that has never had a node starts anew, so that its history does not look like a move.
pub(super) fn update(service_plan: &mut ServicePlan<'_, '_>, key: SlotKey, order: UpdateOrder) {
    let Some(slot) = service_plan.slots.get(key) else { return };
    if slot.tasks().iter().all(|task| task.node.is_none()) {
        service_plan.remove(key);
        service_plan.create(key, TaskState::Running);
    } else if is_unschedulable(slot) {
        super::update_slot(service_plan, key, UpdateOrder::StopFirst);
    } else {
        super::update_slot(service_plan, key, order);
    }
}
