//! Slots that wait for room, as those of a service that is scaled beyond the capacity of its cluster. They serve nobody,
//! so an update replaces their tasks at once, and does not wait for the new ones.

use std::collections::BTreeSet;

use model::{Service, TaskState, UpdateOrder};
use store::View;

use super::progress;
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

/// Returns the slots for which an update does not wait. Without any replica that has a place, it proves nothing, and waits.
pub(super) fn ignored(service_plan: &ServicePlan<'_, '_>) -> BTreeSet<SlotKey> {
    let ServicePlan { service, slots, .. } = service_plan;
    let has_placed = slots.iter().flat_map(|(_, slot)| slot.desired_tasks()).any(|task| !task.is_pending());
    let waiting =
        slots.iter().filter(|(_, slot)| has_placed && is_waiting(service_plan.view(), service, slot));
    waiting.map(|(key, _)| key).collect()
}

/// Replaces the waiting tasks of other versions.
pub(super) fn update(service_plan: &mut ServicePlan<'_, '_>) {
    for (key, has_run) in find(service_plan, progress::is_dirty) {
        match has_run {
            true => super::update_slot(service_plan, key, UpdateOrder::StopFirst),
            false => recreate(service_plan, key),
        }
    }
}

/// Returns the waiting slots of a paused update to a version that works, so that further room does not start the failed one.
pub(super) fn revert(service_plan: &mut ServicePlan<'_, '_>) {
    let service = &service_plan.service;
    let state = service.update_status.as_ref().map(|status| status.state);
    let Some(state) = state.filter(|state| state.is_paused() && service.spec.replicas().is_some()) else {
        return;
    };
    let mut updated = find(service_plan, |slot, service| !progress::is_dirty(slot, service));
    updated.retain(|(_, has_run)| !has_run);
    if !updated.is_empty()
        && service_plan.serving_version(state).is_some_and(|version| version != service.spec_version)
    {
        updated.into_iter().for_each(|(key, _)| recreate(service_plan, key));
    }
}

/// Returns the waiting slots that satisfy a condition, each with whether it has ever had a node.
fn find(service_plan: &ServicePlan<'_, '_>, condition: fn(&Slot, &Service) -> bool) -> Vec<(SlotKey, bool)> {
    let (view, service) = (service_plan.view(), &service_plan.service);
    let slots = service_plan
        .slots
        .iter()
        .filter(|(_, slot)| is_waiting(view, service, slot) && condition(slot, service));
    slots
        .map(|(key, slot)| (key, slot.desired_tasks().any(|task| view.predecessor(task).is_some())))
        .collect()
}

/// Without a history, the slot counts as added by scaling.
fn recreate(service_plan: &mut ServicePlan<'_, '_>, key: SlotKey) {
    service_plan.remove(key);
    service_plan.create(key, TaskState::Running);
}
