//! The adoption of host paths by project volumes. It is a restore whose copies come from the node itself.
//!
//! 1. The original is only read, and stays.
//! 2. The copy is made after the replicas that use the path have stopped.
//! 3. One log entry binds all copies, and lets the services mount them instead of the paths. Before that entry, an error or an
//!    interruption starts the replicas as they were.
//! 4. No task of an earlier template starts on the original again (`scheduler`), and a rollback keeps the volume (`orchestrator`).

use std::collections::BTreeMap;
use std::sync::Arc;

use engine_json::PlannedAdoption;
use model::{
    Adoption, NodeId, RestoredVolume, ServiceSpec, Timestamp, VolumeAction, VolumeBinding, VolumeRestore,
};
use safety::{node_name, task_name};
use store::{Change, Object, View};

use super::in_use_error;
use crate::{Control, Error, OperationClient};

impl Control {
    /// Adopts the paths that the plan of a stack names, and returns the lines for the user. The caller has authorized that.
    pub async fn adopt_paths(
        &self,
        stack: &str,
        planned: &[PlannedAdoption],
        client: OperationClient<'_>,
    ) -> Result<Vec<String>, Error> {
        let requests = requests(stack, planned);
        let actions = requests.into_iter().map(VolumeAction::Restore).collect();
        let outcomes = self.run_operations(actions, client).await?;
        outcomes.check()?;
        let (view, mut lines) = (self.view(), Vec::new());
        for PlannedAdoption { volume, node_id, path, .. } in planned {
            let node = node_id.parse().map_or_else(|_| node_id.clone(), |id| node_name(&view, id));
            lines.push(format!(
                "Copied {path} on node {node} to volume {volume}; the original stays, and is no longer used"
            ));
        }
        lines.extend(outcomes.operations.iter().flat_map(|operation| operation.notes.clone()));
        Ok(lines)
    }

    /// Returns the updates after which the services mount the volumes of a restore instead of the paths that it adopts.
    pub(super) fn redirect_services(
        &self,
        view: &View,
        request: &VolumeRestore,
    ) -> Result<Vec<Change>, Error> {
        let mut changes = Vec::new();
        for spec in redirected(view, &request.volumes) {
            let service = crate::find::service(view, &spec.name)?;
            changes.extend(self.update_spec(view, service, &spec)?);
        }
        Ok(changes)
    }
}

/// Returns the specs that the services with the planned paths have after the adoption.
pub fn specs_after_adoption(view: &View, stack: &str, planned: &[PlannedAdoption]) -> Vec<ServiceSpec> {
    redirected(view, &Vec::from_iter(planned.iter().map(|it| restored_volume(stack, it))))
}

/// Returns a restore for each node.
pub(super) fn requests(stack: &str, planned: &[PlannedAdoption]) -> Vec<VolumeRestore> {
    let mut by_node: BTreeMap<&String, Vec<RestoredVolume>> = BTreeMap::new();
    for adoption in planned {
        by_node.entry(&adoption.node_id).or_default().push(restored_volume(stack, adoption));
    }
    let restores = by_node.into_iter();
    restores
        .map(|(node, volumes)| VolumeRestore { volumes, node: node.clone(), ..Default::default() })
        .collect()
}

fn restored_volume(stack: &str, planned: &PlannedAdoption) -> RestoredVolume {
    let PlannedAdoption { volume, node_id: _, path, is_file } = planned.clone();
    let adoption = Adoption { stack: stack.to_owned(), path: path.clone(), is_file, completed_at: None };
    RestoredVolume { name: volume, source: path, adoption: Some(adoption), ..RestoredVolume::default() }
}

fn redirected(view: &View, volumes: &[RestoredVolume]) -> Vec<ServiceSpec> {
    let adoptions = || volumes.iter().filter_map(|volume| Some((&volume.name, volume.adoption.as_ref()?)));
    let Some((_, first)) = adoptions().next() else { return Vec::new() };
    let mut specs = Vec::new();
    for service in view.services_of_stack(&first.stack) {
        let mut spec = service.requested_spec().clone();
        adoptions().for_each(|(volume, adoption)| adoption.redirect(volume, &mut spec));
        if spec != *service.requested_spec() {
            specs.push(spec);
        }
    }
    specs
}

/// Refuses a path with a task of the stack that the cutover on this node does not stop.
pub(super) fn check_tasks(view: &View, adoption: &Adoption, node: NodeId) -> Result<(), Error> {
    for task in view.tasks().filter(|task| task.is_live() && scheduler::uses_original(view, adoption, task)) {
        let Some(own_node) = task.node else { continue };
        let is_replica = view.service(task.service).is_some_and(|service| service.spec.replicas().is_some());
        if own_node != node || !is_replica {
            let help =
                "an adoption stops only the replicas on the node with the data, so stop this task first";
            return Err(in_use_error(view, &adoption.path, own_node, &task_name(view, task), help));
        }
    }
    Ok(())
}

/// Completes the adoptions in the changes that commit a restore.
pub(super) fn complete(view: &View, request: &VolumeRestore, changes: &mut [Change], now: Timestamp) {
    for change in changes.iter_mut().filter(|_| request.is_adoption()) {
        if let Change::Put(Object::VolumeBinding(binding)) = change {
            complete_binding(view, Arc::make_mut(binding), now);
        }
    }
}

/// The databases keep their host names, under which some store their data.
fn complete_binding(view: &View, binding: &mut VolumeBinding, now: Timestamp) {
    let Some(adoption) = &mut binding.adoption else { return };
    adoption.completed_at = Some(now);
    binding.databases.clear();
    for database in view.volume_bindings().flat_map(|other| &other.databases) {
        let location = match adoption.subpath(&database.location) {
            None => continue,
            Some("") => binding.name.clone(),
            Some(subpath) => format!("{}/{subpath}", binding.name),
        };
        binding.databases.push(model::BoundDatabase { location, ..database.clone() });
    }
}
