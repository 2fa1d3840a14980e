//! The tasks that a cutover concerns.

use std::sync::Arc;

use model::{Adoption, MountKind, NodeId, Task};
use store::View;

use super::{Replica, binding_names};

/// Returns the tasks on a node that have not ended, and are bound to its copy of a volume.
pub fn users_of_copy(view: &View, name: &str, node: NodeId) -> Vec<Arc<Task>> {
    let adoption = view.volume_binding(name).and_then(|binding| binding.adoption.as_ref());
    let is_user = |task: &Task| {
        adoption.is_some_and(|adoption| uses_original(view, adoption, task))
            || task.volumes.iter().any(|volume| volume.name == name)
            || volumes_of(view, task).is_some_and(|(_, names)| names.iter().any(|other| other == name))
    };
    view.tasks_on_node(node)
        .filter(|task| task.may_be_running() && !task.status.state.is_terminal() && is_user(task))
        .cloned()
        .collect()
}

/// Returns `true` if a task mounts the host path of an adoption. A later template has chosen that path again on purpose.
pub fn uses_original(view: &View, adoption: &Adoption, task: &Task) -> bool {
    view.template(task.template_id()).is_some_and(|template| {
        template.service_labels.get(model::STACK_LABEL) == Some(&adoption.stack)
            && adoption.completed_at.is_none_or(|time| template.meta.created_at <= time)
            && template.mounts().any(|mount| adoption.covers(mount))
    })
}

/// Returns the volume that is taking, or has taken, the place of a host path of a task.
fn adopting_volume(view: &View, task: &Task) -> Option<String> {
    view.template(task.template_id())?.mounts().find(|mount| matches!(mount.kind, MountKind::Bind(_)))?;
    let binding = view.volume_bindings().find(|binding| {
        binding.adoption.as_ref().is_some_and(|adoption| {
            let is_aborted = adoption.completed_at.is_none() && binding.cutover.is_none();
            !is_aborted && uses_original(view, adoption, task)
        })
    });
    binding.map(|binding| binding.name.clone())
}

/// Returns the volume for whose cutover a pending task waits.
pub(crate) fn awaited_cutover(view: &View, task: &Task) -> Option<String> {
    if let Some(name) = adopting_volume(view, task) {
        return Some(name);
    }
    let (replica, names) = volumes_of(view, task)?;
    names.into_iter().find(|name| {
        view.volume_binding(name).is_some_and(|binding| {
            binding.cutover.is_some_and(|cutover| {
                cutover.stops_replicas()
                    && binding.node_of(replica.name(), replica.slot).is_none_or(|node| node == cutover.node)
            })
        })
    })
}

fn volumes_of<'a>(view: &'a View, task: &Task) -> Option<(Replica<'a>, Vec<String>)> {
    let spec = view.template(task.template_id())?;
    let service = view.service(spec.source_service()).filter(|service| view.binds_replicas(&service.spec))?;
    Some((Replica::of(service, task.slot), binding_names(view, &service.spec, spec, task.slot)))
}
