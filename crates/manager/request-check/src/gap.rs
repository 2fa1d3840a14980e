//! The times in which responses say nothing about a new version: the planned gaps of a release, and the drain of old tasks.

use std::time::Duration;

use model::{Service, TaskState, Timestamp, UpdateOrder};
use store::View;

/// The time for which a task may refuse connections to a port that no earlier version has served.
const NEW_PORT_TIMEOUT: Duration = Duration::from_secs(60);
/// The longest wait for the end of an old task, whose node may be down.
const STOP_TIMEOUT: Duration = Duration::from_secs(60);

/// Returns the end of the last gap that concerns the update of a service; `now` if that is not known yet.
pub(crate) fn end(view: &View, service: &Service, now: Timestamp) -> Option<Timestamp> {
    of_backends(view, service, now).max(of_new_port(view, service))
}

/// Like [`end`], for the gaps of the other services of its stack.
pub(crate) fn of_backends(view: &View, service: &Service, now: Timestamp) -> Option<Timestamp> {
    let since = written_at(view, service);
    let stack = service.spec.stack().into_iter().flat_map(|stack| view.services_of_stack(stack));
    let backends = stack.filter(|other| other.id != service.id && !other.spec.has_proxied_requests());
    backends.filter_map(|backend| of_backend(view, backend, since, now)).max()
}

/// Returns the end of the gap of a server, such as a database, that is updated since this time. Files often do not declare
/// that a service depends on it.
fn of_backend(view: &View, backend: &Service, since: Timestamp, now: Timestamp) -> Option<Timestamp> {
    let started_at = backend.update_status.as_ref()?.started_at?;
    let tasks = || view.tasks_of_service(backend.id);
    let is_server =
        || tasks().flat_map(|task| &task.status.listeners).any(|listeners| !listeners.open.is_empty());
    if started_at < since || !is_server() {
        return None;
    }
    let ready = tasks().filter(|task| task.is_live() && task.is_ready());
    let ready_since = ready.map(|task| task.meta.updated_at).min();
    ready_since.or(backend.has_update_in_progress().then_some(now))
}

/// Returns the end of the planned gap of new tasks that get requests before they listen, as after a change of the port.
fn of_new_port(view: &View, service: &Service) -> Option<Timestamp> {
    let tasks = view
        .tasks_of_service(service.id)
        .filter(|task| task.spec_version == service.spec_version && task.is_live());
    let ends = tasks.filter_map(|task| {
        let (ports, listeners) = (task.expected_ports.as_ref()?, task.status.listeners.as_ref()?);
        if ports.required.intersects(&ports.targets) {
            return None;
        }
        let deadline = orchestrator::running_since(task).plus(NEW_PORT_TIMEOUT);
        // The report of the open port is normally the last write of the task.
        Some(if listeners.open.intersects(&ports.targets) {
            task.meta.updated_at.min(deadline)
        } else {
            deadline
        })
    });
    ends.max()
}

/// Returns the time at which the stopped tasks of a start-first update have ended; `now` while they drain. Until then, they
/// answer in the TCP connections that their clients keep.
pub(crate) fn of_kept_connections(view: &View, service: &Service, now: Timestamp) -> Option<Timestamp> {
    if service.spec.has_proxied_requests() || service.rollout_policy().order != UpdateOrder::StartFirst {
        return None;
    }
    let old = view.tasks_of_service(service.id).filter(|task| task.spec_version != service.spec_version);
    let ends = old.filter(|task| task.desired_state.is_stop()).map(|task| {
        if task.status.state == TaskState::Running {
            now.min(task.meta.updated_at.plus(STOP_TIMEOUT))
        } else {
            task.meta.updated_at
        }
    });
    ends.max()
}

/// Returns the time at which the version in effect was written.
pub(crate) fn written_at(view: &View, service: &Service) -> Timestamp {
    view.template(service.template_id()).map_or(service.meta, |template| template.meta).created_at
}
