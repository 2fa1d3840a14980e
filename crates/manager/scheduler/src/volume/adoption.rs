//! Binds replicas whose tasks were placed without a binding: by an earlier release, with a volume per node, or before
//! their node found a database in an anonymous volume or host path, or written files in a host directory.

use std::collections::BTreeSet;
use std::sync::Arc;

use model::{
    CopyState, FormatVersion, Node, Service, ServiceId, StopCause, Task, TaskState, TaskVolume,
    is_host_directory, slot_volume_name,
};
use store::{Draft, TaskKey, Touched, View};

use super::{Bindings, Replica, bound_volume_names, hostname, is_single_replica};

/// Binds each replica without a binding to the copy that its last task has used.
pub(super) fn plan(draft: &mut Draft, touched: &Touched) {
    let view = draft.view();
    let (mut bindings, mut misplaced) = (Bindings::new(view), Vec::new());
    for service in affected_services(view, touched).into_iter().filter_map(|id| view.service(id)) {
        let (is_bound, may_bind) =
            (view.binds_replicas(&service.spec), view.may_bind_host_path(&service.spec));
        if !is_bound && !may_bind {
            continue;
        }
        let tasks: Vec<&Arc<Task>> = match touched.only_slots(service.id) {
            Some(slots) => slots.keys().flat_map(|slot| view.tasks_of_slot(service.id, *slot)).collect(),
            None => view.tasks_of_service(service.id).collect(),
        };
        for slot in tasks.chunk_by(|a, b| a.slot == b.slot) {
            if let Some(task) = last_started(slot.iter().copied()) {
                if is_bound {
                    adopt(&mut bindings, service, task);
                }
                if may_bind && !task.is_job {
                    adopt_databases(&mut bindings, service, task);
                    // A predecessor on the same node may have written its files as it stopped.
                    for writer in slot.iter().filter(|other| other.node == task.node) {
                        adopt_written_directories(&mut bindings, service, writer);
                    }
                    let successors = slot.iter().filter(|it| is_on_wrong_node(&bindings, service, task, it));
                    misplaced.extend(successors.map(|it| (TaskKey::of(it), ())));
                }
                hostname::record(&mut bindings, &service.spec, task);
            }
        }
    }
    bindings.into_changes().write(draft);
    draft.change_tasks(misplaced, |task, ()| task.request_stop(TaskState::Shutdown, StopCause::Cluster));
}

/// Returns `true` for a successor that waits for its start on another node, because it was placed before its predecessor
/// wrote the files that bind the replica. Some programs write only when they stop.
fn is_on_wrong_node(
    bindings: &Bindings<'_>,
    service: &Service,
    predecessor: &Task,
    successor: &Task,
) -> bool {
    let is_waiting = successor.desired_state == TaskState::Ready && successor.node.is_some();
    let mut written = predecessor.status.mounts.iter().flat_map(|report| &report.written_directories);
    let is_bound_elsewhere = |directory: &TaskVolume| {
        let node =
            bindings.get(&directory.name).and_then(|it| it.node_of(&service.spec.name, successor.slot));
        let is_still_written = || is_unsaved_directory(bindings.view(), service, &directory.name);
        node.is_some() && node != successor.node && is_still_written()
    };
    is_waiting
        && successor.volumes.iter().all(|it| !is_host_directory(&it.name))
        && written.any(is_bound_elsewhere)
}

/// Returns the newest task of a slot that has been started.
pub(crate) fn last_started<'a>(tasks: impl Iterator<Item = &'a Arc<Task>>) -> Option<&'a Arc<Task>> {
    let was_started = |task: &&Arc<Task>| {
        task.running_since.is_some()
            || matches!(task.status.state, TaskState::Starting | TaskState::Running | TaskState::Complete)
            // A task that failed early may not have been reported as running.
            || task.status.state == TaskState::Failed && task.status.container.is_some()
    };
    tasks
        .filter(was_started)
        .max_by_key(|task| (task.meta.created_at, !task.desired_state.is_stop(), task.id))
}

