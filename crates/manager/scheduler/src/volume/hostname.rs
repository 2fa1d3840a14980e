//! The host names of databases, which bindings keep while no task exists.

use model::{BoundDatabase, Mount, Service, ServiceSpec, Task, TaskId, VolumeBinding, is_host_directory};
use store::View;

use super::Bindings;
use super::names::binding_name;

/// Records the host name of a task with each of its databases that has none yet.
pub(super) fn record(bindings: &mut Bindings<'_>, spec: &ServiceSpec, task: &Task) {
    let view = bindings.view();
    let Some(report) = task.status.mounts.as_ref().filter(|_| !task.is_job) else {
        return;
    };
    let (slot, hostname_id) = (task.slot, task.inherited().hostname_id.unwrap_or(task.id));
    for target in &report.exclusive {
        if let Some(template) = view.template(task.template_id())
            && let Some(mount) = template.mount_at(target)
            // The view does not have a host path that this pass has bound.
            && let Some(name) = binding_name(view, spec, template, mount, slot).or(mount.host_path().map(str::to_owned))
            && bindings.get(&name).is_some_and(|binding| find(binding, mount, slot).is_none())
        {
            let location = mount.location().unwrap_or_default();
            bindings.edit(&name).databases.push(BoundDatabase {
                slot,
                location,
                target: target.clone(),
                hostname_id,
                is_nested: report.nested_databases.contains(target),
            });
        }
    }
}

/// Returns the id for the host name under which a database of a replica has run.
pub fn bound_hostname_id(view: &View, service: &Service, slot: u32) -> Option<TaskId> {
    let template = view.template(service.template_id())?;
    view.mounts_of(&service.spec).filter(|mount| !mount.read_only).find_map(|mount| {
        let name = binding_name(view, &service.spec, template, mount, slot)?;
        let binding = view.volume_binding(&name)?;
        if is_host_directory(&name) && has_other_database(view, binding, service) {
            return None;
        }
        find(binding, mount, slot)
    })
}

/// Returns `true` if the recorded host name may be that of another database, which has the same path on its own node.
fn has_other_database(view: &View, binding: &VolumeBinding, service: &Service) -> bool {
    let users = Vec::from_iter(binding.copies.values().flat_map(|copy| copy.replicas.keys()));
    let is_taken = users.iter().any(|name| view.service_by_name(name).is_some());
    binding.copies.len() > 1 || is_taken && !users.contains(&&service.spec.name)
}

fn find(binding: &VolumeBinding, mount: &Mount, slot: u32) -> Option<TaskId> {
    let is_mounted = |database: &&BoundDatabase| {
        database.slot == slot
            && mount.has_target(&database.target)
            && mount.location().as_ref() == Some(&database.location)
    };
    binding.databases.iter().find(is_mounted).map(|database| database.hostname_id)
}
