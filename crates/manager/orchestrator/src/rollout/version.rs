//! The change to a new version, and the version to which it returns if it fails.

use model::{Service, ServiceSpec, SpecVersion, Task, TaskState, Timestamp, UpdateState};
use store::View;

use super::{config_of, progress};

/// Makes a new version the one in effect. The next plan of the service starts its update.
pub fn start_version(
    view: &View,
    service: &mut Service,
    (spec, version): (ServiceSpec, SpecVersion),
    now: Timestamp,
) {
    let is_paused = service.update_status.as_ref().is_some_and(|status| status.state.is_paused());
    let has_worked = || {
        let monitor = progress::monitor(&config_of(service));
        view.tasks_of_service(service.id)
            .any(|task| progress::has_passed_monitor(task, service, monitor, now))
    };
    let is_unproven = has_unfinished_update(view, service) && (is_paused || !has_worked());
    match is_unproven {
        true => service.keep_fallback(),
        false => service.clear_fallback(),
    }
    service.replace_spec(spec);
    service.revisions.active = service.revisions.pending.take();
    service.spec_version = version;
    service.update_status = None;
}

/// Returns `true` if an update is running, paused, or about to be started.
///
/// This concerns tasks, not the outcome of a revision: a forced update has no revision, and a paused one has a final state.
pub fn has_unfinished_update(view: &View, service: &Service) -> bool {
    if let Some(status) = &service.update_status {
        return matches!(status.state, UpdateState::Updating | UpdateState::Paused);
    }
    let is_newer = service.previous.as_ref().is_some_and(|previous| previous.1 < service.spec_version);
    let is_updated =
        |task: &Task| task.spec_version == service.spec_version && task.status.state == TaskState::Running;
    service.follows_unfinished_update()
        || is_newer
            && !service.spec.mode.is_job()
            && view.tasks_of_service(service.id).any(|task| task.is_live() && !is_updated(task))
}