fn adopt(bindings: &mut Bindings<'_>, service: &Service, task: &Task) -> Option<()> {
    let view = bindings.view();
    let (node, replica) = (view.node(task.node?)?, Replica::of(service, task.slot));
    // A job that has ended follows the services that share its directory, and a removed slot needs none.
    let has_left = task.desired_state == TaskState::Remove || task.is_job && task.status.state.is_terminal();
    if let Some(template) = view.template(task.template_id()).filter(|_| !has_left) {
        let listed = service.spec.labels.extensions().host_directories.paths();
        for path in view.bound_directories(&service.spec, &template.task.container.mounts) {
            let binding = bindings.get(&path);
            // Without a label, only a database makes a copy. A reader on another node has an unrelated directory.
            let is_copy =
                listed.contains(&path) || binding.is_some_and(|it| it.copies.contains_key(&node.id));
            if is_copy && binding.is_none_or(|it| it.node_of(replica.name(), replica.slot).is_none()) {
                bindings.adopt_directory(&path, replica, node.id);
            }
        }
    }
    if !has_left
        && view.template(task.template_id())?.has_slot_volume()
        && view.has_implicit_slot_volume(&service.spec)
    {
        adopt_slot_volume(bindings, replica, task, node);
    }
    let names = match &*task.volumes {
        [] => bound_volume_names(view.template(task.template_id())?, task.slot),
        // Its bindings were released on purpose.
        _ if task.status.state.is_terminal() => return None,
        volumes => volumes.iter().map(|volume| volume.name.clone()).collect(),
    };
    for name in names.iter().filter(|name| node.has_volume(name)) {
        if bindings.get(name).is_none_or(|binding| binding.node_of(replica.name(), replica.slot).is_none()) {
            bindings.bind(name, replica, node.id);
        }
    }
    Some(())
}

/// Binds the host paths in which the node of a task has found a database, unless they are bound already.
fn adopt_databases(bindings: &mut Bindings<'_>, service: &Service, task: &Task) -> Option<()> {
    let view = bindings.view();
    let (node, template) = (task.node?, view.template(task.template_id())?);
    let replica = Replica::of(service, task.slot);
    let listed = &service.spec.labels.extensions().host_directories;
    for target in &task.status.mounts.as_ref()?.local_databases {
        if task.is_live()
            && let Some(mount) = template.mount_at(target)
            && let Some(path) = mount.host_path()
            && listed.mounted_by(std::slice::from_ref(mount)).is_empty()
            && bindings.get(path).is_none_or(|it| it.node_of(replica.name(), replica.slot).is_none())
        {
            bindings.adopt_directory(path, replica, node);
        }
    }
    Some(())
}

/// Binds a replica to the host directories in which its task has written files, and records the ids of bound ones.
///
/// Several replicas that can spread over nodes have separate files, such as logs, and stay free to move.
fn adopt_written_directories(bindings: &mut Bindings<'_>, service: &Service, task: &Task) -> Option<()> {
    let view = bindings.view();
    let (node, replica) = (view.node(task.node?)?.id, Replica::of(service, task.slot));
    // A user may have given up the directory of a node that is down.
    if view.format() < FormatVersion::V7 || task.desired_state == TaskState::Remove || !view.is_node_up(node)
    {
        return None;
    }
    let has_one_copy = is_single_replica(service) || view.node_count() == 1;
    for TaskVolume { name: path, id } in &task.status.mounts.as_ref()?.written_directories {
        let binding = bindings.get(path);
        match binding.and_then(|binding| binding.node_of(replica.name(), replica.slot)) {
            // The report of an ended task may be about a directory that a user has given up since.
            Some(bound) if bound != node || task.status.state.is_terminal() => continue,
            Some(_) if binding?.copies[&node].state.id() == *id => continue,
            Some(_) => {}
            None if is_unsaved_directory(view, service, path) && has_one_copy => {
                bindings.bind(path, replica, node);
                bindings.edit(path).is_written = true;
            }
            None => continue,
        }
        bindings.edit(path).copies.entry(node).or_default().state = CopyState::Created(*id);
    }
    Some(())
}

/// Returns `true` if a service writes to a host directory that no other rule binds.
fn is_unsaved_directory(view: &View, service: &Service, path: &str) -> bool {
    let mut mounts = service.spec.mounts().filter(|mount| mount.writable_host_directory() == Some(path));
    view.may_bind_written_directory(&service.spec)
        && mounts.any(|mount| view.saved_directories(&service.spec, std::slice::from_ref(mount)).is_empty())
}

/// Binds the slot volume into which a node has moved the anonymous volumes of a task.
fn adopt_slot_volume(bindings: &mut Bindings<'_>, replica: Replica<'_>, task: &Task, node: &Node) {
    let name = slot_volume_name(replica.name(), replica.slot);
    if task.is_live() && task.has_anonymous_volume() {
        // The task was placed without that volume, so a copy on another node is outdated.
        bindings.unbind_unless_on(&name, replica, node.id);
    }
    let was_placed = task.volumes.iter().any(|volume| volume.name == name);
    if !was_placed && bindings.get(&name).is_none() && node.has_volume(&name) {
        bindings.bind(&name, replica, node.id);
    }
}

fn affected_services(view: &View, touched: &Touched) -> BTreeSet<ServiceId> {
    let all = || view.services().map(|service| service.id).collect();
    let Touched::Only { services, nodes, networks: _, cluster: false } = touched else { return all() };
    let on_nodes = nodes.iter().flat_map(|node| view.tasks_on_node(*node)).map(|task| task.service);
    services.keys().copied().chain(on_nodes).collect()
}
