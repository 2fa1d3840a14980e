//! Unresponsive replicas: their health check times out, and their nodes see no response to a client.
//!
//! A node cannot tell whether such a replica hangs, or is busy with long requests or a protocol that it does not observe. A spike
//! affects all replicas alike, so only a part of them is declared unhealthy at a time. Their nodes then stop them.

use std::sync::Arc;

use model::{CheckFailure, EndCause, Task, TaskState};

use crate::rollout;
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
        if budget > 0 || is_monitored(service_plan, &task) {
            budget = budget.saturating_sub(1);
            let ServicePlan { slots, draft, .. } = service_plan;
            slots.edit(draft, &task, |task| task.status.check_failure = Some(CheckFailure::Unhealthy));
        }
    }
    // A replacement that becomes ready causes a pass only for its own slot.
    service_plan.wake_at(service_plan.env.now.plus(POLL_INTERVAL));
}

/// Returns the number of further slots that may be without a ready task.
fn disruption_budget(service_plan: &ServicePlan<'_, '_>) -> usize {
    let slots = service_plan.slots.iter().map(|(_, slot)| slot);
    let (ready, unready): (Vec<&Slot>, Vec<_>) = slots
        .filter(|slot| may_become_ready(slot))
        .partition(|slot| slot.desired_tasks().any(|task| task.is_ready()));
    usize::midpoint(ready.len(), unready.len()).max(1).saturating_sub(unready.len())
}

/// Returns `true` unless the slot waits for room or is in a crash loop. A replica that hangs would wait for it in vain.
fn may_become_ready(slot: &Slot) -> bool {
    let is_crash = |old: &Arc<Task>| {
        old.has_failed() && (old.running_since.is_none() || old.end_cause() != Some(EndCause::Unhealthy))
    };
    let has_had_node = slot.tasks().iter().any(|task| task.node.is_some());
    slot.desired_tasks().filter(|task| has_had_node && task.is_live() && !task.is_unschedulable()).any(
        |task| task.status.state == TaskState::Running || !slot.before(task.id).first().is_some_and(is_crash),
    )
}

/// Returns `true` in the monitoring period of an update's task. Its failure must stop the update.
fn is_monitored(service_plan: &ServicePlan<'_, '_>, task: &Task) -> bool {
    let ServicePlan { service, env, .. } = service_plan;
    task.spec_version == service.spec_version
        && service.has_update_in_progress()
        && env.now < rollout::running_since(task).plus(service.rollout_policy().monitor)
}
