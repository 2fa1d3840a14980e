//! The placement of tasks whose service has written files to host directories.

use std::sync::Arc;

use model::{FormatVersion, Mount, NodeId, Service, Task, TaskTemplate, TaskVolume};

use super::Pass;
use crate::group::TaskGroup;
use crate::is_available;
use crate::request::competes_for_room;
use crate::volume::{Location, is_single_replica, last_started};

impl<'a> Pass<'a> {
    /// Assigns a single replica to the node of another one of its stack that mounts the same host directory, if it fits there.
    /// Otherwise each would be bound to the files that it writes on its own node.
    pub(super) fn follow_other_services(
        &mut self,
        group: &TaskGroup,
        spec: &TaskTemplate,
        tasks: &mut Vec<&'a Arc<Task>>,
    ) {
        let Some(node) = self.node_of_other_service(spec) else { return };
        tasks.retain(|task| {
            let fits =
                task.node.is_none() && group.confirm(&mut self.node_set, &[node]).iter().all(Result::is_ok);
            if fits {
                self.assign_to(group, spec, task, node);
            }
            !fits
        });
    }

    fn node_of_other_service(&self, spec: &TaskTemplate) -> Option<NodeId> {
        let view = self.view;
        spec.mounts().find_map(Mount::host_directory)?;
        let may_be_bound =
            |it: &&Arc<Service>| is_single_replica(it) && view.may_bind_written_directory(&it.spec);
        let own = view.service(spec.id.service).filter(may_be_bound)?;
        let stack = own.spec.stack()?;
        let reads_from = |reader: &Service, writer: &Service| {
            let mut written = writer.spec.mounts().filter_map(Mount::writable_host_directory);
            written.any(|path| reader.spec.mounts().any(|mount| mount.host_directory() == Some(path)))
        };
        let others = view.services_of_stack(stack).filter(|it| it.id != own.id);
        let mut sharing = others.filter(may_be_bound).filter(|it| reads_from(own, it) || reads_from(it, own));
        sharing.find_map(|other| {
            let placed = view.tasks_of_service(other.id).filter(|task| task.node.is_some());
            self.last_nodes
                .get(&other.id)
                .copied()
                .or(placed.max_by_key(|task| task.meta.created_at).and_then(|it| it.node))
        })
    }

    /// Lets the node also check the written directories that have no binding of their own: those of a global database, and
    /// those inside a listed directory.
    pub(super) fn add_directories_of_predecessor(
        &self,
        spec: &TaskTemplate,
        task: &Task,
        node: NodeId,
        volumes: &mut Vec<TaskVolume>,
    ) {
        let paths = Vec::from_iter(spec.mounts().filter_map(Mount::host_directory));
        let is_per_node = || {
            self.view.service(task.service).is_some_and(|it| it.spec.labels.extensions().has_volumes_per_node)
        };
        if paths.is_empty() || self.view.format() < FormatVersion::V7 || is_per_node() {
            return;
        }
        let of_slot =
            self.view.tasks_on_node(node).filter(|it| it.service == task.service && it.slot == task.slot);
        let last = last_started(of_slot).filter(|last| last.has_exclusive_mount() || !volumes.is_empty());
        let Some(last) = last else { return };
        let written = last.status.mounts.iter().flat_map(|report| &report.written_directories);
        for directory in written.chain(&last.volumes).filter(|it| paths.contains(&it.name.as_str())) {
            if volumes.iter().all(|volume| volume.name != directory.name) {
                volumes.push(directory.clone());
            }
        }
    }

    /// Assigns further replicas to other nodes if that of a written directory has no room. They have no files yet, and are bound
    /// to the directory of their own node. While the node is unavailable they wait, since they would serve in place of its replicas.
    pub(super) fn assign_without_written_directories(
        &mut self,
        group: &TaskGroup,
        spec: &Arc<TaskTemplate>,
        unassigned: &mut Vec<&'a Arc<Task>>,
    ) {
        let Some(service) = self.view.service(spec.id.service) else { return };
        if unassigned.is_empty() || is_single_replica(service) || !competes_for_room(spec) {
            return;
        }
        let saved = self.view.saved_directories(&service.spec, &spec.task.container.mounts);
        let (mut volumes, mut bindings) = (group.volumes().to_vec(), Vec::new());
        for volume in volumes.iter_mut().filter(|volume| !saved.contains(&volume.name)) {
            let Some(binding) = self.bindings.get(&volume.name).filter(|it| it.is_written) else { continue };
            let mut nodes = binding.copies.keys().map(|node| self.view.node(*node));
            if nodes.all(|node| node.is_some_and(|node| is_available(node))) {
                volume.location = Location::New;
                bindings.push(binding);
            }
        }
        if bindings.is_empty() {
            return;
        }
        // After a rename, the first slot has the files of the former service.
        let is_further = |task: &mut &Arc<Task>| {
            task.slot > 1 && bindings.iter().all(|it| it.node_of(&service.spec.name, task.slot).is_none())
        };
        let further = unassigned.extract_if(.., is_further).collect();
        unassigned.extend(self.assign(&TaskGroup::new(self.view, spec, volumes, self.now), spec, further));
    }
}
