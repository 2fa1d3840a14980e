//! Decides what a new task inherits from the earlier tasks of its slot.

use std::sync::Arc;

use model::{Inheritance, NodeId, Service, ServiceSpec, Task, TaskId, TaskState};
use store::View;

/// Returns the inheritance of the next task of a slot, whose earlier tasks are ordered from the newest.
pub(crate) fn of_next_task(
    view: &View,
    service: &Service,
    slot: u32,
    earlier: &[Arc<Task>],
) -> Option<Arc<Inheritance>> {
    let spec = &service.spec;
    if spec.mode.is_job() {
        return None;
    }
    // A running task knows more than a replacement that has failed beside it.
    let running = earlier.iter().find(|task| task.status.state == TaskState::Running && task.is_live());
    let predecessor = running.or(earlier.first()).map(|task| &**task);
    let mut inheritance = Inheritance::default();
    if spec.may_lose_anonymous_data() {
        inheritance.anonymous_node = predecessor.and_then(anonymous_node);
    }
    // The running task may write its first file to a host directory after its successor has been placed.
    if spec.replicas() == Some(1)
        && view.may_bind_written_directory(spec)
        && spec.mounts().any(|mount| mount.writable_host_directory().is_some())
    {
        inheritance.anonymous_node = inheritance.anonymous_node.or(running.and_then(|task| task.node));
    }
    let kept = predecessor.and_then(Task::kept_hostname_id);
    if view.binds_replicas(spec) {
        let known = kept.or_else(|| scheduler::bound_hostname_id(view, service, slot));
        inheritance.hostname_id = Some(known.unwrap_or_else(|| TaskId::of_slot(&spec.name, slot)));
    } else {
        inheritance.hostname_id = kept;
    }
    (inheritance != Inheritance::default()).then(|| Arc::new(inheritance))
}

fn anonymous_node(task: &Task) -> Option<NodeId> {
    // A task that has never run, as with a mistyped image, has not replaced the volumes of the one before it.
    let inherited = task.inherited().anonymous_node.filter(|_| task.running_since.is_none());
    inherited.or(task.node.filter(|_| task.has_anonymous_volume()))
}

/// Returns `true` if the next task needs the anonymous volumes of this one, and can never run beside it on their node.
pub(crate) fn blocks_successor(spec: &ServiceSpec, task: &Task) -> bool {
    let is_one_per_node = spec.endpoint.host_ports().any(|port| port.published != 0)
        || spec.task.placement.as_ref().is_some_and(|placement| placement.max_replicas == 1);
    is_one_per_node && spec.may_lose_anonymous_data() && !task.written_anonymous_targets().is_empty()
}
