//! The policies of services, which all nodes receive.

use model::{Mode, Release, ReleaseState, Service, ServiceId, StepAction, Task};
use store::View;
use wire::assignment::{AssignedPolicy, AssignmentItem, ItemKey};

pub(super) fn keys(view: &View) -> impl Iterator<Item = ItemKey> {
    view.services().filter_map(|service| item(view, service)).map(|item| item.key())
}

/// Returns the policy of a service, unless it is the default one.
pub(super) fn item(view: &View, service: &Service) -> Option<AssignmentItem> {
    let extensions = service.spec.labels.extensions();
    let policy = AssignedPolicy {
        service: service.id,
        traffic: extensions.traffic.clone(),
        is_autoscaled: extensions.autoscale.bounds.is_some(),
        scales_from_zero: extensions.autoscale.scales_from_zero(),
        has_several_replicas: match service.spec.mode {
            Mode::Replicated { replicas } => replicas > 1,
            Mode::Global => true,
            Mode::ReplicatedJob { .. } | Mode::GlobalJob => false,
        },
        has_planned_gap: has_planned_gap(view, service),
    };
    (policy.affects_proxies() || policy.has_several_replicas).then_some(AssignmentItem::Policy(policy))
}

/// Returns `true` while the tasks of a server are replaced, and no replica can take its clients.
fn has_planned_gap(view: &View, service: &Service) -> bool {
    let has_replicas = !service.spec.mode.is_job() && service.spec.replicas() != Some(0);
    // The service that it replaces serves their common routes meanwhile.
    if !has_replicas || !is_replacing_tasks(view, service) || view.replaced_service(service).is_some() {
        return false;
    }
    let tasks = || view.tasks_of_service(service.id);
    let has_listened = tasks().any(|task| has_open_port(task));
    // A task counts as ready before it listens if nothing declares its ports.
    let serves = |task: &Task| task.is_live() && task.is_ready() && (has_open_port(task) || !has_listened);
    (has_listened || service.spec.is_proxied()) && !tasks().any(|task| serves(task))
}

fn is_replacing_tasks(view: &View, service: &Service) -> bool {
    let is_updating = match &service.update_status {
        // A correction has replaced an update, and starts with the next pass.
        None => service.follows_unfinished_update(),
        // A paused update replaces tasks while it starts those of the earlier version again.
        Some(status) if status.state.is_paused() => view
            .tasks_of_service(service.id)
            .any(|task| task.is_live() && task.spec_version != service.spec_version),
        Some(status) => status.state.is_in_progress(),
    };
    is_updating && !service.is_awaiting_dependencies() || is_early_successor(view, service)
}

/// Returns the services that a running release has created after a removal. They may have the clients of the removed
/// service, which could not run beside them.
pub(super) fn early_successors(release: &Release) -> impl Iterator<Item = ServiceId> {
    let has_removed = release.state == ReleaseState::Running
        && release.services.iter().any(|result| result.action == StepAction::Remove);
    let created =
        release.services.iter().filter(move |result| has_removed && result.action == StepAction::Create);
    created.map(|result| result.revision.service)
}

/// Returns `true` for one of the [`early_successors`] of any release.
pub(super) fn is_early_successor(view: &View, service: &Service) -> bool {
    let releases = service.spec.stack().into_iter().flat_map(|stack| view.releases_of_stack(stack));
    releases.flat_map(|release| early_successors(release)).any(|id| id == service.id)
}

fn has_open_port(task: &Task) -> bool {
    task.status.listeners.as_ref().is_some_and(|listeners| !listeners.open.is_empty())
}
