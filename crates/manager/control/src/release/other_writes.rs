//! The effects of other commands on releases. No remaining step undoes a later write.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use model::{
    Release, ReleaseState, Revision, RevisionAction, Service, ServiceSpec, StepAction, StepResult, Timestamp,
    Tuning,
};
use orchestrator::revision::Author;
use store::{Change, Key, Object, View};

use super::{outcome, queue, step};
use crate::service::has_same_tasks;

/// The longest expected pause between two removals of `docker stack rm`.
const REMOVAL_PAUSE_MAX: Duration = Duration::from_secs(3);

/// Adds the writes of releases that follow from the changes of another command.
pub(crate) fn adjust_releases(view: &View, author: &Author, changes: &mut Vec<Change>) {
    let (mut successors, mut written, mut removed) = (Vec::new(), Vec::new(), Vec::new());
    for change in &*changes {
        if let Change::Put(Object::Revision(revision)) = change {
            successors.extend(continued_by(view, revision).map(|before| (before, revision.id)));
        } else if let Change::Put(Object::Service(service)) = change {
            let before = view.service(service.id);
            if author.is_rollback || before.is_none_or(|before| !is_kept_by_steps(before, service)) {
                written.push(Arc::clone(before.unwrap_or(service)));
            }
        } else if let Change::Delete(Key::Service(id), _) = change {
            removed.extend(view.service(*id));
        }
    }
    for (before, successor) in successors {
        edit_releases(view, &before.spec, changes, |release| {
            for service in release.services.iter_mut().filter(|it| it.revision == before.id) {
                service.revision = successor;
            }
        });
    }
    for service in written {
        supersede_steps(view, service.requested_spec(), changes);
    }
    for service in removed {
        edit_releases(view, service.requested_spec(), changes, |release| leave_out(view, release, service));
    }
}

/// Returns `true` for tuning, labels and forced updates.
fn is_kept_by_steps(before: &Service, after: &Service) -> bool {
    let (before, mut after) = (before.requested_spec(), after.requested_spec().clone());
    after.task.force_update = before.task.force_update;
    after.endpoint.route_format = before.endpoint.route_format;
    let is_tuned = |after: &ServiceSpec| before == after || Tuning::is_whole_change(before, after);
    is_tuned(&after)
        || (before.stack() == after.stack()
            && is_tuned(&ServiceSpec { labels: before.labels.clone(), ..after }))
}

/// Takes a service over from the releases that have yet to write it.
pub(crate) fn supersede_steps(view: &View, spec: &ServiceSpec, changes: &mut Vec<Change>) {
    edit_releases(view, spec, changes, |release| supersede_step(view, release, &spec.name, outcome::CHANGED));
}

/// Drops the step for a service, or all steps if it is a migration. A release that loses a change cannot succeed.
pub(super) fn supersede_step(view: &View, release: &mut Release, name: &str, reason: &str) {
    let Some(at) = release.steps.iter().position(|step| step.name == name) else { return };
    let dropped = release.steps.remove(at);
    let is_migration = queue::needs_completion(view, release, name);
    if is_migration {
        release.steps.clear();
    }
    let failure = Some(outcome::because(name, reason));
    if release.state == ReleaseState::Queued && release.steps.is_empty() {
        outcome::end(release, ReleaseState::Superseded, failure);
    } else if is_migration || step::is_change(view, release, &dropped) {
        release.failure = failure;
    }
}

/// Edits the releases of the stack of a service, which may be among the changes already.
fn edit_releases(view: &View, spec: &ServiceSpec, changes: &mut Vec<Change>, edit: impl Fn(&mut Release)) {
    for stored in spec.stack().into_iter().flat_map(|stack| view.releases_of_stack(stack)) {
        let written = changes.iter_mut().find(|change| change.key() == Key::Release(stored.id));
        if let Some(Change::Put(Object::Release(release))) = written {
            edit(Arc::make_mut(release));
            continue;
        }
        let mut release = Release::clone(stored);
        edit(&mut release);
        if release != **stored {
            changes.push(Change::Put(release.into()));
        }
    }
}

/// Returns the unfinished revision whose tasks a new one keeps, so that its outcome stands for both.
fn continued_by<'a>(view: &'a View, next: &Revision) -> Option<&'a Arc<Revision>> {
    view.latest_revision(next.id.service).filter(|before| {
        before.id.number < next.id.number && !before.state.is_final() && keeps_tasks(before, next)
    })
}

fn keeps_tasks(before: &Revision, next: &Revision) -> bool {
    // A forced update makes no revision, but shows in the next one.
    let mut spec = next.spec.clone();
    spec.task.force_update = before.spec.task.force_update;
    next.action == RevisionAction::Update && has_same_tasks(&before.spec, &spec)
}

/// Ends a release with the last service of its stack, or else supersedes the step that would undo a removal. A job is
/// removed to stop its run, so its next version stays.
fn leave_out(view: &View, release: &mut Release, removed: &Service) {
    let name = removed.spec.name.as_str();
    if !release.state.has_ended() && view.services_of_stack(&release.stack).all(|it| it.id == removed.id) {
        outcome::end(release, ReleaseState::Superseded, Some(outcome::because(name, outcome::REMOVED)));
    } else if release
        .steps
        .iter()
        .any(|step| step.name == name && !step.spec().is_none_or(queue::is_unscheduled_job))
    {
        // The removal may be the first of `docker stack rm`, after which nothing may start.
        if release.state == ReleaseState::Queued {
            release.steps.retain(|step| step.name == name);
        }
        supersede_step(view, release, name, outcome::REMOVED);
    }
}

/// Returns `true` while a removal may be one of a series, during which no step or rollback may create a service.
pub(super) fn is_being_removed(view: &View, stack: &str, now: Timestamp) -> bool {
    view.removals_of_stack(stack)
        .any(|it| it.action == RevisionAction::Remove && now < it.at.plus(REMOVAL_PAUSE_MAX))
}

/// Returns the services that a failed release, or a superseded one after revision `to` of the stack, has changed, and
/// that nobody has replaced since.
pub(super) fn services_to_restore<'a>(view: &'a View, failed: &'a Release, to: u32) -> Vec<&'a str> {
    let superseded = view.releases_of_stack(&failed.stack).filter(|it| {
        it.state == ReleaseState::Superseded && it.sequence < failed.sequence && it.number > Some(to)
    });
    let all = superseded.flat_map(|it| &it.services).chain(&failed.services);
    let mut last_changes = BTreeMap::new();
    last_changes.extend(all.filter(|it| it.action != StepAction::Keep).map(|it| (it.name.as_str(), it)));
    last_changes.into_iter().filter(|(_, change)| is_in_effect(view, change)).map(|(name, _)| name).collect()
}

fn is_in_effect(view: &View, change: &StepResult) -> bool {
    if change.action == StepAction::Remove {
        return view.service_by_name(&change.name).is_none();
    }
    view.revision(change.revision).is_some_and(|own| {
        let mut later = view.revisions_of_service(own.id.service).filter(|it| it.id.number > own.id.number);
        later.all(|it| it.action == RevisionAction::AutomaticRollback || keeps_tasks(own, it))
    })
}
