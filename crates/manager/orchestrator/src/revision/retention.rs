//! Which revisions are kept: the last ten, the latest release, the last success before it, and up to 50 since then.
//! If automatic rollbacks have returned to that success, the one before it is kept too.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::sync::Arc;

use model::{ReleaseKind, Revision, RevisionAction, RevisionId, RevisionOutcome, ServiceId};
use store::View;

use crate::revision::restored_spec::{is_stack_tuning, is_tuning};

const REVISIONS_MIN: u32 = 10;
/// The limit during a series of failures. A revision of a stack has at most one of each service, so those of the
/// services suffice to restore those of the stack.
const REVISIONS_MAX: u32 = 50;

/// The numbers of the revisions that can be restored.
#[derive(Debug)]
pub struct KeptNumbers {
    /// The last successes before the latest release, and that release, if they are older than the others.
    pinned: Vec<u32>,
    pub recent: RangeInclusive<u32>,
}

impl KeptNumbers {
    /// Keeps the recent numbers, back to a success if that is near enough. The success and the ascending `later` numbers
    /// are kept whatever their age.
    fn new(latest: u32, success: Option<u32>, later: &[Option<u32>]) -> Self {
        let oldest =
            success.unwrap_or(0).clamp(oldest_of(REVISIONS_MAX, latest), oldest_of(REVISIONS_MIN, latest));
        let pinned = success
            .into_iter()
            .chain(later.iter().flatten().copied())
            .filter(|number| *number < oldest)
            .collect();
        Self { pinned, recent: oldest..=latest }
    }

    /// Returns `true` if the revision can be restored.
    pub fn contains(&self, number: u32) -> bool {
        self.recent.contains(&number) || self.pinned.contains(&number)
    }

    pub(crate) fn ascending(self) -> impl Iterator<Item = u32> {
        self.pinned.into_iter().chain(self.recent)
    }
}

fn oldest_of(count: u32, latest: u32) -> u32 {
    latest.saturating_sub(count) + 1
}

/// Returns the numbers of the revisions that a stack keeps; none if it does not exist.
pub fn stack_numbers(view: &View, stack: &str) -> KeptNumbers {
    kept_of_stack(view, stack, *recent_stack_numbers(view, stack).end())
}

fn kept_of_stack(view: &View, stack: &str, latest: u32) -> KeptNumbers {
    let has_succeeded = |number: &u32| {
        view.revisions_of_stack(stack, *number..=*number)
            .all(|revision| is_successful_release(view, revision))
    };
    let is_restorable =
        |number: &u32| *number >= oldest_of(REVISIONS_MAX, latest) || is_complete(view, stack, *number);
    let mut numbers = stored_stack_numbers(view, stack, latest);
    let release = numbers.find(|number| !is_stack_tuning(view, stack, *number));
    let is_automatic = |number: u32| {
        view.revisions_of_stack(stack, number..=number).any(|revision| is_automatic_rollback(view, revision))
    };
    let mut successes = numbers.filter(|it| has_succeeded(it) && !is_automatic(*it) && is_restorable(it));
    let (success, release) = (successes.next(), release.filter(is_restorable));
    // That success is in effect again, so that the next rollback of a user needs the one before it.
    let is_restored = success.is_some_and(|success| {
        stored_stack_numbers(view, stack, latest).take_while(|number| *number > success).any(is_automatic)
    });
    if is_restored && let Some(earlier) = successes.next() {
        return KeptNumbers::new(latest, Some(earlier), &[success, release]);
    }
    KeptNumbers::new(latest, success, &[release])
}

/// Returns `true` for a revision of the automatic rollback of a service or a stack.
pub(crate) fn is_automatic_rollback(view: &View, revision: &Revision) -> bool {
    revision.action == RevisionAction::AutomaticRollback
        || view
            .release_of(revision)
            .is_some_and(|it| matches!(it.kind, ReleaseKind::AutomaticRollback { .. }))
}

