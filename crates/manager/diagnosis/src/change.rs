//! What has changed when a symptom began: a release, a node or a scaling.

use std::time::Duration;

use model::{Revision, RevisionId, Service, Timestamp};
use problem::name_some;
use store::View;

use crate::replicas::Replicas;

/// The time after a change in which a symptom is attributed to it.
const ATTRIBUTION_TIME: Duration = Duration::from_secs(60);

/// Describes the change that a symptom has followed, as a phrase after "since".
pub(crate) fn before(replicas: &Replicas<'_>, since: Timestamp) -> Option<String> {
    let Replicas { view, service, .. } = *replicas;
    let neighbours =
        Vec::from_iter(service.spec.stack().into_iter().flat_map(|it| view.services_of_stack(it)));
    let updated = neighbours.iter().filter_map(|other| recent_revision(view, other, since));
    let own = recent_revision(view, service, since).map(|it| describe_revision(replicas, it.id.number));
    own.or_else(|| lost_node(replicas, since)).or_else(|| scaling(replicas, since)).or_else(|| {
        let names = name_some(updated.map(|revision| &revision.spec.name));
        (!names.is_empty()).then(|| format!("the update of {names}"))
    })
}

/// Returns the revision during or shortly after whose rollout a symptom began, unless it has created the service.
pub(crate) fn recent_revision<'a>(
    view: &'a View,
    service: &Service,
    since: Timestamp,
) -> Option<&'a Revision> {
    let number = service.revisions.active.filter(|number| *number > 1)?;
    let revision = view.revision(RevisionId { service: service.id, number })?;
    let end = service.update_status.as_ref().and_then(|it| it.completed_at).unwrap_or(revision.at);
    let is_soon = service.is_updating() || since <= end.max(revision.at).plus(ATTRIBUTION_TIME);
    (revision.at <= since && is_soon).then_some(&**revision)
}

pub(crate) fn describe_revision(replicas: &Replicas<'_>, number: u32) -> String {
    match released_with(replicas, number) {
        Some(others) => format!("revision {number}, which was released with {others}"),
        None => format!("revision {number}"),
    }
}

/// Names the other services that have changed together with a revision.
pub(crate) fn released_with(replicas: &Replicas<'_>, number: u32) -> Option<String> {
    let Replicas { view, service, .. } = *replicas;
    let release = view.revision(RevisionId { service: service.id, number })?.stack_number;
    let others = view.services_of_stack(service.spec.stack()?).filter(|other| other.id != service.id);
    let changed = others.filter(|it| view.revisions_of_service(it.id).any(|it| it.stack_number == release));
    Some(name_some(changed.map(|other| &other.spec.name))).filter(|names| !names.is_empty() && release > 1)
}

/// A node counts as down only some time after its failure.
fn lost_node(replicas: &Replicas<'_>, since: Timestamp) -> Option<String> {
    let mut nodes = replicas.tasks.iter().filter_map(|task| replicas.node(task));
    let is_near = |at: Timestamp| at.duration_since(since).max(since.duration_since(at)) <= ATTRIBUTION_TIME;
    let node = nodes.find(|node| !scheduler::is_available(node) && is_near(node.meta.updated_at))?;
    Some(format!("node {} is {}", node.name(), crate::volume::unavailability(node)))
}

/// A scaling makes no revision. It shows in slots whose first task is much younger than the service.
fn scaling(replicas: &Replicas<'_>, since: Timestamp) -> Option<String> {
    let count = replicas.service.spec.replicas()?;
    let created_at = replicas.service.meta.created_at;
    let first_tasks = replicas.slots().filter_map(|slot| slot.iter().min_by_key(|task| task.meta.created_at));
    let added =
        first_tasks.filter(|task| task.slot > 1 && task.restarts.total == 0).map(|it| it.meta.created_at);
    let latest = added.filter(|at| *at > created_at.plus(Duration::from_secs(1)) && *at <= since).max()?;
    (since <= latest.plus(ATTRIBUTION_TIME)).then(|| format!("the scaling to {count} replicas"))
}
