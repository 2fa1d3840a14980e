//! The new images that a default rollback keeps, since the earlier ones may not be able to read the data any more.
//!
//! A task that has started counts as having written, until it has ended and its node has found its databases unchanged.

use image_reference::Reference;
use model::{
    EndCause, FormatVersion, Mount, Release, ReleaseFailureAction, ReleaseState, Revision, RevisionAction,
    RevisionState, STACK_IMAGE_PREFIX, Service, ServiceSpec, Task, TaskState, VerdictState, VolumeAccess,
};
use store::View;

use crate::may_call;
use crate::revision::{replaced_mounts, with_images};

/// Returns the end of the message about a failure, if a service must not get the image of an earlier spec back.
/// `failed` is the release whose rollback that would be.
pub fn kept_image_note(
    view: &View,
    service: &Service,
    earlier: &ServiceSpec,
    failed: Option<&Release>,
) -> Option<String> {
    let image = image_of(&service.spec);
    if image == image_of(earlier) {
        return None;
    }
    let has_written = shares_data(&service.spec, earlier) && may_have_written(view, service);
    let reason = if has_written && is_database(view, service) {
        "it may have converted its database"
    } else if is_built_in_cluster(view, &service.spec) {
        return None;
    } else if has_written && has_sqlite_file(view, service) {
        "it may have converted its SQLite file"
    } else if failed.is_some_and(|release| is_healthy_everywhere(view, release, image)) {
        "it is healthy, and may have converted its data"
    } else {
        return None;
    };
    Some(format!("; {} keeps its new image, since {reason}", service.spec.name))
}

/// Like [`kept_image_note`], for the rollback of a user who names no revision. It keeps only an image that has come with an
/// unsuccessful change without a failure action, so that it does not undo the decision of the default rollback.
pub(crate) fn still_kept_image_note(view: &View, service: &Service, earlier: &ServiceSpec) -> Option<String> {
    let has_present_image = |revision: &Revision| image_of(&revision.spec) == image_of(&service.spec);
    let revisions = Vec::from_iter(view.revisions_of_service(service.id));
    // A later rollback may have returned to the image, so that each of its introductions counts.
    let introductions =
        revisions.windows(2).filter(|it| !has_present_image(it[0]) && has_present_image(it[1]));
    let mut unsuccessful = introductions.map(|pair| pair[1]).filter(|it| is_unsuccessful_default(view, it));
    unsuccessful.find_map(|revision| {
        let release = view.release_of(revision).filter(|it| it.state == ReleaseState::Failed);
        kept_image_note(view, service, earlier, release.map(|it| &**it))
    })
}

/// Returns `true` for an update without a failure action that has not succeeded, or whose release has not.
fn is_unsuccessful_default(view: &View, revision: &Revision) -> bool {
    if revision.action != RevisionAction::Update {
        return false;
    }
    match view.release_of(revision) {
        Some(release) => {
            release.is_default_action
                && release.failure_action == ReleaseFailureAction::Rollback
                && release.state != ReleaseState::Succeeded
        }
        None => {
            view.format() >= FormatVersion::V7
                && revision.spec.update.as_ref().is_none_or(|config| config.failure_action.is_none())
                && revision.state != RevisionState::Succeeded
        }
    }
}

/// Returns the spec of a service that keeps its image. Only one that fails gets its earlier settings back, since the
/// image may not start with them.
pub fn spec_with_kept_image(view: &View, service: &Service, earlier: &ServiceSpec) -> ServiceSpec {
    let has_failed = view.latest_revision(service.id).is_some_and(|it| it.state.cause().is_some());
    let mut tasks =
        view.tasks_of_service(service.id).filter(|task| task.spec_version == service.spec_version);
    if !has_failed && tasks.any(|task| task.is_live() && task.is_ready()) {
        return service.spec.clone();
    }
    with_images(earlier, &service.spec)
}

fn image_of(spec: &ServiceSpec) -> &str {
    &spec.task.container.image
}

fn has_image(view: &View, task: &Task, image: &str) -> bool {
    view.template(task.template_id()).is_some_and(|template| template.task.container.image == image)
}

/// Returns `false` if all tasks with the present image are known to have left the databases unchanged.
fn may_have_written(view: &View, service: &Service) -> bool {
    let image = image_of(&service.spec);
    let has_run = |task: &Task| {
        task.running_since.is_some()
            || task.status.state == TaskState::Starting
            || matches!(task.status.cause, Some(EndCause::Exit | EndCause::OutOfMemory | EndCause::Unhealthy))
    };
    let is_cleared = |task: &Task| task.status.mounts.as_ref().is_some_and(|it| it.has_unchanged_databases);
    let tasks = || view.tasks_of_service(service.id).filter(|task| has_image(view, task, image));
    let ended_count = tasks().filter(|task| task.status.state.is_terminal()).count();
    // The first task may have written, and have left the history since.
    let is_history_deleted = tasks().any(|task| task.restarts.total as usize > ended_count);
    is_history_deleted || tasks().any(|task| has_run(task) && !is_cleared(task))
}

