//! The revisions that a change of a service adds, ends and deletes.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use model::{
    Failure, FailureCause, Meta, PortSet, ReleaseId, Revision, RevisionAction, RevisionEvent, RevisionId,
    RevisionState, Service, ServiceId, ServiceSpec, Timestamp,
};
use store::{Change, Draft, Key, Object, View};

use crate::revision::{Event, failure, history, outcome, references, retention, transition};

/// The longest pause between two writes of a deployment that is known only by its client.
const PAUSE_MAX: Duration = Duration::from_secs(60);

/// The origin of a change.
#[derive(Debug, Clone, Default)]
pub struct Author {
    pub user: String,
    /// The same for all writes of one command: the id of its deployment, or else its process or connection.
    pub deployment: String,
    /// Set if the client has named a deployment.
    pub is_deployment: bool,
    /// The release of which the changes are a step.
    pub release: Option<ReleaseId>,
    pub is_rollback: bool,
    /// The revision of the stack to which the changes belong, if it is assigned already.
    pub stack_number: Option<u32>,
    pub restored_stack_number: Option<u32>,
}

/// Adds the revisions to which the written services newly refer, and those of removals. Services whose revisions are
/// among the changes already are left as they are.
pub fn record(view: &View, author: &Author, now: Timestamp, changes: &mut Vec<Change>) {
    let recorder = Recorder { view, author, now };
    let owner = |change: &Change| if let Key::Revision(id) = change.key() { Some(id.service) } else { None };
    let recorded: BTreeSet<ServiceId> = changes.iter().filter_map(owner).collect();
    let mut added = Vec::new();
    for change in &mut *changes {
        if matches!(change.key(), Key::Service(id) if recorded.contains(&id)) {
            continue;
        }
        if let Change::Put(Object::Service(service)) = change {
            let service = Arc::make_mut(service);
            let revisions = recorder.record_write(service);
            if revisions.is_empty() && view.latest_revision(service.id).is_none() {
                service.revisions.clear_numbers();
            }
            added.extend(revisions);
        } else if let Change::Delete(Key::Service(id), _) = change {
            added.extend(view.service(*id).into_iter().flat_map(|service| recorder.record_removal(service)));
        }
    }
    changes.append(&mut added);
}

/// Returns a service after its automatic rollback. It fails the revision of the update, and appends one for the restored spec.
pub(crate) fn record_automatic_rollback(
    draft: &mut Draft,
    failed: &Service,
    spec: &ServiceSpec,
    message: &str,
    now: Timestamp,
) -> Service {
    let view = draft.view().clone();
    let Some(latest) = view.latest_revision(failed.id) else {
        return transition(&view, failed, Event::AutomaticRollback(spec), now);
    };
    let failed = &Service { revisions: references::numbered(&view, failed), ..failed.clone() };
    let mut service = transition(&view, failed, Event::AutomaticRollback(spec), now);
    if latest.spec.stack() != service.requested_spec().stack() {
        service.revisions.clear_numbers();
        apply(draft, discard(&view, service.id));
        return service;
    }
    // A pending update remains the requested revision, and a forced update has made none.
    if !service.has_pending_update() && service.revisions.active != failed.revisions.active {
        // The rollbacks of one deployment share a revision of the stack.
        let deployment = format!("rollback of {}", latest.stack_number);
        let author = &Author { deployment, is_deployment: true, ..Author::default() };
        let task = failure::task_of_update(&view, failed);
        let failure = Failure { cause: FailureCause::RolledBack, message: message.to_owned(), task };
        let state = latest.state.clone().after(RevisionEvent::Failed(failure));
        let ended = Revision { state, ..Revision::clone(latest) };
        references::refer_to(&mut service, latest.id.number + 1);
        let recorder = Recorder { view: &view, author, now };
        apply(draft, recorder.append(&service, ended, RevisionAction::AutomaticRollback));
    }
    service
}

pub(crate) fn apply(draft: &mut Draft, changes: impl IntoIterator<Item = Change>) {
    for change in changes {
        match change {
            Change::Put(object) => draft.put(object),
            Change::Delete(key, _) => draft.delete(key),
        }
    }
}

/// Returns the deletions of all revisions of a service, oldest first.
pub fn discard(view: &View, service: ServiceId) -> impl Iterator<Item = Change> {
    view.revisions_of_service(service).map(delete)
}

fn put(revision: Revision) -> Change {
    Change::Put(revision.into())
}

fn delete(revision: &Arc<Revision>) -> Change {
    Change::Delete(revision.id.into(), revision.meta.version)
}

/// Decides on revisions in the state before a change.
struct Recorder<'a> {
    view: &'a View,
    author: &'a Author,
    now: Timestamp,
}

