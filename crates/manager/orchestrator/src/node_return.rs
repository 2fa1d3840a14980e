//! The tasks of a node that returns after it was down.
//!
//! Their stop is provisional until a replacement has taken over. A task that nothing has replaced,
//! such as a database with its volume, is kept.

use std::cmp::Reverse;
use std::sync::Arc;

use model::{NodeState, Service, ServiceId, StopCause, Task, TaskState, TaskVolume};
use store::{Draft, Env, ServiceExtent, Touched, View};

use crate::scope::Scope;
use crate::slots::Slots;
use crate::{graceful_drain, node_loss};

/// Returns `true` if the stop of this task is to be provisional.
pub(crate) fn may_return(view: &View, task: &Task) -> bool {
    let node = task.node.and_then(|node| view.node(node));
    // A job may have started without a report.
    let has_started = task.status.state
        >= if task.desired_state == TaskState::Complete { TaskState::Assigned } else { TaskState::Starting };
    node.is_some_and(|node| node.status.state == NodeState::Down)
        && task.is_live()
        && has_started
        // The next run would start beside it.
        && task.run.is_none()
        // A node that does not get the request would renew the lease.
        && view.template(task.template_id()).is_some_and(|spec| model::fencing_delay(spec).is_none())
}

/// Cancels or confirms the provisional stops of a service.
pub(crate) fn plan(draft: &mut Draft, id: ServiceId, scope: Scope<'_>, env: &Env<'_>) {
    let view = draft.view();
    let mut stopped: Vec<Arc<Task>> =
        scope.tasks(view, id).filter(|task| task.has_provisional_stop()).cloned().collect();
    let Some(service) = view.service(id).filter(|_| !stopped.is_empty()).cloned() else { return };
    let mut slots = Slots::of(view, &service, scope);
    stopped.sort_by_key(|task| Reverse(task.meta.created_at));
    for task in stopped {
        let slot = slots.get(slots.key_of(&task)).expect("the task is in this slot");
        let newer = slot.tasks().iter().take_while(|other| other.id != task.id);
        let others: Vec<Arc<Task>> =
            newer.chain(slot.before(task.id).iter().filter(|old| old.is_live())).cloned().collect();
        // Any replacement may have changed the data, whereas a stateless one counts only while it lives.
        let is_stateless =
            !task.is_job && draft.view().template(task.template_id()).is_some_and(|spec| spec.is_stateless());
        let is_replaced = others.iter().any(|other| has_started(other) && (other.is_live() || !is_stateless));
        if (is_stateless || !is_replaced) && !scheduler::has_returned(draft.view(), &task) {
            continue;
        }
        let is_superseded = |other: &Arc<Task>| {
            other.spec_version != task.spec_version || other.desired_state == TaskState::Complete
        };
        if is_replaced || others.iter().any(is_superseded) || !can_stay(draft.view(), &service, &task) {
            slots.edit(draft, &task, Task::confirm_stop);
        } else if env.is_stale(&task, env.now) {
            // After a reboot, the node is about to report the end of the task.
            draft.wake_at(env.now.plus(Env::SILENCE_POLL), Touched::for_service(id, ServiceExtent::Whole));
        } else if task.is_stopped_for(StopCause::Abandoned) && task.status.state < TaskState::Starting {
            // It has never started, and its release has failed.
            slots.edit(draft, &task, Task::confirm_stop);
        } else {
            others.iter().for_each(|replacement| slots.remove_task(draft, replacement));
            slots.edit(draft, &task, |task| *task = task.without_stop());
        }
    }
}

fn has_started(task: &Task) -> bool {
    task.running_since.is_some() || (TaskState::Starting..=TaskState::Complete).contains(&task.status.state)
}

/// Returns `false` if a user has meanwhile drained the node, or bound a volume of the task to another one.
fn can_stay(view: &View, service: &Service, task: &Task) -> bool {
    let slot = if task.is_job { 0 } else { task.slot };
    let is_bound_here = |volume: &TaskVolume| {
        view.volume_binding(&volume.name).and_then(|binding| binding.node_of(&service.spec.name, slot))
            == task.node
    };
    // A task that started before it was bound does not list its host directories.
    let directories = view.bound_directories(&service.spec, &service.spec.task.container.mounts);
    let mut nodes =
        directories.iter().filter_map(|path| view.volume_binding(path)?.node_of(&service.spec.name, slot));
    (node_loss::loss_of(view, task).is_none() || graceful_drain::is_draining(view, task))
        && task.volumes.iter().filter(|it| !model::is_host_directory(&it.name)).all(is_bound_here)
        && nodes.all(|node| Some(node) == task.node)
}