/// Returns `false` if the present version has written only to mounts that the earlier one lacks.
fn shares_data(present: &ServiceSpec, earlier: &ServiceSpec) -> bool {
    let replaced = replaced_mounts(present, earlier);
    let is_kept = |mount: &Mount| {
        (mount.is_persistent_writable_volume() || mount.host_path().is_some() && !mount.read_only)
            && !replaced.contains(&mount)
    };
    replaced.is_empty() || present.mounts().any(is_kept)
}

fn is_database(view: &View, service: &Service) -> bool {
    let container = &service.spec.task.container;
    let is_exclusive =
        |mount: &Mount| !mount.read_only && container.access_of(mount) == VolumeAccess::Exclusive;
    container.mounts.iter().any(is_exclusive)
        || view.tasks_of_service(service.id).any(|task| task.has_exclusive_mount())
}

fn has_sqlite_file(view: &View, service: &Service) -> bool {
    view.tasks_of_service(service.id)
        .any(|task| task.status.mounts.as_ref().is_some_and(|it| !it.sqlite.is_empty()))
}

/// Returns `true` for the user's own code, whose migrations have to suit the previous version anyway.
fn is_built_in_cluster(view: &View, spec: &ServiceSpec) -> bool {
    let (image, record) = (image_of(spec), spec.stack().and_then(|stack| view.stack_record(stack)));
    let is_recorded = record.is_some_and(|it| it.deployments.builds.iter().any(|build| build.image == image));
    if is_recorded || image.starts_with(STACK_IMAGE_PREFIX) {
        return true;
    }
    let Ok(reference) = image.parse::<Reference>() else { return false };
    let tag = reference.tag().and_then(|tag| view.image_tag(&format!("{}:{tag}", reference.name())));
    let mut targets = tag.into_iter().flat_map(|tag| &tag.targets);
    targets.any(|target| !target.is_from_registry && Some(target.image) == reference.digest())
}

/// Returns `true` if an image runs, and no service to which a release has given it has failed or has yet to start it.
fn is_healthy_everywhere(view: &View, release: &Release, image: &str) -> bool {
    let revisions = release.services.iter().filter_map(|result| view.revision(result.revision));
    let users: Vec<&Revision> = revisions.map(|it| &**it).filter(|it| image_of(&it.spec) == image).collect();
    let tasks =
        |user: &Revision| view.tasks_of_service(user.id.service).filter(move |it| has_image(view, it, image));
    let runs = |user: &Revision| tasks(user).any(|task| task.is_live() && task.is_ready());
    let is_healthy = |user: &Revision| {
        // The failure of another service cancels an update that is still being watched.
        let is_interrupted =
            user.state == RevisionState::Cancelled && runs(user) && !tasks(user).any(|it| it.has_failed());
        !is_blamed(view, release, &user.spec.name)
            && (user.state == RevisionState::Succeeded || is_interrupted)
    };
    users.iter().any(|user| runs(user)) && users.iter().all(|user| is_healthy(user))
}

/// Returns `true` for the service that has failed a release. If its responses did, it may only have passed on the errors
/// of a service that it calls, unless its own new code explains them, or the visitors of that service judge it.
fn is_blamed(view: &View, release: &Release, name: &str) -> bool {
    let Some(failure) = &release.failure else { return false };
    let is_called_by_rejected = || {
        let revision = release.services.iter().find(|it| it.name == failure.service)?.revision;
        let culprit = view.service(revision.service)?;
        let mut verdicts = culprit.request_check.verdicts.iter();
        let is_rejected =
            verdicts.any(|it| it.revision == revision.number && it.state == VerdictState::Worse);
        let rejected = &view.revision(revision)?.spec;
        let before = view.revisions_of_service(revision.service).rfind(|it| it.id.number < revision.number);
        let has_new_code = is_built_in_cluster(view, rejected)
            && before.is_none_or(|it| image_of(&it.spec) != image_of(rejected));
        let called = view.service_by_name(name)?;
        Some(is_rejected && !has_new_code && !called.spec.is_proxied() && may_call(view, culprit, called))
    };
    failure.service == name || is_called_by_rejected() == Some(true)
}
