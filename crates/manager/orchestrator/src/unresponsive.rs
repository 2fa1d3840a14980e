//! Unresponsive replicas: their health check times out, and their nodes see no response to a client.
//!
//! A node cannot tell whether such a replica hangs, or is busy with long requests or a protocol that it does not observe. A spike
//! affects all replicas alike, so only a part of them is declared unhealthy at a time. Their nodes then stop them.

use std::sync::Arc;

use model::{CheckFailure, Service, Task, TaskState, UpdateState};

use crate::service_plan::{POLL_INTERVAL, ServicePlan};
use crate::slots::Slot;

/// Declares unresponsive replicas unhealthy, the oldest first, as long as half of the slots keep a ready task.
pub(crate) fn plan(service_plan: &mut ServicePlan<'_, '_>) {
    let tasks = service_plan.slots.iter().flat_map(|(_, slot)| slot.desired_tasks());
    let mut tasks: Vec<Arc<Task>> =
        tasks.filter(|task| task.is_unresponsive() && task.is_live()).cloned().collect();
    if tasks.is_empty() {
        return;
    }
    tasks.sort_by_key(|task| (task.meta.created_at, task.slot));
    let mut budget = disruption_budget(service_plan);
    for task in tasks {
        if budget > 0
            || is_monitored(&service_plan.service, &task)
            || mutant::is_active("unresponsive-all-stopped")
        {
            budget = budget.saturating_sub(1);
            let ServicePlan { slots, draft, .. } = service_plan;
            slots.edit(draft, &task, |task| task.status.check_failure = Some(CheckFailure::Unhealthy));
        }
    }
    // A replacement that becomes ready causes a pass only for its own slot.
    service_plan.wake_at(service_plan.env.now.plus(POLL_INTERVAL));
}

/// Returns the number of further slots that may be without a ready task. Those that wait for room do not count.
fn disruption_budget(service_plan: &ServicePlan<'_, '_>) -> usize {
    let slots = service_plan.slots.iter().map(|(_, slot)| slot);
    let (ready, unready): (Vec<&Slot>, Vec<_>) = slots
        .filter(|slot| has_place(slot))
        .partition(|slot| slot.desired_tasks().any(|task| task.is_ready()));
    usize::midpoint(ready.len(), unready.len()).max(1).saturating_sub(unready.len())
}

/// Returns `true` if the slot has a task on a node, or one that replaces such a task.
fn has_place(slot: &Slot) -> bool {
    slot.desired_tasks().any(|task| task.is_live())
        && slot.tasks().iter().any(|task| task.status.state >= TaskState::Assigned && task.node.is_some())
}

/// Returns `true` for a new task of an update, which must learn of the failure before it replaces further replicas.
fn is_monitored(service: &Service, task: &Task) -> bool {
    task.spec_version == service.spec_version
        && service.update_status.as_ref().is_some_and(|status| status.state == UpdateState::Updating)
}
