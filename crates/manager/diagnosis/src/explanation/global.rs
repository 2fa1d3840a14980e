//! Global services and jobs for which no node is eligible.

use model::{Availability, Node, NodeState, Service, Task, Timestamp};
use store::View;

use crate::explanation::{Finding, finding};

/// The number of nodes whose reasons are part of a warning.
const NODES_NAMED_MAX: usize = 3;

/// Returns the finding for a global service that has no current task and gets none. Unlike a replicated service, it has
/// no pending task that could show the reason.
pub(crate) fn finding(view: &View, service: &Service, now: Timestamp) -> Option<Finding> {
    if service.spec.mode.has_slots() || !orchestrator::eligible_nodes(view, service).is_empty() {
        return None;
    }
    let is_kept = |task: &Task| task.spec_version == service.spec_version && !task.desired_state.is_stop();
    // The tasks on nodes that no longer match may not have been shut down yet.
    let has_task = view.tasks_of_service(service.id).any(|task| {
        let node = task.node.and_then(|node| view.node(node));
        is_kept(task) && node.is_some_and(|node| matches_constraints(service, node))
    });
    // A node that has just joined is ready or down within seconds.
    let is_joining = |node: &Node| {
        matches!(node.status.state, NodeState::Unknown | NodeState::Disconnected)
            && node.spec.availability == Availability::Active
            && (node.description.is_none() || matches_constraints(service, node))
    };
    (!has_task && !view.nodes().any(|node| is_joining(node))).then(|| Finding {
        tasks: Vec::new(),
        state: "no eligible node",
        since: service.meta.updated_at,
        reason: "no node is available and fulfils its constraints; tasks start as soon as one does"
            .to_owned(),
        help: String::new(),
        nodes: finding::refusals(view, service.template_id(), 0, now),
    })
}

fn matches_constraints(service: &Service, node: &Node) -> bool {
    let constraints =
        service.spec.task.placement.iter().filter_map(|placement| placement.parse_constraints().ok());
    constraints.flatten().all(|constraint| constraint.matches(node))
}

/// Returns a warning for the user who has created or updated a global service for which no node is eligible.
pub fn no_eligible_node_warning(view: &View, service: &Service, now: Timestamp) -> Option<String> {
    let Finding { nodes, .. } = finding(view, service, now)?;
    let name = &service.spec.name;
    let reasons = nodes.iter().take(NODES_NAMED_MAX).map(|node| format!("{} {}; ", node.name, node.reason));
    Some(format!(
        "no node is eligible for the global service {name}: {}see `drover service why {name}`",
        reasons.collect::<String>()
    ))
}
