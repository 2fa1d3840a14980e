//! The effect of a write of a service on the earlier releases of its stack, whoever makes it.
//!
//! [`decide`] either lets a release keep the write, or takes the service over. Both are stored in the release, where
//! its outcome, its cancellation and its automatic rollback read them.

use std::collections::BTreeSet;

use model::{
    FormatVersion, Release, ReleaseId, ReleaseOperation, ReleaseState, ReleaseStep, Revision, RevisionId,
    RevisionState, Service, ServiceSpec, SpecPart, StepAction, StepResult, Takeover,
};
use orchestrator::revision::{self, Author};
use store::{Change, Key, Object, View};

use crate::edit::SpecEdit;
use crate::{outcome, queue, step};

/// A write of a service, in the state before it.
struct LaterWrite<'a> {
    name: &'a str,
    kind: WriteKind<'a>,
    /// The entry, with its revisions.
    changes: &'a [Change],
}

#[derive(Clone, Copy)]
enum WriteKind<'a> {
    /// An update that asks only for the difference.
    Edit(SpecEdit<'a>),
    /// An update that asks for its whole spec.
    Deployment(SpecEdit<'a>),
    /// A later release has started with a step for the service.
    PlannedStep,
    /// A creation, a rollback, or a move to another stack.
    Replacement,
    Removal,
    /// The removal of the last service by a command.
    StackRemoval,
}

enum Effect {
    None,
    /// The step reads these parts from the service when it is executed.
    KeepEdit {
        parts: BTreeSet<SpecPart>,
        keeps_replicas: bool,
        /// The new spec of the step at format 6, whose leader may not read the parts.
        inlined: Option<Box<ServiceSpec>>,
    },
    /// The outcome of this revision stands for the executed step.
    MergeIntoResult(RevisionId, BTreeSet<SpecPart>),
    TakeOver(Takeover),
    /// The service is taken over, and nothing is left of the release.
    End(Takeover),
}

/// Returns the writes of releases that follow from changes with their revisions. `own` is the release that makes them.
pub fn adjusted_releases(
    view: &View,
    author: &Author,
    own: Option<ReleaseId>,
    changes: &[Change],
) -> Vec<Change> {
    let mut writes = Vec::new();
    for change in changes {
        if let Change::Put(Object::Service(after)) = change {
            let before = view.service(after.id).map(|it| &**it);
            let Some(kind) = kind_of_put(author, before, after) else { continue };
            let stacks = before.into_iter().chain([&**after]).filter_map(|it| it.requested_spec().stack());
            for stack in BTreeSet::from_iter(stacks) {
                writes.push((stack, LaterWrite { name: &after.spec.name, kind, changes }));
            }
        } else if let Change::Delete(Key::Service(id), _) = change
            && let Some(service) = view.service(*id)
            && let Some(stack) = service.requested_spec().stack()
        {
            let is_last = own.is_none() && view.services_of_stack(stack).all(|it| it.id == *id);
            let kind = if is_last { WriteKind::StackRemoval } else { WriteKind::Removal };
            writes.push((stack, LaterWrite { name: &service.spec.name, kind, changes }));
        }
    }
    apply_all(view, own, &writes)
}

/// Returns the writes of the releases whose remaining steps could undo those of one that starts.
pub(crate) fn adjusted_for_start(view: &View, release: &Release) -> Vec<Change> {
    let writes = release.steps.iter().map(|step| {
        (release.stack.as_str(), LaterWrite { name: &step.name, kind: WriteKind::PlannedStep, changes: &[] })
    });
    apply_all(view, Some(release.id), &Vec::from_iter(writes))
}

/// Returns `None` unless the spec is written.
fn kind_of_put<'a>(
    author: &Author,
    before: Option<&'a Service>,
    after: &'a Service,
) -> Option<WriteKind<'a>> {
    let spec = after.requested_spec();
    let Some(service) =
        before.filter(|it| !author.is_rollback && it.requested_spec().stack() == spec.stack())
    else {
        return Some(WriteKind::Replacement);
    };
    let edit = SpecEdit { service, after: spec };
    let kind = if author.is_deployment { WriteKind::Deployment(edit) } else { WriteKind::Edit(edit) };
    (service.spec_based_on != after.spec_based_on || service.requested_spec() != spec).then_some(kind)
}