impl Recorder<'_> {
    fn record_write(&self, service: &mut Service) -> Vec<Change> {
        let action = |regular| if self.author.is_rollback { RevisionAction::Rollback } else { regular };
        let Some(current) = self.view.service(service.id) else {
            service.created_by.clone_from(&self.author.user);
            return self.begin(service, action(RevisionAction::Create));
        };
        let spec = service.requested_spec();
        if self.author.restored_stack_number.is_some() && history::is_unscheduled_job(spec) {
            // The rollback of a stack writes such a job only to cancel it.
            self.record_cancellation(current, service)
        } else if service.revisions.requested() <= Some(references::requested(self.view, current).number) {
            Vec::new()
        } else if current.requested_spec().stack() != spec.stack() {
            // The users of one stack must not get the specs of another.
            self.begin(service, action(RevisionAction::Update))
        } else {
            self.append(service, self.ended(current), action(RevisionAction::Update))
        }
    }

    /// Returns the changes that make the spec of a service its first and only revision.
    fn begin(&self, service: &mut Service, action: RevisionAction) -> Vec<Change> {
        service.revisions.clear_numbers();
        references::refer_to(service, 1);
        discard(self.view, service.id).chain([put(self.new_revision(service, None, action))]).collect()
    }

    /// Stops a job that has not completed. If its pending update is discarded, the spec in effect is a new revision.
    fn record_cancellation(&self, current: &Service, job: &mut Service) -> Vec<Change> {
        let has_completed = outcome::succeeds_at(self.view, job, self.now).is_some();
        let event = if has_completed { RevisionEvent::JobCompleted } else { RevisionEvent::JobStopped };
        if !current.has_pending_update() {
            let latest = Arc::unwrap_or_clone(history::latest(self.view, current, self.now));
            references::refer_to(job, latest.id.number);
            return vec![put(Revision { state: latest.state.after(event), ..latest })];
        }
        let ended = self.ended(current);
        let next = self.new_revision(job, Some(&ended), RevisionAction::Rollback);
        references::refer_to(job, next.id.number);
        self.replace_latest(ended, Revision { state: next.state.after(event), ..next })
    }

    fn record_removal(&self, service: &Service) -> Vec<Change> {
        if service.requested_spec().stack().is_none() {
            return discard(self.view, service.id).collect();
        }
        let action = if self.author.is_deployment { RevisionAction::Prune } else { RevisionAction::Remove };
        self.append(service, self.ended(service), action)
    }

    /// Returns the latest revision of a service, with its final outcome and its last credentials.
    fn ended(&self, service: &Service) -> Revision {
        let revision = Arc::unwrap_or_clone(history::latest(self.view, service, self.now));
        let event =
            failure::of_any_task(self.view, service).map_or(RevisionEvent::Superseded, RevisionEvent::Failed);
        // A job with failed tasks is not retried while its update is pending.
        let stopped = service.spec.mode.is_job().then_some(RevisionEvent::JobStopped);
        let state = stopped.into_iter().fold(revision.state.after(event), RevisionState::after);
        Revision { state, registry_auth: history::registry_auth(self.view, service), ..revision }
    }

    /// Returns the changes that let the spec of a service follow a revision.
    fn append(&self, service: &Service, ended: Revision, action: RevisionAction) -> Vec<Change> {
        let next = self.new_revision(service, Some(&ended), action);
        self.replace_latest(ended, next)
    }

    fn replace_latest(&self, ended: Revision, next: Revision) -> Vec<Change> {
        // After the change, the service refers only to some of these, and to `next`.
        let used = self.view.service(next.id.service).map(|service| references::numbered(self.view, service));
        let mut expired = retention::expired(self.view, &ended, &next);
        expired.retain(|revision| !used.as_ref().is_some_and(|used| used.contains(revision.id.number)));
        let mut changes: Vec<_> = expired.into_iter().map(delete).collect();
        changes.push(put(next));
        if self.view.revision(ended.id).is_none_or(|stored| **stored != ended) {
            changes.push(put(ended));
        }
        changes
    }

    fn new_revision(
        &self,
        service: &Service,
        predecessor: Option<&Revision>,
        action: RevisionAction,
    ) -> Revision {
        let (number, stack_number) = predecessor.map_or((0, 0), |it| (it.id.number, it.stack_number));
        let spec = service.requested_spec().clone();
        Revision {
            id: RevisionId { service: service.id, number: number + 1 },
            meta: Meta::default(),
            stack_number: spec.stack().map_or(0, |stack| self.stack_number(stack, stack_number)),
            at: self.now,
            user: self.author.user.clone(),
            deployment: self.author.deployment.clone(),
            action,
            restored_stack_number: self.author.restored_stack_number,
            state: match (action.is_removal(), service.is_blocked()) {
                (true, _) => RevisionState::Succeeded,
                (false, true) => RevisionState::Waiting,
                (false, false) => RevisionState::RollingOut,
            },
            spec,
            // They can be renewed, and are copied from the task template when the revision ends.
            registry_auth: None,
            served_ports: PortSet::default(),
        }
    }

    /// Returns the revision of the stack, later than `after`, that this deployment has begun, or else a new one.
    /// Concurrent writes arrive at the same number.
    fn stack_number(&self, stack: &str, after: u32) -> u32 {
        if let Some(number) = self.author.stack_number {
            return number.max(after);
        }
        let Author { user, deployment, is_deployment, .. } = self.author;
        let is_own = |number: &u32| {
            self.view.revisions_of_stack(stack, *number..=*number).next_back().is_some_and(|last| {
                !deployment.is_empty()
                    && (&last.user, &last.deployment) == (user, deployment)
                    && (*is_deployment || self.now.duration_since(last.at) <= PAUSE_MAX)
            })
        };
        let numbers = retention::recent_stack_numbers(self.view, stack);
        let next = numbers.end() + 1;
        numbers.rev().take_while(|number| *number > after).find(is_own).unwrap_or(next)
    }
}
