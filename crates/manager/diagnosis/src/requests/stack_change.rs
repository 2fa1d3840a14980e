//! The change of a stack with which the requests of a service began to fail, if it has changed other services.

use std::collections::BTreeSet;

use model::{Revision, RevisionAction, RevisionId, RevisionState, Timestamp};
use problem::{Remedy, name_some};
use store::View;

use super::origin::ATTRIBUTION_TIME;
use crate::replicas::Replicas;

pub(crate) struct StackChange {
    stack: String,
    number: u32,
    /// The names of the other services.
    others: String,
}

impl StackChange {
    /// Returns the change that has introduced this revision of the service.
    pub fn of_revision(replicas: &Replicas<'_>, number: u32) -> Option<Self> {
        Self::new(replicas, stack_number(replicas, number)?)
    }

    /// Returns the latest change shortly before the first failure, or that of the suspected revision if it is later.
    pub fn before(replicas: &Replicas<'_>, since: Timestamp, suspected: Option<u32>) -> Option<Self> {
        let (view, stack) = (replicas.view, replicas.service.spec.stack()?);
        let earlier = view.revisions().filter(|it| it.at <= since && it.spec.stack() == Some(stack));
        let recent = earlier.filter(|it| has_effect(view, it)).filter(|revision| {
            let service = view
                .service(revision.id.service)
                .filter(|it| it.revisions.active == Some(revision.id.number));
            let completion = service.and_then(|it| it.update_status.as_ref()?.completed_at);
            let end = completion.map_or(revision.at, |at| at.max(revision.at));
            service.is_some_and(|it| it.is_updating()) || since <= end.plus(ATTRIBUTION_TIME)
        });
        let own = suspected.and_then(|number| stack_number(replicas, number));
        Self::new(replicas, recent.map(|it| it.stack_number).chain(own).max()?)
    }

    /// The first revision of a stack has no rollback.
    fn new(replicas: &Replicas<'_>, number: u32) -> Option<Self> {
        let stack = replicas.service.spec.stack().filter(|_| number > 1)?;
        let changed = replicas
            .view
            .revisions()
            .filter(|it| it.stack_number == number && it.spec.stack() == Some(stack));
        let others: BTreeSet<&str> = changed
            .filter(|it| it.id.service != replicas.service.id && has_effect(replicas.view, it))
            .filter(|it| !(is_rollback(it) && it.state == RevisionState::Succeeded))
            .map(|it| it.spec.name.as_str())
            .collect();
        (!others.is_empty()).then(|| Self { stack: stack.to_owned(), number, others: name_some(others) })
    }

    pub fn name(&self) -> String {
        format!("revision {} of stack {}, which changed {}", self.number, self.stack, self.others)
    }

    /// It names no rollback: the cause may be in any of the services, and that of the whole stack may remove a service,
    /// open a route, or return a database to its former volume.
    pub fn remedy(&self, advice: &str) -> Remedy {
        let Self { stack, number, others } = self;
        Remedy::advice(format!(
            "{advice}; the cause may be the change of {others}, which `drover stack history {stack} --revision {number}` shows"
        ))
    }
}

fn stack_number(replicas: &Replicas<'_>, number: u32) -> Option<u32> {
    Some(replicas.view.revision(RevisionId { service: replicas.service.id, number })?.stack_number)
}

fn is_rollback(revision: &Revision) -> bool {
    matches!(revision.action, RevisionAction::Rollback | RevisionAction::AutomaticRollback)
}

/// Returns `false` for an update that changes only labels which do not affect requests.
fn has_effect(view: &View, revision: &Revision) -> bool {
    let previous =
        view.revisions_of_service(revision.id.service).rfind(|it| it.id.number < revision.id.number);
    let Some(previous) = previous.filter(|_| revision.action == RevisionAction::Update) else { return true };
    let (a, b) = (&previous.spec, &revision.spec);
    let mut changed =
        a.labels.keys().chain(b.labels.keys()).filter(|&key| a.labels.get(key) != b.labels.get(key));
    changed.any(|key| key != label::SILENCE.name && (label::is_setting(key) || key.starts_with("traefik.")))
        || *a != model::ServiceSpec { labels: a.labels.clone(), ..b.clone() }
}
