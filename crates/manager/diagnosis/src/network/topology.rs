//! Which nodes, networks and services belong together.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use model::{Availability, Network, NetworkId, Node, NodeId, NodeState, Role, STACK_LABEL, Task};
use problem::node_report::network::NetworkReport;
use problem::{Object, ObjectKind};
use store::View;

/// The nodes that have reported something.
pub(crate) type NodeReports<'a> = [(&'a Node, &'a NetworkReport)];

/// Returns the nodes that are not down.
pub(crate) fn live_nodes(view: &View) -> impl Iterator<Item = &Node> {
    view.nodes().map(|node| &**node).filter(|node| node.status.state != NodeState::Down)
}

/// Returns `true` for a drained worker that is down. It has no problems.
pub fn is_under_maintenance(node: &Node) -> bool {
    node.status.state == NodeState::Down
        && node.role == Role::Worker
        && node.spec.availability == Availability::Drain
}

/// Returns the live nodes by their data path addresses.
pub(crate) fn nodes_by_address(view: &View) -> BTreeMap<IpAddr, &Node> {
    live_nodes(view).filter_map(|node| Some((node.status.address?, node))).collect()
}

/// Returns the tasks of a node that have not ended.
pub(crate) fn active_tasks(view: &View, node: NodeId) -> impl Iterator<Item = &Task> {
    view.tasks_on_node(node).map(|task| &**task).filter(|task| !task.status.state.is_terminal())
}

/// Returns the services with a task that is on one of the nodes, and on an affected overlay.
pub(crate) fn services_on(
    view: &View,
    nodes: impl IntoIterator<Item = NodeId>,
    is_affected: impl Fn(NetworkId) -> bool,
) -> Vec<Object> {
    let tasks = nodes.into_iter().flat_map(|node| active_tasks(view, node));
    let attached = tasks.filter(|task| task.addresses.iter().any(|address| is_affected(address.network)));
    let services: BTreeSet<_> = attached.map(|task| task.service).collect();
    services.into_iter().filter_map(|id| Some(Object::service(view.service(id)?))).collect()
}

/// Returns the network with an id or a name.
pub(crate) fn find_network<'v>(view: &'v View, target: &str) -> Option<&'v Network> {
    let by_id = target.parse().ok().and_then(|id| view.network(id));
    by_id.or_else(|| view.network_by_name(target)).map(|network| &**network)
}

pub(crate) fn network_object(network: &Network) -> Object {
    let stack = network.spec.labels.get(STACK_LABEL).cloned().unwrap_or_default();
    Object { stack, ..Object::new(ObjectKind::Network, network.id, &network.spec.name) }
}
