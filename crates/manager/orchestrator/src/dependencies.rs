//! The order in which services start and are updated.
//!
//! Before the first start, tasks are created, scheduled and prepared, and start once all dependencies satisfy their
//! conditions. An update stays [pending](model::Wait) until those that have changed do. Restarts, scaling and
//! rollbacks never wait, so that the failure of a dependency does not spread.

mod awaited;
mod client_writes;
mod graph;
mod skipped_migration;
mod state;

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use model::{
    BlockReason, Blocker, Condition, RevisionState, Service, ServiceId, ServiceSpec, TaskState, Timestamp,
    Wait,
};
use store::{Draft, ServiceExtent, Touched, View};

use crate::revision::{self, Event, transition};
pub use client_writes::{client_blockers, dependencies_in_stack};
use graph::Edge;
pub(crate) use graph::depends_on;
pub use skipped_migration::{has_migration_with_image, skipped_migration};
pub(crate) use state::{has_failed, is_given_up};

/// The time for which a first start waits for a dependency that does not exist. The services of a stack are created one
/// after the other. A dependency that was removed will never appear, and whoever removed it does not need it.
/// The exception is a [lost migration](awaited::lost_migration).
const MISSING_SERVICE_TIMEOUT: Duration = Duration::from_secs(60);

/// Lets a waiting service or update start if its dependencies are ready.
pub(crate) fn plan(draft: &mut Draft, id: ServiceId, now: Timestamp) {
    client_writes::plan(draft, id, now);
    let view = draft.view();
    let Some(service) = view.service(id) else { return };
    let blockers = match service.pending_update() {
        Some(pending) => pending_blockers(view, service, pending),
        None => start_blockers(view, service, now),
    };
    let deadline = missing_service_deadline(service);
    if blockers.is_empty() {
        if !has_failed_release(view, id) {
            apply(draft, id, Event::Unblocked, now);
        }
    } else if let Some(pending) = service.pending_update() {
        if blockers != pending.blockers {
            apply(draft, id, Event::Blocked(blockers), now);
        }
    } else if now < deadline && blockers.iter().any(|blocker| blocker.reason == BlockReason::Missing) {
        draft.wake_at(deadline, Touched::for_service(id, ServiceExtent::Whole));
    }
}

fn apply(draft: &mut Draft, id: ServiceId, event: Event<'_>, now: Timestamp) {
    let Some(service) = draft.view().service(id) else { return };
    let next = transition(draft.view(), service, event, now);
    if next != **service {
        draft.put(next);
    }
}

/// Returns `true` if another change of the service's release has failed. The controller of releases then cancels this one.
fn has_failed_release(view: &View, id: ServiceId) -> bool {
    let Some(requested) = view.latest_revision(id) else { return false };
    let is_failure = |id| view.revision(id).is_some_and(|revision| revision.state.is_failure());
    view.unfinished_releases().any(|release| {
        let written = || release.services.iter().filter(|it| it.action.writes_spec()).map(|it| it.revision);
        written().any(|id| id == requested.id) && written().any(is_failure)
    })
}

/// Returns the present blockers of a pending update. Once one of them is final, one always is.
pub(crate) fn pending_blockers(view: &View, service: &Service, pending: &Wait) -> Vec<Blocker> {
    if pending.deployment.is_some() {
        return pending.blockers.clone();
    }
    let mut present = blockers(view, service.id, service.requested_spec(), Some(pending), &[], |edge, _| {
        listed(pending, edge).is_some() || has_changed_since(view, edge, pending.since)
    });
    let is_same = |a: &Blocker, b: &Blocker| a.service.eq_ignore_ascii_case(&b.service);
    for blocker in &mut present {
        let listed = pending.blockers.iter().find(|listed| is_same(listed, blocker));
        blocker.revision = listed.and_then(|listed| listed.revision).or(blocker.revision);
    }
    if !pending.has_ended() {
        return present;
    }
    let renew = |listed: &Blocker| {
        present.iter().find(|it| it.is_final() && is_same(it, listed)).unwrap_or(listed).clone()
    };
    pending.blockers.iter().map(renew).collect()
}

