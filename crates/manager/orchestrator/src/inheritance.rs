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
        inheritance.preferred_node = predecessor.and_then(node_with_anonymous_volumes);
    }
    if let Some(predecessor) = predecessor.filter(|_| view.may_bind_host_path(spec)) {
        inherit_host_directories(&mut inheritance, view, spec, predecessor);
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

fn node_with_anonymous_volumes(task: &Task) -> Option<NodeId> {
    // A task that has never run, as with a mistyped image, has not replaced the volumes of the one before it.
    let inherited = task.inherited().preferred_node.filter(|_| task.running_since.is_none());
    inherited.or(task.node.filter(|_| task.has_anonymous_volume()))
}

/// Passes on which host directories had files, so that no other node starts the replica on empty ones.
fn inherit_host_directories(
    inheritance: &mut Inheritance,
    view: &View,
    spec: &ServiceSpec,
    predecessor: &Task,
) {
    let (report, earlier) = (predecessor.status.mounts.as_deref(), predecessor.inherited());
    // A task that has no container has not seen the directories.
    let (filled, node) = match report {
        Some(report) => (&report.filled_directories[..], predecessor.node),
        None if predecessor.status.container.is_some() => (&[][..], predecessor.node),
        None => (&earlier.filled_directories[..], earlier.node_with_files),
    };
    let is_single = spec.replicas() == Some(1);
    // Several replicas that write have separate files on each node, such as logs, and must be able to fail over.
    let is_needed = |path: &&String| {
        spec.mounts()
            .any(|mount| mount.host_directory() == Some(path.as_str()) && (is_single || mount.read_only))
    };
    // A bound directory is left out: once a user has discarded its data, the replica must start on an empty one.
    let bound = view.bound_directories(spec, &spec.task.container.mounts);
    let unbound = filled.iter().filter(|path| !bound.contains(path));
    inheritance.filled_directories = unbound.filter(is_needed).cloned().collect();
    let needs_files = !inheritance.filled_directories.is_empty();
    inheritance.node_with_files = node.filter(|_| needs_files);

    let has_written = report.is_some_and(|report| !report.written_directories.is_empty());
    // A running task may write its first file after its successor has been placed.
    let may_write = predecessor.status.state == TaskState::Running
        && spec.mounts().any(|mount| mount.writable_host_directory().is_some());
    if has_written || is_single && (needs_files || may_write) {
        inheritance.preferred_node = inheritance.preferred_node.or(node);
    }
}

/// Returns `true` if the next task needs the anonymous volumes of this one, and can never run beside it on their node.
pub(crate) fn blocks_successor(spec: &ServiceSpec, task: &Task) -> bool {
    let is_one_per_node = spec.endpoint.host_ports().any(|port| port.published != 0)
        || spec.task.placement.as_ref().is_some_and(|placement| placement.max_replicas == 1);
    is_one_per_node && spec.may_lose_anonymous_data() && !task.written_anonymous_targets().is_empty()
}
