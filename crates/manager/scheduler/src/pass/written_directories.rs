//! Lets a service grow beyond the node of a host directory that binds it only because it has written files there.

use std::sync::Arc;

use model::{Task, TaskTemplate};

use super::Pass;
use crate::group::TaskGroup;
use crate::is_available;
use crate::request::competes_for_room;
use crate::volume::{Location, is_single_replica};

impl<'a> Pass<'a> {
    /// Assigns further replicas, for which that node has no room, to other nodes. They have no files yet, and are bound to the
    /// directory of their own node. While the node is unavailable they wait, since they would serve in place of its replicas.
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
