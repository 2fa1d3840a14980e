//! Whether the version in effect has been rolled out.

use model::{Mount, Service, Task, TaskState, TaskTemplateId, Timestamp, UpdateState};
use store::View;

use super::progress;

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

/// Returns `true` if the version in effect has other files in a project volume than an earlier one.
pub fn has_other_project_files(view: &View, service: &Service, earlier: TaskTemplateId) -> bool {
    let differs = |old: &Mount| {
        let mut same_volume =
            service.spec.mounts().filter(|new| (&new.source, &new.target) == (&old.source, &old.target));
        old.project_source().is_some() && same_volume.any(|new| new.project_source() != old.project_source())
    };
    view.template(earlier).is_some_and(|template| template.task.container.mounts.iter().any(differs))
}

/// Returns `true` if all replicas of a running update have worked on their data for the monitoring period. They may have
/// converted it, so that no later rollback may skip their version.
pub(crate) fn has_taken_over_data(view: &View, service: &Service, now: Timestamp) -> bool {
    let monitor = service.rollout_policy().monitor;
    let mut live = view.tasks_of_service(service.id).filter(|task| task.is_live()).peekable();
    service.is_updating()
        && view.template(service.template_id()).is_some_and(|template| !template.is_stateless())
        && live.peek().is_some()
        && live.all(|task| progress::has_passed_monitor(task, service, monitor, now))
}
