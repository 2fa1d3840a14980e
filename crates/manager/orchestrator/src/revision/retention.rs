//! Which revisions are kept: the last ten, and all since the last success before the latest release.

use std::ops::RangeInclusive;
use std::sync::Arc;

use model::{Revision, RevisionAction, RevisionId, RevisionOutcome};
use store::View;

use crate::revision::restored_spec::{is_stack_tuning, is_tuning};

const REVISIONS_MIN: u32 = 10;
/// The limit during a series of failures. A revision of a stack has at most one of each service, so those of the
/// services suffice to restore those of the stack.
const REVISIONS_MAX: u32 = 50;

/// Returns the numbers of the revisions that a stack keeps; none if it does not exist.
pub fn stack_numbers(view: &View, stack: &str) -> RangeInclusive<u32> {
    let latest = *recent_stack_numbers(view, stack).end();
    oldest_of_stack(view, stack, latest)..=latest
}

fn oldest_of_stack(view: &View, stack: &str, latest: u32) -> u32 {
    let has_succeeded = |number: &u32| {
        let mut changes = view.revisions_of_stack(stack, *number..=*number).peekable();
        changes.peek().is_some() && changes.all(|revision| is_successful_release(view, revision))
    };
    // A revision that is not stored yet may be tuning.
    let is_release = |number: &u32| {
        view.revisions_of_stack(stack, *number..=*number).next().is_some()
            && !is_stack_tuning(view, stack, *number)
    };
    oldest_kept(latest, is_release, has_succeeded)
}

/// Returns the numbers that a stack keeps whatever their outcomes are.
pub(crate) fn recent_stack_numbers(view: &View, stack: &str) -> RangeInclusive<u32> {
    let latest = match view.revisions_of_stack(stack, 0..=u32::MAX).next_back() {
        Some(revision) => revision.stack_number,
        None => view.services_of_stack(stack).next().is_some().into(),
    };
    latest.saturating_sub(REVISIONS_MIN) + 1..=latest
}

/// Returns the revisions of a service that are deleted when `next` follows `ended`.
pub(crate) fn expired<'a>(view: &'a View, ended: &Revision, next: &Revision) -> Vec<&'a Arc<Revision>> {
    let stored = |number| view.revision(RevisionId { number, ..ended.id });
    let has_succeeded = |number: &u32| {
        let revision =
            if *number == ended.id.number { Some(ended) } else { stored(*number).map(Arc::as_ref) };
        revision.is_some_and(|revision| revision.outcome() == RevisionOutcome::Succeeded)
    };
    let is_release = |number: &u32| !is_tuning(view, stored(*number).map_or(next, Arc::as_ref));
    let oldest = oldest_kept(next.id.number, is_release, has_succeeded);
    let is_needed_by_stack = |revision: &Revision| {
        revision.spec.stack().zip(stored(revision.id.number + 1)).is_some_and(|(stack, successor)| {
            successor.stack_number > oldest_of_stack(view, stack, next.stack_number)
        })
    };
    let oldest_first = view.revisions_of_service(ended.id.service);
    oldest_first.take_while(|revision| revision.id.number < oldest && !is_needed_by_stack(revision)).collect()
}

/// Returns `true` for a success, except for the rollback of a single service after a failure: the other services of
/// its stack still have their part of the failed release.
pub(crate) fn is_successful_release(view: &View, revision: &Revision) -> bool {
    let follows_failure = || {
        view.revision(RevisionId { number: revision.id.number - 1, ..revision.id })
            .is_some_and(|predecessor| predecessor.outcome() != RevisionOutcome::Succeeded)
    };
    revision.outcome() == RevisionOutcome::Succeeded
        && match revision.action {
            RevisionAction::AutomaticRollback => false,
            RevisionAction::Rollback => revision.restored_stack_number.is_some() || !follows_failure(),
            RevisionAction::Create
            | RevisionAction::Update
            | RevisionAction::Remove
            | RevisionAction::Prune => true,
        }
}

fn oldest_kept(latest: u32, is_release: impl Fn(&u32) -> bool, has_succeeded: impl Fn(&u32) -> bool) -> u32 {
    let oldest_of_last = |count| latest.saturating_sub(count) + 1;
    let limit = oldest_of_last(REVISIONS_MAX);
    let release = (limit..=latest).rfind(is_release).unwrap_or(limit);
    (limit..release).rfind(has_succeeded).unwrap_or(limit).min(oldest_of_last(REVISIONS_MIN))
}
