//! The delay of specs from `docker stack deploy`, which writes the services of a stack in any order.
//!
//! The state of a dependency says nothing until the client has written it. Until then, a revision waits only for the client.

use std::collections::BTreeSet;

use model::{BlockReason, Blocker, Condition, Service, ServiceId, ServiceSpec, TaskState, Timestamp, Wait};
use store::{Draft, ServiceExtent, Touched, View};

use super::graph::{self, Edge};
use crate::revision::{self, Event};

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

/// Returns what a spec of such a deployment waits for. `deadline` is present while its client has dependencies to write.
pub fn client_blockers(
    view: &View,
    service: &Service,
    spec: &ServiceSpec,
    deployment: &str,
    deadline: Option<Timestamp>,
) -> Vec<Blocker> {
    let unwritten = match deadline {
        Some(_) => dependencies_in_stack(view, service.id, spec),
        None => BTreeSet::from_iter(
            super::skipped_migration(view, service, spec, deployment).map(|job| job.spec.name.as_str()),
        ),
    };
    let not_deployed = |name| Blocker { deadline, ..Blocker::new(name, BlockReason::NotDeployed) };
    let run =
        is_running_migration(view, service).then(|| Blocker::new(&spec.name, BlockReason::StillRunning));
    unwritten.into_iter().map(not_deployed).chain(run).collect()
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

/// Cancels a revision whose client has neither written its dependencies nor ended in time: it may have had a migration.
/// Once the client has, the revision waits for these dependencies.
pub(super) fn plan(draft: &mut Draft, id: ServiceId, now: Timestamp) {
    let Some(service) = draft.view().service(id) else { return };
    if let Some(deadline) = service.revisions.wait.as_ref().and_then(Wait::deadline) {
        if now < deadline {
            return draft.wake_at(deadline, Touched::for_service(id, ServiceExtent::Whole));
        }
        let changes = revision::cancel(draft.view(), revision::requested(draft.view(), service), now);
        revision::apply(draft, changes);
    }
    let migration_deadline = super::skipped_migration::plan(draft, id, now);
    let view = draft.view();
    let Some(service) = view.service(id) else { return };
    let Some(wait @ Wait { deployment: Some(deployment), .. }) = &service.revisions.wait else { return };
    let spec = service.requested_spec();
    let mut blockers = client_blockers(view, service, spec, deployment, None);
    blockers.retain(|blocker| blocker.reason != BlockReason::NotDeployed || migration_deadline.is_some());
    if wait.has_ended() {
        blockers.clone_from(&wait.blockers);
    } else if blockers.is_empty() {
        blockers = super::update_blockers(view, service, spec, Some(deployment));
    }
    super::apply(draft, id, Event::Blocked(blockers), now);
}
