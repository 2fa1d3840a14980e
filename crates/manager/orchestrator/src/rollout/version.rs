//! Whether the version in effect has been rolled out.

use model::{Service, Task, TaskState, Timestamp, UpdateState};
use store::View;

use super::{config_of, progress};

/// Returns `true` if the version in effect must not become the target of automatic rollbacks.
pub(crate) fn is_version_unproven(view: &View, service: &Service, now: Timestamp) -> bool {
    let is_paused = service.update_status.as_ref().is_some_and(|status| status.state.is_paused());
    let has_worked = || {
        let monitor = progress::monitor(&config_of(service));
        view.tasks_of_service(service.id)
            .any(|task| progress::has_passed_monitor(task, service, monitor, now))
    };
    has_unfinished_update(view, service) && (is_paused || !has_worked())
}

/// Returns `true` if an update is running, paused, or about to be started.
///
/// This concerns tasks, not the outcome of a revision: a forced update has no revision, and a paused one has a final state.
pub fn has_unfinished_update(view: &View, service: &Service) -> bool {
    if let Some(status) = &service.update_status {
        return matches!(status.state, UpdateState::Updating | UpdateState::Paused);
    }
    let is_newer =
        service.revisions.previous.as_ref().is_some_and(|previous| previous.version < service.spec_version);
    let is_updated =
        |task: &Task| task.spec_version == service.spec_version && task.status.state == TaskState::Running;
    service.follows_unfinished_update()
        || is_newer
            && !service.spec.mode.is_job()
            && view.tasks_of_service(service.id).any(|task| task.is_live() && !is_updated(task))
}
