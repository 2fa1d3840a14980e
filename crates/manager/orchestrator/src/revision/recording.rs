//! The revisions that a change of a service adds, ends and deletes.

use std::sync::Arc;
use std::time::Duration;

use model::{
    Meta, Mode, Revision, RevisionAction, RevisionId, RevisionOutcome, Service, ServiceId, Timestamp,
};
use store::{Change, Key, Object, View};

use crate::revision::history::{self, is_same_revision};
use crate::revision::{outcome, retention};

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
    pub is_rollback: bool,
    pub restored_stack_number: Option<u32>,
}

/// Adds the changes of revisions that follow from those of services.
pub fn record(view: &View, author: &Author, now: Timestamp, changes: &mut Vec<Change>) {
    let recorder = Recorder { view, author, now };
    let mut added = Vec::new();
    for change in &mut *changes {
        if let Change::Put(Object::Service(service)) = change {
            if view.service(service.id).is_none() {
                Arc::make_mut(service).created_by.clone_from(&author.user);
            }
            added.extend(recorder.record_write(service));
        } else if let Change::Delete(Key::Service(id), _) = change {
            added.extend(view.service(*id).into_iter().flat_map(|service| recorder.record_removal(service)));
        }
    }
    changes.append(&mut added);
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
pub(crate) struct Recorder<'a> {
    pub view: &'a View,
    pub author: &'a Author,
    pub now: Timestamp,
}

impl Recorder<'_> {
    fn record_write(&self, service: &Service) -> Vec<Change> {
        let spec = service.requested_spec();
        let action = |regular| if self.author.is_rollback { RevisionAction::Rollback } else { regular };
        match self.view.service(service.id) {
            // The first revision follows from the service, and is stored with the second.
            None if spec.stack().is_none() => Vec::new(),
            None => vec![put(self.new_revision(service, None, action(RevisionAction::Create)))],
            // The rollback of a stack writes such a job only to cancel it.
            Some(current)
                if self.author.restored_stack_number.is_some() && history::is_unscheduled_job(spec) =>
            {
                self.record_cancellation(current, service)
            }
            Some(current)
                if is_same_revision(current.requested_spec(), spec)
                    && !self.reruns_cancelled_job(current, service) =>
            {
                Vec::new()
            }
            // The users of one stack must not get the specs of another.
            Some(current) if current.requested_spec().stack() != spec.stack() => {
                discard(self.view, service.id)
                    .chain([put(self.new_revision(service, None, action(RevisionAction::Update)))])
                    .collect()
            }
            Some(current) => self.append(service, self.ended(current), action(RevisionAction::Update)),
        }
    }

    /// Stores the failure of a job that has not completed, after which the orchestrator starts none of its tasks.
    fn record_cancellation(&self, current: &Service, job: &Service) -> Vec<Change> {
        let has_completed = outcome::succeeds_at(self.view, job, self.now).is_some();
        let outcome = if has_completed { RevisionOutcome::Succeeded } else { RevisionOutcome::Failed };
        let ended = self.ended(current);
        if current.pending.is_none() {
            return vec![put(Revision { outcome, ..ended })];
        }
        let next = Revision { outcome, ..self.new_revision(job, Some(&ended), RevisionAction::Rollback) };
        self.replace_latest(ended, next)
    }

    fn reruns_cancelled_job(&self, current: &Service, next: &Service) -> bool {
        history::is_cancelled(self.view, current)
            && next.requested_version() != current.requested_version()
            && !matches!(next.requested_spec().mode, Mode::ReplicatedJob { total_completions: 0, .. })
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
        let mut revision = Arc::unwrap_or_clone(history::latest(self.view, service, self.now));
        if revision.outcome == RevisionOutcome::Pending {
            revision.outcome = RevisionOutcome::Superseded;
        }
        Revision { registry_auth: history::registry_auth(self.view, service), ..revision }
    }

    /// Returns the changes that let the spec of a service follow a revision.
    pub(crate) fn append(&self, service: &Service, ended: Revision, action: RevisionAction) -> Vec<Change> {
        let next = self.new_revision(service, Some(&ended), action);
        self.replace_latest(ended, next)
    }

    fn replace_latest(&self, ended: Revision, next: Revision) -> Vec<Change> {
        let mut changes: Vec<_> =
            retention::expired(self.view, &ended, &next).into_iter().map(delete).collect();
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
            outcome: if action.is_removal() { RevisionOutcome::Succeeded } else { RevisionOutcome::Pending },
            spec,
            // They can be renewed, and are copied from the task template when the revision ends.
            registry_auth: None,
        }
    }

    /// Returns the revision of the stack, later than `after`, that this deployment has begun, or else a new one.
    /// Concurrent writes arrive at the same number.
    fn stack_number(&self, stack: &str, after: u32) -> u32 {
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
