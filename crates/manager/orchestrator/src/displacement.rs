//! Replicas that a drain, a reboot or the loss of a node has sent to nodes on which they cannot start.
//!
//! Such start errors use no restart attempts, so that the replica returns with its node. Each of these tasks is recorded as
//! stopped by the cluster, which passes the exemption on to the next one.

use std::sync::Arc;

use model::{EndCause, StopCause, StopRequest, Task, TaskState};

use crate::service_plan::ServicePlan;
use crate::slots::Slot;

/// Returns `true` if the task has failed only because the cluster has moved its replica.
pub(crate) fn is_displaced(slot: &Slot, task: &Task) -> bool {
    matches!(task.end_cause(), Some(EndCause::MissingBindSource | EndCause::HostPortInUse))
        && (task.is_stopped_for(StopCause::Cluster) || moved_predecessor(slot, task).is_some())
}

/// Returns the task before a replica that has yet to run, if the cluster or its host has ended it.
pub(crate) fn moved_predecessor<'a>(slot: &'a Slot, task: &Task) -> Option<&'a Arc<Task>> {
    let is_replica = !task.is_job && task.slot > 0;
    let is_starting = !task.desired_state.is_stop() && task.status.state != TaskState::Running;
    slot.before(task.id).first().filter(|old| {
        is_replica
            && is_starting
            && (old.is_stopped_for(StopCause::Cluster) || old.end_cause() == Some(EndCause::HostShutdown))
    })
}

/// Records the displacement of a task that is about to be replaced.
pub(crate) fn record(service_plan: &mut ServicePlan<'_, '_>, task: &Task) {
    let slot = service_plan.slots.get(service_plan.slots.key_of(task));
    if slot.is_some_and(|slot| is_displaced(slot, task)) {
        service_plan.slots.edit(service_plan.draft, task, |task| {
            task.stop_request = Some(StopRequest { cause: StopCause::Cluster, is_provisional: false });
        });
    }
}
