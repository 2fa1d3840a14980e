//! The policies of services, which all nodes receive.

use model::{Mode, Service, Task};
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

/// Returns `true` while an update or a rollback is in progress, and no replica of a server can take its clients.
fn has_planned_gap(view: &View, service: &Service) -> bool {
    let is_replacing_tasks = service.has_update_in_progress()
        && !service.is_awaiting_dependencies()
        && !service.spec.mode.is_job()
        && service.spec.replicas() != Some(0);
    // The service that it replaces serves their common routes meanwhile.
    if !is_replacing_tasks || view.replaced_service(service).is_some() {
        return false;
    }
    let tasks = || view.tasks_of_service(service.id);
    let has_listened = tasks().any(|task| has_open_port(task));
    // A task counts as ready before it listens if nothing declares its ports.
    let serves = |task: &Task| task.is_live() && task.is_ready() && (has_open_port(task) || !has_listened);
    (has_listened || service.spec.is_proxied()) && !tasks().any(|task| serves(task))
}

fn has_open_port(task: &Task) -> bool {
    task.status.listeners.as_ref().is_some_and(|listeners| !listeners.open.is_empty())
}