fn apply_all(view: &View, own: Option<ReleaseId>, writes: &[(&str, LaterWrite<'_>)]) -> Vec<Change> {
    let stacks: BTreeSet<&str> = writes.iter().map(|(stack, _)| *stack).collect();
    let releases = stacks.into_iter().flat_map(|stack| view.releases_of_stack(stack));
    let earlier = releases.filter(|release| match release.state {
        // It is later than every release that writes.
        ReleaseState::Queued => own.is_none(),
        // The automatic rollback of a successor also undoes a superseded release.
        ReleaseState::Running | ReleaseState::Superseded => own != Some(release.id),
        ReleaseState::Succeeded | ReleaseState::Failed | ReleaseState::Cancelled => false,
    });
    let changes = earlier.filter_map(|stored| {
        let mut release = Release::clone(stored);
        for (_, write) in writes.iter().filter(|(stack, _)| *stack == stored.stack) {
            let effect = decide(view, &release, write);
            apply(&mut release, write.name, effect);
        }
        (release != **stored).then(|| Change::Put(release.into()))
    });
    changes.collect()
}

fn decide(view: &View, release: &Release, write: &LaterWrite<'_>) -> Effect {
    let has_ended = release.state.has_ended();
    if matches!(write.kind, WriteKind::StackRemoval) && !has_ended {
        Effect::End(Takeover::Removed)
    } else if !has_ended && removes_changed_migration(view, release, write) {
        Effect::TakeOver(Takeover::MigrationRemoved)
    } else if release.takeovers.contains_key(write.name) {
        Effect::None
    } else if let Some(step) = release.steps.iter().find(|it| it.name == write.name) {
        decide_for_step(view, release, step, write)
    } else if let Some(result) = release.services.iter().find(|it| it.name == write.name)
        && (!has_ended || result.action != StepAction::Keep)
    {
        decide_for_result(view, release, result, write)
    } else {
        Effect::None
    }
}

/// Returns `true` for the removal of an unfinished migration that was taken over. The release still needs its success.
fn removes_changed_migration(view: &View, release: &Release, write: &LaterWrite<'_>) -> bool {
    matches!(write.kind, WriteKind::Removal)
        && release.takeovers.get(write.name) == Some(&Takeover::MigrationChanged)
        && view
            .service_by_name(write.name)
            .is_some_and(|job| !write.has_succeeded(view, revision::requested(view, job)))
}

fn decide_for_step(view: &View, release: &Release, step: &ReleaseStep, write: &LaterWrite<'_>) -> Effect {
    let is_queued = release.state == ReleaseState::Queued;
    let loss = match write.kind {
        WriteKind::Edit(edit) if edit.is_mergeable() => {
            let Some(spec) = step.spec() else { return Effect::None };
            if let Some(next) = edit.preview(view, release, spec) {
                let inlined = (view.format() < FormatVersion::V7).then(|| Box::new(next));
                return Effect::KeepEdit {
                    parts: edit.parts(),
                    keeps_replicas: edit.sets_replicas(),
                    inlined,
                };
            }
            Takeover::Changed
        }
        WriteKind::Edit(_) | WriteKind::Deployment(_) | WriteKind::PlannedStep | WriteKind::Replacement => {
            Takeover::Changed
        }
        // A job is removed to stop its run, so its next version stays.
        WriteKind::Removal if step.spec().is_none_or(queue::is_unscheduled_job) => return Effect::None,
        // It may be the first of `docker stack rm`, after which nothing may start.
        WriteKind::Removal if is_queued => return Effect::End(Takeover::Removed),
        WriteKind::Removal | WriteKind::StackRemoval => Takeover::Removed,
    };
    let is_migration = queue::needs_completion(view, release, write.name);
    if is_queued && (is_migration || release.steps.len() == 1) {
        Effect::End(loss)
    } else if is_migration {
        Effect::TakeOver(of_migration(loss))
    } else {
        Effect::TakeOver(if step::is_change(view, release, step) { loss } else { Takeover::Lossless })
    }
}

fn decide_for_result(view: &View, release: &Release, result: &StepResult, write: &LaterWrite<'_>) -> Effect {
    let id = result.revision;
    let stored = view.revision(id).map(|it| &**it);
    let loss = match write.kind {
        WriteKind::PlannedStep => return Effect::None,
        WriteKind::Edit(edit) | WriteKind::Deployment(edit) if edit.keeps_tasks() => {
            let is_unfinished = revision::requested(view, edit.service) == id
                && stored.is_some_and(|it| !it.state.is_final());
            let next = write.revision(RevisionId { number: id.number + 1, ..id }).filter(|_| is_unfinished);
            return Effect::MergeIntoResult(next.map_or(id, |it| it.id), edit.parts());
        }
        WriteKind::Edit(_) | WriteKind::Deployment(_) | WriteKind::Replacement => Takeover::Changed,
        WriteKind::Removal | WriteKind::StackRemoval => Takeover::Removed,
    };
    let has_succeeded = write.has_succeeded(view, id);
    Effect::TakeOver(if has_succeeded || matches!(result.action, StepAction::Remove | StepAction::Cancel) {
        Takeover::Lossless
    } else if queue::needs_completion(view, release, write.name) {
        of_migration(loss)
    } else {
        loss
    })
}

fn of_migration(loss: Takeover) -> Takeover {
    if loss == Takeover::Removed { Takeover::MigrationRemoved } else { Takeover::MigrationChanged }
}

impl LaterWrite<'_> {
    fn has_succeeded(&self, view: &View, id: RevisionId) -> bool {
        let stored = view.revision(id).map(|it| &**it);
        self.revision(id).into_iter().chain(stored).any(|it| it.state == RevisionState::Succeeded)
    }

    fn revision(&self, id: RevisionId) -> Option<&Revision> {
        self.changes.iter().find_map(|change| {
            let Change::Put(Object::Revision(revision)) = change else { return None };
            (revision.id == id).then_some(&**revision)
        })
    }
}

fn apply(release: &mut Release, name: &str, effect: Effect) {
    match effect {
        Effect::None => {}
        Effect::KeepEdit { parts, keeps_replicas, inlined } => {
            if let Some(step) = release.steps.iter_mut().find(|it| it.name == name) {
                step.keeps_replicas |= keeps_replicas;
                if let Some(spec) = inlined {
                    step.operation = ReleaseOperation::Put(spec);
                }
            }
            release.edits.extend(parts.into_iter().map(|part| (name.to_owned(), part)));
        }
        Effect::MergeIntoResult(revision, parts) => {
            if let Some(result) = release.services.iter_mut().find(|it| it.name == name) {
                result.revision = revision;
            }
            release.edits.extend(parts.into_iter().map(|part| (name.to_owned(), part)));
        }
        Effect::TakeOver(takeover) => {
            let loses_migration = matches!(takeover, Takeover::MigrationChanged | Takeover::MigrationRemoved);
            release.steps.retain(|step| step.name != name && !loses_migration);
            release.edits.retain(|(service, _)| service != name);
            release.takeovers.insert(name.to_owned(), takeover);
        }
        Effect::End(takeover) => {
            release.takeovers.insert(name.to_owned(), takeover);
            outcome::end(release, ReleaseState::Superseded, outcome::loss(name, takeover));
        }
    }
}
