//! Delayed starts: tasks that are prepared and wait for a restart delay or for the previous task to stop.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use model::{RestartPolicy, ServiceId, Task, TaskId, TaskState, Timestamp};
use store::View;

use crate::scope::Scope;
use crate::service_plan::ServicePlan;
use crate::slots::{Slot, Slots};
use crate::{node_loss, restart};

/// The time that a delayed task waits for the previous one to stop, as in Swarm.
const OLD_TASK_TIMEOUT: Duration = Duration::from_secs(60);

/// Starts tasks whose delay is over and whose predecessors have stopped, unless their service waits for dependencies.
pub(crate) fn plan(service_plan: &mut ServicePlan<'_, '_>) {
    if service_plan.service.is_awaiting_dependencies {
        return;
    }
    for task in delayed_tasks(&service_plan.slots) {
        let key = service_plan.slots.key_of(&task);
        let slot = service_plan.slots.get(key).expect("the task is in this slot");
        let start = delay_end(service_plan.view(), slot, &task).max(old_task_deadline(
            service_plan.view(),
            slot,
            &task,
        ));
        if start <= service_plan.env.now {
            service_plan.start(&task);
        } else {
            service_plan.wake_slot_at(key, start);
        }
    }
}

/// Returns the delayed tasks of a service with their start times. For a task that ended before its start, it is the
/// time at which it is replaced.
pub fn delayed_starts(view: &View, service: ServiceId) -> BTreeMap<TaskId, Timestamp> {
    let Some(service) = view.service(service) else { return BTreeMap::new() };
    let slots = Slots::of(view, service, Scope::All);
    let waiting = |(_, slot)| {
        let waiting = Slot::desired_tasks(slot).filter(|task| task.desired_state < TaskState::Running);
        waiting.map(move |task| match task.status.state.is_terminal() {
            true => (task.id, delay_end(view, slot, task)),
            false => (task.id, delay_end(view, slot, task).max(old_task_deadline(view, slot, task))),
        })
    };
    slots.iter().flat_map(waiting).collect()
}

/// Returns the end of a task's restart delay.
pub(crate) fn delay_end(view: &View, slot: &Slot, task: &Task) -> Timestamp {
    let delay = slot.before(task.id).first().map(|old| restart_delay(view, old, task));
    task.meta.created_at.plus(delay.unwrap_or_default())
}

/// Returns the restart delay of a task that follows `old` in its slot.
///
/// Only a task that replaces an unrequested end of the same version is delayed. Tasks created by an update or an
/// eviction start immediately.
pub(crate) fn restart_delay(view: &View, old: &Task, task: &Task) -> Duration {
    let is_restart = old.spec_version == task.spec_version
        && old.has_ended_unexpectedly()
        && node_loss::loss_of(view, old).is_none();
    match is_restart {
        true => restart::policy_of(view, old).delay.unwrap_or(RestartPolicy::DELAY_DEFAULT),
        false => Duration::ZERO,
    }
}

/// Returns the time until which a task waits for its predecessors to stop.
fn old_task_deadline(view: &View, slot: &Slot, task: &Task) -> Timestamp {
    let created_at = task.meta.created_at;
    let mut stopping = slot.before(task.id).iter().filter(|old| old.desired_state.is_stop());
    if stopping.all(|old| is_stopped(view, old)) { created_at } else { created_at.plus(OLD_TASK_TIMEOUT) }
}

/// Returns `true` if the task is not running and never will, as far as can be known.
fn is_stopped(view: &View, task: &Task) -> bool {
    // A task of a global service has its node before it is assigned, and that node never reports its end.
    let is_unassigned = task.node.is_none() || task.status.state < TaskState::Assigned;
    task.status.state.is_terminal() || is_unassigned || node_loss::is_lost(view, task)
}

fn delayed_tasks(slots: &Slots) -> Vec<Arc<Task>> {
    let desired_tasks = slots.iter().flat_map(|(_, slot)| slot.desired_tasks());
    desired_tasks
        .filter(|task| task.desired_state < TaskState::Running && !task.status.state.is_terminal())
        .cloned()
        .collect()
}

#[cfg(test)]
mod tests {
    use testkit::notation::{NOW, parse};

    use super::*;

    #[test]
    fn task_waits_only_for_a_predecessor_that_its_node_has_got() {
        for (state, waits) in [("pending", false), ("assigned", true)] {
            let view = parse(&format!(
                "node a | web global v2 : 0→a {state} v1 to-shutdown made=9s, 0→a ready to-ready made=1s"
            ));

            let starts = delayed_starts(&view, view.service_by_name("web").unwrap().id);

            assert_eq!(Vec::from_iter(starts.values().map(|start| *start > NOW)), [waits], "{state}");
        }
    }
}
