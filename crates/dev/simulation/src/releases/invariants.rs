//! What must hold for the revisions and releases in consecutive views.

use model::{ReleaseId, ReleaseState, RevisionId, RevisionState, TaskSpec};
use store::View;

use super::deployment::SERVICES;
use super::version_of;

pub fn check<'a>(views: impl Iterator<Item = &'a View> + Clone) {
    for (before, after) in views.clone().zip(views.skip(1)) {
        check_revisions(before, after);
        check_releases(before, after);
        check_nothing_starts_after_failure(before, after);
    }
}

fn check_revisions(before: &View, after: &View) {
    for (old, new) in before.revisions().filter_map(|old| Some((old, after.revision(old.id)?))) {
        assert!(old.spec == new.spec, "the spec of {:?} has changed", old.id);
        let has_job_completed = old.spec.mode.is_job() && new.state == RevisionState::Succeeded;
        assert!(
            !old.state.is_final() || old.outcome() == new.outcome() || has_job_completed,
            "a revision of {} was {:?}, and is {:?}",
            old.spec.name,
            old.state,
            new.state
        );
    }
    for service in after.services() {
        let active = service
            .revisions
            .active
            .and_then(|number| after.revision(RevisionId { service: service.id, number }));
        assert!(
            active.is_some_and(|revision| revision.spec.task == service.spec.task),
            "{} runs another spec than its active revision at {}",
            service.spec.name,
            after.index()
        );
    }
}

fn check_releases(before: &View, after: &View) {
    for (old, new) in before.releases().filter_map(|old| Some((old, after.release(old.id)?))) {
        assert!(!old.state.has_ended() || old.state == new.state, "{old:?} has become {:?}", new.state);
    }
    for revision in after.revisions().filter(|revision| before.revision(revision.id).is_none()) {
        let release = after.release(ReleaseId::from_bits(version_of(&revision.spec.task)));
        assert!(
            release.is_some_and(|it| it.steps.len() + it.services.len() == SERVICES.len()),
            "only a part of {release:?} is committed"
        );
    }
}

fn check_nothing_starts_after_failure(before: &View, after: &View) {
    let has_failed = |task: &TaskSpec| {
        let release = before.release(ReleaseId::from_bits(version_of(task)));
        release.is_some_and(|it| it.state.has_ended() && it.state != ReleaseState::Succeeded)
    };
    for service in after.services().filter(|service| has_failed(&service.spec.task)) {
        let (name, index) = (&service.spec.name, after.index());
        let was_active = before.service(service.id).is_some_and(|old| old.spec.task == service.spec.task);
        let has_served = || {
            before
                .revisions_of_service(service.id)
                .any(|it| it.spec.task == service.spec.task && it.state == RevisionState::Succeeded)
        };
        assert!(
            was_active || has_served(),
            "the update of {name} starts at {index}, after the end of its release"
        );
        let has_new_task = after.tasks_of_service(service.id).any(|task| before.task(task.id).is_none());
        assert!(
            !(service.spec.mode.is_job() && has_new_task),
            "{name} is retried at {index}, after the end of its release"
        );
    }
}
