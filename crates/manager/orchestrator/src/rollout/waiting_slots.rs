//! Slots that wait for room, as those of a service that is scaled beyond the capacity of its cluster. They serve nobody,
//! so an update skips them, and replaces their tasks at once when it has completed.

use std::collections::BTreeSet;

use model::{Service, TaskState, UpdateOrder};
use store::View;

use crate::node_loss;
use crate::service_plan::ServicePlan;
use crate::slots::{Slot, SlotKey};

/// Returns `true` if no task of the slot has found a place, and the slot has none of its own. A replica with a bound volume
/// has one even on a lost node: an update must not stop a second member of a quorum.
fn is_waiting(view: &View, service: &Service, slot: &Slot) -> bool {
    let Some(task) = slot.desired_tasks().next() else { return false };
    slot.desired_tasks().all(|task| task.is_unschedulable())
        && view
            .predecessor(task)
            .is_none_or(|old| node_loss::loss_of(view, old).is_some() && !service.spec.binds_volumes())
}

/// Returns the slots that an update skips. If all wait, it skips none: it would prove nothing.
pub(super) fn skipped(service_plan: &ServicePlan<'_, '_>) -> BTreeSet<SlotKey> {
    let used = || service_plan.slots.iter().filter(|(_, slot)| slot.desired_tasks().next().is_some());
    let waiting = used().filter(|(_, slot)| is_waiting(service_plan.view(), &service_plan.service, slot));
    let waiting: BTreeSet<SlotKey> = waiting.map(|(key, _)| key).collect();
    if waiting.len() < used().count() { waiting } else { BTreeSet::new() }
}

/// Updates a skipped slot. One that has never had a node starts anew, so that its history does not look like a move.
pub(super) fn update(service_plan: &mut ServicePlan<'_, '_>, key: SlotKey, order: UpdateOrder) {
    let Some(slot) = service_plan.slots.get(key) else { return };
    if slot.tasks().iter().all(|task| task.node.is_none()) {
        service_plan.remove(key);
        service_plan.create(key, TaskState::Running);
    } else if is_waiting(service_plan.view(), &service_plan.service, slot) {
        super::update_slot(service_plan, key, UpdateOrder::StopFirst);
    } else {
        super::update_slot(service_plan, key, order);
    }
}
