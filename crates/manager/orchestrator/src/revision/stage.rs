//! The planning stage.

use std::collections::BTreeSet;
use std::time::Duration;

use model::{Revision, RevisionAction, RevisionState, Service, ServiceId, Timestamp};
use store::{Draft, Env, ServiceExtent, Touched, View, changed_services};

use crate::revision::recording::{apply, discard};
use crate::revision::{Event, outcome, references, retention, served_ports, transition};
use crate::scope::Scope;

/// The time for which a stack keeps its revisions after a deployment has removed all its services, to create others.
const REPLACEMENT_TIMEOUT: Duration = Duration::from_secs(60);

/// Stores the states of revisions, and deletes the revisions of removed services that no stack needs.
pub fn plan(draft: &mut Draft, touched: &Touched, env: &mut Env<'_>) {
    if draft.view().revisions().next().is_none() {
        return;
    }
    for id in affected_services(draft, touched) {
        add_references(draft, id);
        let scope = touched.only_slots(id).map_or(Scope::All, Scope::Changed);
        served_ports::record(draft, id, scope);
        advance(draft, id, scope, env);
        scale_down(draft, id, env.now);
    }
    let view = draft.view().clone();
    for stack in view.stacks_with_removals() {
        expire_removals(draft, &view, stack, env.now);
    }
}

fn affected_services(draft: &Draft, touched: &Touched) -> BTreeSet<ServiceId> {
    let Touched::Only { services, cluster: false, .. } = touched else {
        return draft.view().services().map(|service| service.id).collect();
    };
    changed_services(draft.base(), draft.view()).chain(services.keys().copied()).collect()
}

/// Converts a service that was written in format 4.
fn add_references(draft: &mut Draft, id: ServiceId) {
    let view = draft.view();
    if let Some(service) = view.service(id).filter(|service| service.revisions.requested().is_none())
        && view.latest_revision(id).is_some()
    {
        let service = Service { revisions: references::numbered(view, service), ..Service::clone(service) };
        draft.put(service);
    }
}

fn advance(draft: &mut Draft, id: ServiceId, scope: Scope<'_>, env: &Env<'_>) {
    let (view, now) = (draft.view(), env.now);
    let Some((revision, service)) = view.latest_revision(id).zip(view.service(id)) else { return };
    let state = outcome::next_state(view, service, revision, scope, now);
    let is_changed = state != revision.state;
    if is_changed && state == RevisionState::Succeeded && outcome::is_stale(view, service, env) {
        return draft.wake_at(now.plus(Env::SILENCE_POLL), without_tasks(id));
    }
    let wakeup = if state.is_final() {
        // Pending updates and the retries of a job depend on it, and writes of revisions cause no planning.
        let has_effect = state.is_failure() || view.services_awaiting_dependencies().next().is_some();
        (is_changed && has_effect).then(|| now.plus(Duration::from_millis(1)))
    } else {
        let fails_at = outcome::unreachable_failure(view, service).map(|(time, _)| time);
        outcome::succeeds_at(view, service, now).into_iter().chain(fails_at).min()
    };
    if is_changed {
        let revision = Revision { state, ..Revision::clone(revision) };
        draft.put(revision);
    }
    if let Some(time) = wakeup {
        draft.wake_at(time, without_tasks(id));
    }
}

/// Applies a deferred number of replicas, unless that is left to the success of a release.
fn scale_down(draft: &mut Draft, id: ServiceId, now: Timestamp) {
    let view = draft.view();
    let Some((service, revision)) = view.service(id).zip(view.latest_revision(id)) else { return };
    let Some(deferred) = service.tuning.deferred_scale_down else { return };
    let has_succeeded = deferred.release.is_none() && revision.state == RevisionState::Succeeded;
    let due_at =
        if has_succeeded { Some(now) } else { proven_without_room_at(view, service, deferred.replicas) };
    let Some(due_at) = due_at else { return };
    if due_at <= now {
        let scaled = transition(view, service, Event::ScaleDown, now);
        draft.put(scaled);
    }
    // The tasks were planned before this stage.
    draft.wake_at(
        due_at.max(now.plus(Duration::from_millis(1))),
        Touched::for_service(id, ServiceExtent::Whole),
    );
}

/// Returns the time at which this number of new replicas has stayed up, if the update has no room for further ones.
fn proven_without_room_at(view: &View, service: &Service, replicas: u64) -> Option<Timestamp> {
    let tasks = || view.tasks_of_service(service.id).filter(|task| task.spec_version == service.spec_version);
    if !service.is_updating() || service.has_pending_update() || !tasks().any(|task| task.is_unschedulable())
    {
        return None;
    }
    let mut ends: Vec<Timestamp> = tasks().filter_map(|task| outcome::monitor_end(service, task)).collect();
    ends.sort();
    ends.get(usize::try_from(replicas.checked_sub(1)?).ok()?).copied()
}

fn expire_removals(draft: &mut Draft, view: &View, stack: &str, now: Timestamp) {
    let mut expired = retention::expired_services(view, stack);
    if view.services_of_stack(stack).next().is_none()
        && let Some(last) = view.removals_of_stack(stack).next_back()
    {
        let deadline = last.at.plus(REPLACEMENT_TIMEOUT);
        if last.action == RevisionAction::Prune && now < deadline {
            draft.wake_at(deadline, without_tasks(last.id.service));
        } else {
            expired = view.removals_of_stack(stack).map(|removal| removal.id.service).collect();
        }
    }
    for service in expired {
        apply(draft, discard(view, service));
    }
}

fn without_tasks(id: ServiceId) -> Touched {
    Touched::for_service(id, ServiceExtent::Slots(Default::default()))
}