/// Returns the numbers up to `last` of which a stack has stored changes, newest first.
pub(crate) fn stored_stack_numbers(view: &View, stack: &str, last: u32) -> impl Iterator<Item = u32> {
    let up_to =
        move |last: u32| view.revisions_of_stack(stack, 0..=last).next_back().map(|it| it.stack_number);
    std::iter::successors(up_to(last), move |number| up_to(number.checked_sub(1)?))
}

/// Returns `true` if no part of a revision of a stack was deleted. The rest of a failure could look like a success.
fn is_complete(view: &View, stack: &str, number: u32) -> bool {
    let removed = view.removals_of_stack(stack).map(|removal| removal.id.service);
    view.services_of_stack(stack).map(|service| service.id).chain(removed).all(|service| {
        let successor = view.revisions_of_service(service).find(|it| it.stack_number > number);
        successor.is_none_or(|it| it.id.number == number_at(view, service, number) + 1)
    })
}

/// Returns the last stored revision of a service up to one of its stack, or else 0.
fn number_at(view: &View, service: ServiceId, stack_number: u32) -> u32 {
    view.revisions_of_service(service)
        .rfind(|it| it.stack_number <= stack_number)
        .map_or(0, |it| it.id.number)
}

/// Returns the removed services of a stack whose revisions it no longer needs.
pub(crate) fn expired_services(view: &View, stack: &str) -> Vec<ServiceId> {
    let KeptNumbers { pinned, recent } = stack_numbers(view, stack);
    let unused: BTreeSet<_> = view
        .removals_of_stack(stack)
        .take_while(|removal| removal.stack_number < *recent.start())
        .filter(|it| {
            pinned.iter().all(|pin| it.stack_number < *pin || number_at(view, it.id.service, *pin) == 0)
        })
        .map(|removal| removal.id.service)
        .collect();
    // Without it, the changes of the other services could displace the last success.
    let shows_failure = |revision: &Arc<Revision>| {
        let number = revision.stack_number;
        pinned.first().is_some_and(|pin| *pin < number)
            && !is_successful_release(view, revision)
            && view.revisions_of_stack(stack, number..=number).any(|it| !unused.contains(&it.id.service))
    };
    unused.iter().copied().filter(|service| !view.revisions_of_service(*service).any(shows_failure)).collect()
}

/// Returns the numbers that a stack keeps whatever their outcomes are.
pub(crate) fn recent_stack_numbers(view: &View, stack: &str) -> RangeInclusive<u32> {
    let latest = match view.revisions_of_stack(stack, 0..=u32::MAX).next_back() {
        Some(revision) => revision.stack_number,
        None => view.services_of_stack(stack).next().is_some().into(),
    };
    oldest_of(REVISIONS_MIN, latest)..=latest
}

/// Returns the revisions of a service that are deleted when `next` follows `ended`.
pub(crate) fn expired<'a>(view: &'a View, ended: &Revision, next: &Revision) -> Vec<&'a Arc<Revision>> {
    let service = ended.id.service;
    let earlier = view.revisions_of_service(service).rev().map(Arc::as_ref).filter(|it| it.id != ended.id);
    let mut newest_first = [next, ended].into_iter().chain(earlier);
    let release = newest_first.find(|it| !is_tuning(view, it)).map(|it| it.id.number);
    let success = newest_first.find(|it| it.outcome() == RevisionOutcome::Succeeded).map(|it| it.id.number);
    let kept = KeptNumbers::new(next.id.number, success, &[release]);
    let mut expired: Vec<_> =
        view.revisions_of_service(service).filter(|it| !kept.contains(it.id.number)).collect();
    if let Some(stack) = expired.last().copied().and_then(|revision| revision.spec.stack()) {
        let KeptNumbers { pinned, recent } = kept_of_stack(view, stack, next.stack_number);
        expired.retain(|revision| {
            let number = revision.id.number;
            let successor = view.revision(RevisionId { service, number: number + 1 });
            // The successor of a pinned revision shows for how long that one was in effect.
            successor.is_none_or(|it| it.stack_number <= *recent.start())
                && pinned.iter().all(|pin| ![number, number - 1].contains(&number_at(view, service, *pin)))
        });
    }
    expired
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
