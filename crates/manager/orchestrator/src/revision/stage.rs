//! The planning stage.

use std::collections::BTreeSet;
use std::time::Duration;

use model::{Revision, RevisionAction, RevisionOutcome, ServiceId, Timestamp};
use store::{Change, Draft, Env, ServiceExtent, Touched, View, changed_services};

use crate::revision::recording::{Author, Recorder, discard};
use crate::revision::{history, outcome, retention};

/// The time for which a stack keeps its revisions after a deployment has removed all its services, to create others.
const REPLACEMENT_TIMEOUT: Duration = Duration::from_secs(60);

/// Records successes and automatic rollbacks, and deletes the revisions of removed services that no stack needs.
pub fn plan(draft: &mut Draft, touched: &Touched, env: &mut Env<'_>) {
    if draft.view().revisions().next().is_none() {
        return;
    }
    for id in affected_services(draft, touched) {
        let changes = automatic_rollback(draft.view(), id, env.now);
        apply(draft, changes.unwrap_or_default());
        record_success(draft, id, env);
    }
    let view = draft.view().clone();
    for stack in view.stacks_with_removals() {
        expire_removals(draft, &view, stack, env.now);
    }
}

fn affected_services(draft: &Draft, touched: &Touched) -> BTreeSet<ServiceId> {
    let Touched::Only { services, .. } = touched else {
        return draft.view().services().map(|service| service.id).collect();
    };
    changed_services(draft.base(), draft.view()).chain(services.keys().copied()).collect()
}

fn automatic_rollback(view: &View, id: ServiceId, now: Timestamp) -> Option<Vec<Change>> {
    let service = view.service(id).filter(|service| outcome::is_rolled_back(service))?;
    let latest = view.latest_revision(id)?;
    let spec = service.requested_spec();
    if history::is_same_revision(&latest.spec, spec) {
        return None;
    }
    if latest.spec.stack() != spec.stack() {
        return Some(discard(view, id).collect());
    }
    // The rollbacks of one deployment share a revision of the stack.
    let deployment = format!("rollback of {}", latest.stack_number);
    let author = &Author { deployment, is_deployment: true, ..Author::default() };
    let failed = Revision { outcome: RevisionOutcome::Failed, ..Revision::clone(latest) };
    Some(Recorder { view, author, now }.append(service, failed, RevisionAction::AutomaticRollback))
}

/// A success is final, so that a later failure, perhaps of another service, does not disqualify a good revision.
fn record_success(draft: &mut Draft, id: ServiceId, env: &Env<'_>) {
    let (view, now) = (draft.view(), env.now);
    let unproven = view.latest_revision(id).filter(|revision| revision.outcome != RevisionOutcome::Succeeded);
    let Some((revision, service)) = unproven.zip(view.service(id)) else { return };
    match outcome::succeeds_at(view, service, now) {
        Some(time) if time > now => draft.wake_at(time, without_tasks(id)),
        Some(_) if outcome::is_stale(view, service, env) => {
            draft.wake_at(now.plus(Env::SILENCE_POLL), without_tasks(id));
        }
        Some(_) => {
            draft.put(Revision { outcome: RevisionOutcome::Succeeded, ..Revision::clone(revision) });
            // Pending updates may wait for this, and writes of revisions cause no planning.
            if draft.view().services_awaiting_dependencies().next().is_some() {
                draft.wake_at(now.plus(Duration::from_millis(1)), without_tasks(id));
            }
        }
        None => {}
    }
}

fn expire_removals(draft: &mut Draft, view: &View, stack: &str, now: Timestamp) {
    let mut oldest_kept = *retention::stack_numbers(view, stack).start();
    if view.services_of_stack(stack).next().is_none()
        && let Some(last) = view.removals_of_stack(stack).next_back()
    {
        let deadline = last.at.plus(REPLACEMENT_TIMEOUT);
        if last.action == RevisionAction::Prune && now < deadline {
            draft.wake_at(deadline, without_tasks(last.id.service));
        } else {
            oldest_kept = u32::MAX;
        }
    }
    for removal in view.removals_of_stack(stack).take_while(|removal| removal.stack_number < oldest_kept) {
        apply(draft, discard(view, removal.id.service));
    }
}

fn without_tasks(id: ServiceId) -> Touched {
    Touched::for_service(id, ServiceExtent::Slots(Default::default()))
}

fn apply(draft: &mut Draft, changes: impl IntoIterator<Item = Change>) {
    for change in changes {
        match change {
            Change::Put(object) => draft.put(object),
            Change::Delete(key, _) => draft.delete(key),
        }
    }
}