/// Returns the blocker of a service whose release has ended.
pub(crate) fn cancellation(service: &Service) -> Blocker {
    Blocker::new(&service.spec.name, BlockReason::Cancelled)
}

/// Returns the waiting services that are in the given set, or depend on one of its members.
pub(crate) fn affected_waiting_services(view: &View, services: &BTreeSet<ServiceId>) -> BTreeSet<ServiceId> {
    let is_affected = |edge: &Edge<'_>| edge.target.is_none_or(|target| services.contains(&target.id));
    let affected = view.services_awaiting_dependencies().filter(|service| {
        services.contains(&service.id)
            || graph::edges(view, service.id, service.requested_spec()).iter().any(is_affected)
    });
    affected.map(|service| service.id).collect()
}

/// Returns a dependency of a job that is being replaced without having failed, as in a drain or a reboot. The job would use up its
/// attempts meanwhile.
pub fn interrupted_dependency<'a>(view: &'a View, job: &Service) -> Option<&'a Arc<Service>> {
    job.spec.labels.extensions().dependencies.iter().find_map(|dependency| {
        let required = match dependency.condition {
            Condition::Started => TaskState::Starting,
            Condition::Healthy => TaskState::Running,
            Condition::Completed => return None,
        };
        view.service_by_name(&dependency.service).filter(|service| {
            let live = || view.tasks_of_service(service.id).filter(|task| task.is_live());
            !service.spec.mode.is_job()
                && !service.is_awaiting_dependencies()
                && live().all(|task| task.status.state < required)
                && live().any(|task| task.restarts.consecutive == 0)
        })
    })
}

/// Returns `true` if a first start or an update waits for the completion of this job.
pub(crate) fn is_awaited(view: &View, job: ServiceId) -> bool {
    view.services_awaiting_dependencies().any(|service| {
        let edges = graph::edges(view, service.id, service.requested_spec());
        edges.iter().any(|edge| edge.leads_to(job) && edge.dependency.condition == Condition::Completed)
    })
}

/// Returns the dependencies that the first start of a service waits for.
pub fn start_blockers(view: &View, service: &Service, now: Timestamp) -> Vec<Blocker> {
    let Some(wait @ Wait { revision: None, .. }) = &service.revisions.wait else { return Vec::new() };
    let mut blockers = wait.blockers.clone();
    if blockers.is_empty() {
        let revisions = view.revisions_of_service(service.id);
        let of_version = revisions.filter(|it| it.spec.task.container == service.spec.task.container);
        let deployments: Vec<&str> = of_version.map(|it| it.deployment.as_str()).collect();
        blockers =
            self::blockers(
                view,
                service.id,
                &service.spec,
                None,
                &deployments,
                |edge, reason| match reason {
                    BlockReason::Missing => edge.is_direct && now < missing_service_deadline(service),
                    BlockReason::RolledBack => {
                        has_changed_since(view, edge, state::changed_at(view, service))
                    }
                    reason => edge.is_direct || is_unfinished(edge, reason),
                },
            );
    }
    let is_cancelled =
        view.latest_revision(service.id).is_some_and(|it| it.state == RevisionState::Cancelled);
    if is_cancelled && !blockers.iter().any(Blocker::is_final) {
        blockers.push(cancellation(service));
    }
    blockers
}

/// Returns the dependencies that the update of a service to this spec has to wait for. `deployment` identifies the
/// `stack deploy` that writes it.
///
/// A deployment states all services of its stack, so it replaces what a pending update has waited for. Another write may
/// be an edit of the pending spec, and keeps that. It ignores failures before the last update or rollback of the
/// service, so that the running version can be fixed after a release was given up.
pub fn update_blockers(
    view: &View,
    service: &Service,
    spec: &ServiceSpec,
    deployment: Option<&str>,
) -> Vec<Blocker> {
    let known = &service.spec.labels.extensions().dependencies;
    let edited = service.pending_update().filter(|_| deployment.is_none());
    blockers(view, service.id, spec, edited, deployment.as_slice(), |edge, reason| {
        let is_added = edge.is_direct && !known.iter().any(|known| edge.has_name(&known.service));
        let is_awaited = match deployment {
            Some(deployment) => is_unfinished(edge, reason) || is_written_by(view, edge, deployment),
            None => {
                edited.is_some_and(|pending| listed(pending, edge).is_some())
                    || is_unfinished(edge, reason)
                        && has_changed_since(view, edge, state::changed_at(view, service))
            }
        };
        is_awaited || is_added && reason != BlockReason::RolledBack
    })
}

