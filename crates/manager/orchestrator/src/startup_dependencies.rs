//! Startup dependencies between services.
//!
//! The tasks of a waiting service are created, scheduled and prepared, but not started. The service is released once
//! and never waits again, so that a later failure of a dependency does not prevent it from being scaled, updated or
//! restarted. This state belongs to the service, since its tasks may be replaced while it waits.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use model::{Condition, Dependency, Mode, Service, ServiceId, Task, TaskState, Timestamp};
use store::{Draft, ServiceExtent, Touched, View};

/// The time to wait for a dependency that does not exist. The services of a stack are created one after the other. A
/// dependency that was removed will never appear, and whoever removed it does not need it.
const MISSING_SERVICE_TIMEOUT: Duration = Duration::from_secs(60);

/// Releases a waiting service if all dependencies are ready.
pub(crate) fn plan(draft: &mut Draft, id: ServiceId, now: Timestamp) {
    let Some(mut service) = draft.view().service(id).cloned() else { return };
    let missing = missing_dependencies(draft.view(), &service, now);
    if missing.is_empty() {
        Arc::make_mut(&mut service).is_awaiting_dependencies = false;
        draft.put(service);
    } else if missing.iter().any(|needed| draft.view().service_by_name(&needed.service).is_none()) {
        draft.wake_at(missing_service_deadline(&service), Touched::for_service(id, ServiceExtent::Whole));
    }
}

/// Returns the waiting services that are in the given set, or depend on one of its members.
pub(crate) fn affected_waiting_services(view: &View, services: &BTreeSet<ServiceId>) -> BTreeSet<ServiceId> {
    let is_affected = |needed: &Dependency| {
        view.service_by_name(&needed.service).is_none_or(|service| services.contains(&service.id))
    };
    let affected = view.services_awaiting_dependencies().filter(|service| {
        services.contains(&service.id)
            || service.spec.labels.extensions().dependencies.iter().any(is_affected)
    });
    affected.map(|service| service.id).collect()
}

/// Returns the dependencies that a waiting service still waits for.
pub fn missing_dependencies(view: &View, service: &Service, now: Timestamp) -> Vec<Dependency> {
    if !service.is_awaiting_dependencies {
        return Vec::new();
    }
    let is_missing = |needed: &Dependency| match view.service_by_name(&needed.service) {
        Some(dependency) => !is_satisfied(view, dependency, needed.condition),
        None => now < missing_service_deadline(service),
    };
    service
        .spec
        .labels
        .extensions()
        .dependencies
        .iter()
        .filter(|needed| is_missing(needed))
        .cloned()
        .collect()
}

fn missing_service_deadline(service: &Service) -> Timestamp {
    service.meta.created_at.plus(MISSING_SERVICE_TIMEOUT)
}

/// Returns `true` if a dependency satisfies the condition. One task is sufficient, so that a node that is down or
/// full does not delay the start of other services.
fn is_satisfied(view: &View, service: &Service, condition: Condition) -> bool {
    let desired_count = match service.spec.mode {
        Mode::Replicated { replicas } => replicas,
        Mode::ReplicatedJob { total_completions, .. } => total_completions,
        Mode::Global | Mode::GlobalJob => 1,
    };
    // A service without replicas satisfies every condition, as in Compose.
    if desired_count == 0 {
        return true;
    }
    let at_least = |state| {
        let has_reached_state = |task: &Arc<Task>| {
            task.is_live() && task.status.state >= state || task.status.state == TaskState::Complete
        };
        view.tasks_of_service(service.id).any(has_reached_state)
    };
    match condition {
        Condition::Started => at_least(TaskState::Starting),
        Condition::Healthy => at_least(TaskState::Running),
        Condition::Completed => is_complete(view, service, desired_count),
    }
}

/// Returns `true` if the current version of a job has completed in as many slots as required, and in each slot in
/// which it was tried.
fn is_complete(view: &View, service: &Service, desired_count: u64) -> bool {
    let key = |task: &Task| {
        (task.slot, task.node.filter(|_| matches!(service.spec.mode, Mode::Global | Mode::GlobalJob)))
    };
    let is_current = |task: &&Arc<Task>| {
        task.spec_version == service.spec_version && task.desired_state < TaskState::Remove
    };
    let tasks = || view.tasks_of_service(service.id).filter(is_current);
    let done: BTreeSet<_> =
        tasks().filter(|task| task.status.state == TaskState::Complete).map(|task| key(task)).collect();
    let mut open = tasks().filter(|task| task.is_live() || task.status.state.is_unrequested_end());
    done.len() as u64 >= desired_count && open.all(|task| done.contains(&key(task)))
}
