//! The number of slots that an update replaces at a time.

use model::{ServiceSpec, UpdateOrder, UpdatePolicy};

use super::progress::UpdateProgress;
use crate::service_plan::ServicePlan;
use crate::slots::SlotKey;

/// The number of tasks that may start at a time for each new one that is ready.
const GROWTH_FACTOR: usize = 2;
/// A growing batch interrupts at most one in this number of replicas.
const INTERRUPTED_FRACTION: usize = 4;

/// Returns the slots to update next.
pub(super) fn next_slots(
    service_plan: &ServicePlan<'_, '_>,
    config: &UpdatePolicy,
    progress: &UpdateProgress,
) -> Vec<SlotKey> {
    let free = if config.has_growing_batches && !super::is_unproven(service_plan, config) {
        // The next batch starts while the tasks of the last one are still monitored.
        batch_size(service_plan, config.order).saturating_sub(progress.busy() - progress.overlapping)
    } else {
        let parallelism = usize::try_from(config.parallelism).ok().filter(|count| *count > 0);
        parallelism.unwrap_or(usize::MAX).saturating_sub(progress.busy())
    };
    progress.dirty.iter().copied().take(free).collect()
}

fn batch_size(service_plan: &ServicePlan<'_, '_>, order: UpdateOrder) -> usize {
    let ServicePlan { service, slots, .. } = service_plan;
    let tasks = slots.iter().flat_map(|(_, slot)| slot.desired_tasks());
    let ready_count =
        tasks.filter(|task| task.spec_version == service.spec_version && task.is_ready()).count();
    let mut size = ready_count * GROWTH_FACTOR;
    if order == UpdateOrder::StopFirst || may_need_old_place(&service.spec) {
        let used_slots = slots.iter().filter(|(_, slot)| slot.desired_tasks().next().is_some());
        size = size.min(used_slots.count() / INTERRUPTED_FRACTION);
    }
    size.max(1)
}

/// Returns `true` if the scheduler may stop an old task first, to make room for its successor.
fn may_need_old_place(spec: &ServiceSpec) -> bool {
    spec.task.reservations().is_some()
        || spec.task.placement.as_ref().is_some_and(|placement| placement.max_replicas > 0)
        || spec.endpoint.host_ports().next().is_some()
}
