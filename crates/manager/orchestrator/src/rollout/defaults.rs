//! The meaning of the settings that a spec omits: what is safe for this service.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::{
    FailureAction, FormatVersion, Mount, MountKind, PredefinedNetwork, ReleaseFailureAction, ReleaseState,
    RevisionId, Service, Task, TaskState, UpdateDefaults, UpdateOrder, VolumeAccess,
};
use store::View;

use crate::readiness;

/// Returns the defaults of the update or rollback that a service has just begun, or else of its next update.
/// Format 6 has none.
pub fn update_defaults(view: &View, service: &Service) -> Option<UpdateDefaults> {
    if view.format() < FormatVersion::V7 {
        return None;
    }
    let pauses =
        service.is_updating() && (is_in_pausing_release(view, service) || has_never_served(view, service));
    let starts_first = service.spec.replicas().is_some()
        && serves_visitors(view, service)
        && can_run_twice(view, service)
        && !has_anonymous_data(view, service);
    Some(UpdateDefaults {
        failure_action: if pauses { FailureAction::Pause } else { FailureAction::Rollback },
        order: if starts_first { UpdateOrder::StartFirst } else { UpdateOrder::StopFirst },
    })
}

/// A forced update makes no revision, and is no part of the release that has succeeded before it.
fn is_in_pausing_release(view: &View, service: &Service) -> bool {
    let id = service.revisions.active.map(|number| RevisionId { service: service.id, number });
    let release = id.and_then(|id| view.release_of(view.revision(id)?));
    release.is_some_and(|release| {
        release.failure_action == ReleaseFailureAction::Pause && release.state != ReleaseState::Succeeded
    })
}

/// Returns `true` if a rollback would only return to a failed first deployment.
fn has_never_served(view: &View, service: &Service) -> bool {
    let number = service.revisions.before_update().and_then(|target| target.number);
    let target = number.and_then(|number| view.revision(RevisionId { service: service.id, number }));
    target.is_some_and(|target| target.state.is_failure() && target.served_ports.is_empty())
}

/// Returns `true` if proxies reach a service, directly or through services of its stack that depend on it.
fn serves_visitors(view: &View, service: &Service) -> bool {
    let (mut remaining, mut seen) = (vec![service], BTreeSet::from([service.id]));
    while let Some(next) = remaining.pop() {
        if next.spec.is_proxied() {
            return true;
        }
        let Some(stack) = next.spec.stack().filter(|_| listens(view, next)) else { continue };
        for client in view.services_of_stack(stack).filter(|other| other.spec.depends_on(&next.spec.name)) {
            if seen.insert(client.id) {
                remaining.push(client);
            }
        }
    }
    false
}

fn listens(view: &View, service: &Service) -> bool {
    let mut listeners = running_tasks(view, service).filter_map(|task| task.status.listeners.as_ref());
    listeners.any(|listeners| !readiness::without_ephemeral(&listeners.open).is_empty())
}

/// Returns `true` if a successor can run beside the replicas of a service, in an update or under a new name. No data then
/// gets a second writer for the first time, unless the spec asks for `start-first`.
pub fn can_run_twice(view: &View, service: &Service) -> bool {
    let spec = &service.spec;
    let mut networks = spec.task.networks.iter().map(|network| PredefinedNetwork::find(&network.target));
    let uses_host_ports =
        spec.endpoint.host_ports().next().is_some() || networks.any(|it| it == Some(PredefinedNetwork::Host));
    // Only nodes know what directories contain.
    let mut tasks = view.tasks_of_service(service.id).filter(|task| task.may_be_running());
    if uses_host_ports || tasks.any(|task| task.has_exclusive_mount()) {
        return false;
    }
    if spec.update.as_ref().is_some_and(|config| config.order == Some(UpdateOrder::StartFirst)) {
        return true;
    }
    let mut writable =
        view.mounts_of(spec).filter(|mount| is_writable_directory(mount) && !mount.source.is_empty());
    spec.labels.extensions().task.fencing_timeout.is_none()
        && writable.all(|mount| is_shared(view, service, mount))
}

/// Returns `true` if the next task of a slot may need a volume of its predecessor. Only nodes know those of the image.
fn has_anonymous_data(view: &View, service: &Service) -> bool {
    let spec = &service.spec;
    view.mounts_of(spec).any(|mount| is_writable_directory(mount) && mount.source.is_empty())
        || spec.may_lose_anonymous_data()
            && running_tasks(view, service).any(|task| task.has_anonymous_volume())
}

fn is_writable_directory(mount: &Mount) -> bool {
    !mount.read_only && matches!(mount.kind, MountKind::Volume(_) | MountKind::Bind(_))
}

/// Returns `true` if several replicas write to one copy of a directory.
fn is_shared(view: &View, service: &Service, mount: &Mount) -> bool {
    let is_per_task = mount.source.contains("{{");
    if is_per_task || service.spec.task.container.access_of(mount) == VolumeAccess::Exclusive {
        return false;
    }
    let writes = |task: &&Arc<Task>| {
        let mut mounts = view.template(task.template_id()).into_iter().flat_map(|template| template.mounts());
        mounts.any(|old| is_writable_directory(old) && old.is_same_directory(mount))
    };
    // Each node has its own copy, except of a remote file system.
    let mut first_writers = BTreeMap::new();
    running_tasks(view, service).filter(writes).any(|task| {
        let copy = task.node.filter(|_| mount.can_bind_replica());
        *first_writers.entry(copy).or_insert(task.slot) != task.slot
    })
}

fn running_tasks<'a>(view: &'a View, service: &'a Service) -> impl Iterator<Item = &'a Arc<Task>> {
    view.tasks_of_service(service.id).filter(|task| task.status.state == TaskState::Running)
}
