//! Replicated jobs, with a fixed number of tasks that run to completion.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::{Service, Task, TaskId, TaskState};
use store::{Draft, Env};

use crate::service_plan::ServicePlan;
use crate::slots::{Slot, SlotKey};
use crate::{cancelled_job, delayed_start, eviction, restart};

/// Plans a replicated job. Each of `total` slots, counted from 0, has to complete once, with at most `max_concurrent`
/// running at a time. An update runs all slots again.
pub(crate) fn plan(
    draft: &mut Draft,
    service: Arc<Service>,
    (max_concurrent, total): (u64, u64),
    excess_tasks: &BTreeSet<TaskId>,
    env: &mut Env<'_>,
) {
    let mut service_plan = ServicePlan::new(draft, service, env);
    service_plan.remove_other_versions();
    stop_completed_slots(&mut service_plan);
    service_plan.evictions = eviction::find_evictions(
        service_plan.view(),
        &service_plan.service,
        &service_plan.slots,
        excess_tasks,
    );
    restart::plan(&mut service_plan);
    eviction::plan(&mut service_plan);
    if cancelled_job::is_cancelled(service_plan.view(), &service_plan.service) {
        return cancelled_job::plan(&mut service_plan);
    }
    if !delayed_start::is_other_version_stopping(&service_plan) {
        start_slots(&mut service_plan, max_concurrent, total);
    }
    delayed_start::plan(&mut service_plan);
}

/// Shuts down the remaining tasks of completed slots. A task on a lost or drained node may complete after its
/// replacement was created.
fn stop_completed_slots(service_plan: &mut ServicePlan<'_, '_>) {
    let ended_well = |slot: &Slot| slot.tasks().iter().any(|task| task.status.state == TaskState::Complete);
    let slots = service_plan.slots.iter().filter(|(_, slot)| ended_well(slot));
    let unneeded: Vec<Arc<Task>> = slots.flat_map(|(_, slot)| slot.desired_tasks()).cloned().collect();
    for task in unneeded {
        service_plan.advance(&task, TaskState::Shutdown);
    }
}

/// Starts the lowest slots that were not tried yet, up to the concurrency limit. Slots that the restart policy gave
/// up are not started again.
fn start_slots(service_plan: &mut ServicePlan<'_, '_>, max_concurrent: u64, total: u64) {
    let active = service_plan.slots.iter().filter(|(_, slot)| slot.desired_tasks().next().is_some()).count();
    let free = usize::try_from(max_concurrent).unwrap_or(usize::MAX).saturating_sub(active);
    let numbers = 0..u32::try_from(total).unwrap_or(u32::MAX);
    let untried = numbers.map(SlotKey::Slot).filter(|key| service_plan.slots.get(*key).is_none());
    for key in untried.take(free).collect::<Vec<_>>() {
        service_plan.create(key, service_plan.started_state());
    }
}