/// Returns the dependencies that are not ready for a reason which `counts`. `pending` is the update that has waited so far.
/// A lost migration of the `deployments` that have written the spec always counts.
fn blockers(
    view: &View,
    id: ServiceId,
    spec: &ServiceSpec,
    pending: Option<&Wait>,
    deployments: &[&str],
    counts: impl Fn(&Edge<'_>, BlockReason) -> bool,
) -> Vec<Blocker> {
    let edges = graph::edges(view, id, spec);
    let has_cycle = edges.iter().any(|edge| edge.leads_to(id));
    let is_first_start = view.service(id).is_some_and(|service| service.is_awaiting_dependencies());
    // Updates in a cycle would wait for each other forever.
    let is_deadlock = |target: &Service| {
        has_cycle && !is_first_start && target.is_blocked() && graph::depends_on(view, target, id)
    };
    let mut named = BTreeSet::new();
    let blockers = edges.iter().filter_map(|edge| {
        let counts = |reason: &BlockReason| counts(edge, *reason);
        let lost = awaited::lost_migration(view, spec, edge, deployments);
        let reason = match edge.target {
            _ if lost.is_some() => lost,
            None => Some(BlockReason::Missing).filter(counts),
            // The next run of a scheduled job may be days away.
            Some(target) if target.requested_spec().schedule().is_some() => None,
            Some(target) if target.id == id || is_deadlock(target) => None,
            Some(target) => pending
                .and_then(|pending| Some((listed(pending, edge)?, pending.since)))
                .and_then(|last| awaited::missing_success(view, target, edge.dependency.condition, last))
                .or_else(|| state::unfinished_change(view, target))
                .filter(counts)
                .or_else(|| state::unmet_condition(view, target, edge.dependency.condition).filter(counts)),
        }?;
        let name = edge.target.map_or(&edge.dependency.service, |target| &target.spec.name);
        let revision = edge.target.map(|target| revision::requested(view, target).number);
        named.insert(name).then(|| Blocker { revision, ..Blocker::new(name, reason) })
    });
    blockers.collect()
}

/// Returns `true` for an update or a run that has not succeeded, as opposed to a service that is only unhealthy.
fn is_unfinished(edge: &Edge<'_>, reason: BlockReason) -> bool {
    match reason {
        BlockReason::NotUpdated | BlockReason::Paused | BlockReason::NotCompleted => true,
        BlockReason::Failed => edge.dependency.condition == Condition::Completed,
        BlockReason::NotStarted
        | BlockReason::NotHealthy
        | BlockReason::RolledBack
        | BlockReason::Cancelled
        | BlockReason::NotDeployed
        | BlockReason::StillRunning
        | BlockReason::Missing => false,
    }
}

fn listed<'a>(pending: &'a Wait, edge: &Edge<'_>) -> Option<&'a Blocker> {
    pending.blockers.iter().find(|blocker| edge.has_name(&blocker.service))
}

fn has_changed_since(view: &View, edge: &Edge<'_>, time: Timestamp) -> bool {
    edge.target.is_some_and(|target| state::changed_at(view, target) > time)
}

fn is_written_by(view: &View, edge: &Edge<'_>, deployment: &str) -> bool {
    edge.target.is_some_and(|target| {
        view.revisions_of_service(target.id).any(|revision| revision.deployment == deployment)
    })
}

/// Returns the time after which a first start waits for no missing service except a lost migration.
pub(crate) fn missing_service_deadline(service: &Service) -> Timestamp {
    service.meta.created_at.plus(MISSING_SERVICE_TIMEOUT)
}
