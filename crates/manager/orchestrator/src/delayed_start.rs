//! Delayed starts: tasks that are prepared and wait for a restart delay or for the previous task to stop.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use model::{RestartPolicy, Service, ServiceId, Task, TaskId, TaskState, Timestamp, UpdateOrder};
use store::View;

use crate::rollout::Replacement;
use crate::scope::Scope;
use crate::service_plan::ServicePlan;
use crate::slots::{Slot, Slots};
use crate::{node_loss, restart, rollout};

/// Starts tasks whose delay is over and whose predecessors have stopped, unless their service waits for dependencies.
pub(crate) fn plan(service_plan: &mut ServicePlan<'_, '_>) {
    if service_plan.service.is_awaiting_dependencies() {
        return;
    }
    for task in delayed_tasks(&service_plan.slots) {
        let key = service_plan.slots.key_of(&task);
        let slot = service_plan.slots.get(key).expect("the task is in this slot");
        let must_stop_first =
            |old: &Arc<Task>| rollout::awaits_stop(service_plan, Replacement { old, new: &task });
        if awaited_predecessor(service_plan.view(), &service_plan.service, slot, &task).is_some()
            || slot.before(task.id).iter().any(must_stop_first)
        {
            continue;
        }
        let start = delay_end(service_plan.view(), slot, &task);
        if start <= service_plan.env.now {
            service_plan.start(&task);
        } else {
            service_plan.wake_slot_at(key, start);
        }
    }
}

/// What a prepared task waits for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DelayedStart {
    /// The end of its restart delay. A task that ended before its start is replaced then.
    At(Timestamp),
    /// The end of this task.
    After(TaskId),
}

/// Returns the delayed tasks of a service.
pub fn delayed_starts(view: &View, service: ServiceId) -> BTreeMap<TaskId, DelayedStart> {
    let Some(service) = view.service(service) else { return BTreeMap::new() };
    let slots = Slots::of(view, service, Scope::All);
    let waiting = |(_, slot)| {
        let waiting = Slot::desired_tasks(slot).filter(|task| task.desired_state < TaskState::Running);
        waiting.map(move |task| match awaited_predecessor(view, service, slot, task) {
            Some(old) if task.is_live() => (task.id, DelayedStart::After(old)),
            Some(_) | None => (task.id, DelayedStart::At(delay_end(view, slot, task))),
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

/// Returns an earlier task of the replica that has to end first, however long that takes. A stateless replica with the order
/// start-first may run beside it.
pub(crate) fn awaited_predecessor(
    view: &View,
    service: &Service,
    slot: &Slot,
    task: &Task,
) -> Option<TaskId> {
    let mut earlier = slot.before(task.id).iter().filter(|old| old.desired_state.is_stop());
    let is_first = slot.before(task.id).iter().all(|old| old.running_since.is_none());
    let removed = || removed_singleton(view, service).filter(|_| is_first);
    let old = earlier.find(|old| !is_stopped(view, old)).or_else(removed)?;
    let may_overlap = service.rollout_policy().order == UpdateOrder::StartFirst
        && view.template(old.template_id()).is_some_and(|spec| spec.is_stateless());
    (!may_overlap).then_some(old.id)
}

/// Returns a task of a [singleton](rollout::is_singleton) that is still stopping after its slot was removed, as by
/// scaling to zero and back. With a bound volume, the node itself waits for the writer.
pub(crate) fn removed_singleton<'a>(view: &'a View, service: &Service) -> Option<&'a Arc<Task>> {
    let mut tasks = (rollout::is_singleton(service) && !view.binds_replicas(&service.spec))
        .then(|| view.tasks_of_service(service.id))?;
    tasks.find(|old| old.desired_state == TaskState::Remove && !is_stopped(view, old))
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
    use testkit::notation::parse;

    use super::*;

    #[test]
    fn task_waits_only_for_a_predecessor_that_its_node_has_got() {
        for (state, waits) in [("pending", false), ("assigned", true)] {
            let view = parse(&format!(
                "node a | web global v2 : 0→a {state} v1 to-shutdown made=9s, 0→a ready to-ready made=1s"
            ));

            let starts = delayed_starts(&view, view.service_by_name("web").unwrap().id);

            assert_eq!(
                Vec::from_iter(starts.values().map(|start| matches!(start, DelayedStart::After(_)))),
                [waits],
                "{state}"
            );
        }
    }
}
