//! Decides which ready tasks get no traffic: their version has failed its update, or their data is incomplete.

use std::collections::{BTreeMap, BTreeSet};

use model::{
    CutoverPhase, EndpointPhase, NetworkId, PortMove, PortSet, ServiceId, SpecVersion, Task, TaskId,
    UpdateState,
};
use store::View;

pub(super) type Endpoints = BTreeSet<(NetworkId, TaskId)>;

/// Returns the endpoints of ready tasks that get no traffic.
pub fn withdrawn_endpoints(view: &View, service: ServiceId) -> Endpoints {
    let mut withdrawn = of_failed_versions(view, service);
    if view.service(service).is_some_and(|service| view.mounts_of(&service.spec).next().is_some()) {
        withdrawn.extend(of_unfinished_restores(view, service));
    }
    if let Some(ingress) = view.ingress_network()
        && view.service(service).is_some_and(|service| view.is_abandoned_successor(service))
    {
        withdrawn.extend(
            view.tasks_of_service(service).filter(|task| task.is_ready()).map(|task| (ingress.id, task.id)),
        );
    }
    withdrawn
}

/// Returns the endpoints of the tasks on restored copies, until all dumps of their backup are loaded.
fn of_unfinished_restores(view: &View, service: ServiceId) -> Endpoints {
    let mut withdrawn = Endpoints::new();
    for binding in view.volume_bindings() {
        let Some(cutover) = binding.cutover.filter(|it| it.phase != CutoverPhase::Stopping) else { continue };
        for task in view.tasks_on_node(cutover.node).filter(|task| task.service == service) {
            if task.endpoint_phase() == EndpointPhase::Serving
                && task.volumes.iter().any(|it| it.name == binding.name)
            {
                withdrawn.extend(task.addresses.iter().map(|address| (address.network, task.id)));
            }
        }
    }
    withdrawn
}

/// Returns the endpoints of failed versions whose traffic other replicas take, or the service that they should replace.
///
/// One such replica suffices if the version answers with errors. An update also pauses for a single crash in its last
/// batch, which must not leave the whole load to a few old replicas.
fn of_failed_versions(view: &View, service: ServiceId) -> Endpoints {
    let mut withdrawn = Endpoints::new();
    let Some(service) = view.service(service) else { return withdrawn };
    let is_paused = service.update_status.as_ref().is_some_and(|status| status.state == UpdateState::Paused);
    let has_failed = |version: SpecVersion| {
        service.is_version_rejected(version) || is_paused && version == service.spec_version
    };
    if !view.templates_of_service(service.id).any(|template| has_failed(template.id.version)) {
        return withdrawn;
    }
    let is_serving = |task: &Task| {
        task.endpoint_phase() == EndpointPhase::Serving
            && !task.is_job
            && task.node.is_some_and(|node| view.is_node_up(node))
    };
    let mut networks = BTreeMap::<NetworkId, Vec<&Task>>::new();
    for task in view.tasks_of_service(service.id).filter(|task| is_serving(task)) {
        task.addresses.iter().for_each(|address| networks.entry(address.network).or_default().push(task));
    }
    let (ports, moves) = (service.spec.target_ports(), view.port_moves(service));
    let has_replaced_service = service.is_rolling_out()
        && view.replaced_service(service).is_some_and(|old| view.has_ready_task(old));
    for (network, tasks) in networks {
        let (mut failed, others): (Vec<_>, Vec<_>) =
            tasks.into_iter().partition(|task| has_failed(task.spec_version));
        let substitutes = others
            .into_iter()
            .filter(|task| has_ports(task, &PortMove::ports_of(&moves, task.spec_version, &ports)))
            .count();
        if substitutes < failed.len() && !has_replaced_service {
            failed.retain(|task| substitutes > 0 && service.is_version_rejected(task.spec_version));
        }
        withdrawn.extend(failed.iter().map(|task| (network, task.id)));
    }
    withdrawn
}

/// Returns `false` if an update has added a target port on which an earlier task does not listen.
fn has_ports(task: &Task, ports: &PortSet) -> bool {
    let Some(expected) = &task.expected_ports else { return true };
    let open = task.status.listeners.iter().flat_map(|listeners| listeners.open.iter());
    ports.intersection(&expected.targets.iter().chain(open).collect()) == *ports
}
