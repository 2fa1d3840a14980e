//! The delay of specs from `docker stack deploy`, which writes the services of a stack in any order.
//!
//! The state of a dependency says nothing until the client has written it. A [`DeploymentHold`] therefore replaces all
//! other blockers, which are determined when it ends.

use std::collections::BTreeSet;

use model::{
    BlockReason, Blocker, Condition, DeploymentHold, RevisionState, Service, ServiceId, ServiceSpec,
    TaskState, Timestamp,
};
use store::{Draft, ServiceExtent, Touched, View};

use super::graph::{self, Edge};
use crate::revision;

/// Returns the names of the direct and indirect dependencies that a deployment of the service's stack may write.
pub fn dependencies_in_stack<'a>(view: &'a View, id: ServiceId, spec: &'a ServiceSpec) -> BTreeSet<&'a str> {
    let Some(stack) = spec.stack() else { return BTreeSet::new() };
    let prefix = format!("{stack}_");
    let name = |edge: Edge<'a>| match edge.target {
        Some(target) => (target.id != id && target.requested_spec().stack() == Some(stack))
            .then_some(target.spec.name.as_str()),
        None => Some(edge.dependency.service.as_str()).filter(|name| name.starts_with(&prefix)),
    };
    graph::edges(view, id, spec).into_iter().filter_map(name).collect()
}

/// Returns what the hold of a service lets this spec wait for.
pub fn hold_blockers(view: &View, service: &Service, spec: &ServiceSpec) -> Vec<Blocker> {
    let Some(hold) = &service.hold else { return Vec::new() };
    let blocker = |name: &str, reason| Blocker { service: name.to_owned(), reason, revision: None };
    let awaited = match hold.until {
        Some(_) => dependencies_in_stack(view, service.id, spec),
        None => BTreeSet::from_iter(
            super::skipped_migration(view, service, spec, &hold.deployment).map(|job| job.spec.name.as_str()),
        ),
    };
    let run = is_running_migration(view, service).then(|| blocker(&spec.name, BlockReason::StillRunning));
    awaited.into_iter().map(|name| blocker(name, BlockReason::NotDeployed)).chain(run).collect()
}

/// Returns `true` if a job has a running task, and another service of its stack depends on its completion.
fn is_running_migration(view: &View, job: &Service) -> bool {
    let awaits_job = |spec: &ServiceSpec| {
        let mut dependencies = spec.labels.extensions().dependencies.iter();
        dependencies
            .any(|it| it.condition == Condition::Completed && it.service.eq_ignore_ascii_case(&job.spec.name))
    };
    job.spec.mode.is_job()
        && job.spec.schedule().is_none()
        && view
            .tasks_of_service(job.id)
            .any(|task| task.is_live() && task.status.state >= TaskState::Starting)
        && job
            .spec
            .stack()
            .is_some_and(|stack| view.services_of_stack(stack).any(|it| it.active_specs().any(awaits_job)))
}

/// Cancels a spec whose client has neither written its dependencies nor ended in time. It may have had a migration.
fn cancel_expired(draft: &mut Draft, id: ServiceId, now: Timestamp) {
    let view = draft.view();
    let Some(service) = view.service(id) else { return };
    if service.hold.as_ref().and_then(|hold| hold.until).is_some_and(|until| until <= now) {
        let changes = revision::cancel(view, revision::requested(view, service), now);
        revision::apply(draft, changes);
    }
}

/// Ends the hold of a service if it has expired, was cancelled, or has nothing to wait for.
pub(super) fn plan(draft: &mut Draft, id: ServiceId, now: Timestamp) {
    cancel_expired(draft, id, now);
    let migration_deadline = super::skipped_migration::plan(draft, id, now);
    let view = draft.view();
    let Some(service) = view.service(id) else { return };
    let Some(DeploymentHold { deployment, until }) = service.hold.as_deref() else { return };
    let is_cancelled = view.latest_revision(id).is_some_and(|it| it.state == RevisionState::Cancelled);
    let until = until.filter(|until| now < *until && !is_cancelled);
    let mut next = Service::clone(service);
    next.hold = Some(Box::new(DeploymentHold { deployment: deployment.clone(), until }));
    let mut blockers = hold_blockers(view, &next, next.requested_spec());
    blockers.retain(|it| it.reason != BlockReason::NotDeployed || until.or(migration_deadline).is_some());
    if blockers.is_empty() {
        next.hold = None;
        blockers = super::update_blockers(view, service, service.requested_spec(), Some(deployment.as_str()));
    }
    if let Some(pending) = next.pending.as_mut().filter(|pending| !pending.has_ended()) {
        pending.blockers = blockers;
    }
    if next != **service {
        draft.put(next);
    }
    if let Some(until) = until {
        draft.wake_at(until, Touched::for_service(id, ServiceExtent::Whole));
    }
}
