//! Replicas of the protected version that a drain cannot move. The update replaces them, since its version may run elsewhere.

use model::{Task, Timestamp};

use crate::node_loss::{self, NodeLoss};
use crate::revision::FAILURES_MAX;
use crate::service_plan::ServicePlan;
use crate::slots::Slot;
use crate::{eviction, graceful_drain};

/// Returns `true` if the replacements of a drained task find no node, or keep failing.
pub(super) fn is_stuck(service_plan: &ServicePlan<'_, '_>, slot: &Slot, old: &Task) -> bool {
    let view = service_plan.view();
    let cannot_run = |new: &Task| {
        // A graceful drain stops a replica that finds no node.
        new.is_unschedulable() && !graceful_drain::is_draining(view, old)
            || new.restarts.consecutive >= FAILURES_MAX && !new.is_ready()
    };
    drained_at(service_plan, old).is_some_and(|time| time < service_plan.env.now)
        && (eviction::is_move_given_up(view, slot, old)
            || slot.desired_tasks().any(|new| new.id != old.id && cannot_run(new)))
}

/// Returns `true` if a running update has begun to replace a task during its drain, as it does only with a
/// [stuck](is_stuck) one. The drain then leaves that task to the update.
pub(crate) fn is_left_to_update(service_plan: &ServicePlan<'_, '_>, slot: &Slot, old: &Task) -> bool {
    let Some(drained_at) = drained_at(service_plan, old) else { return false };
    service_plan.service.is_updating()
        && slot.desired_tasks().any(|new| {
            new.spec_version == service_plan.service.spec_version
                && new.meta.created_at > drained_at
                && !service_plan.evictions.contains_key(&new.id)
        })
        && service_plan.protected_version() == Some(old.spec_version)
}

/// Returns the time of the last change of the task's node, if that is drained.
fn drained_at(service_plan: &ServicePlan<'_, '_>, task: &Task) -> Option<Timestamp> {
    let view = service_plan.view();
    let node = view.node(task.node?)?;
    (node_loss::loss_of(view, task) == Some(NodeLoss::Drained)).then_some(node.meta.updated_at)
}
