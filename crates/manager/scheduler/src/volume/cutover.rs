//! The tasks that a cutover concerns.

use std::sync::Arc;

use model::{NodeId, Task};
use store::View;

use super::{Replica, binding_names};

/// Returns the tasks on a node that have not ended, and are bound to its copy of a volume.
pub fn users_of_copy(view: &View, name: &str, node: NodeId) -> Vec<Arc<Task>> {
    let is_user = |task: &Task| {
        task.volumes.iter().any(|volume| volume.name == name)
            || volumes_of(view, task).is_some_and(|(_, names)| names.iter().any(|other| other == name))
    };
    view.tasks_on_node(node)
        .filter(|task| task.may_be_running() && !task.status.state.is_terminal() && is_user(task))
        .cloned()
        .collect()
}

/// Returns the volume for whose cutover a pending task waits.
pub(crate) fn awaited_cutover(view: &View, task: &Task) -> Option<String> {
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
