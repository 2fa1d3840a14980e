//! The filter for the state and availability of nodes.

use model::{Availability, Node, NodeState};
use store::View;

use super::{Filter, Reason, count_nodes};
use crate::candidate::Candidate;
use crate::request::SchedulingRequest;
use crate::volume::Location;

/// Refuses nodes that are not ready, paused or drained.
pub(crate) struct Ready;

impl Filter for Ready {
    fn is_relevant(&self, _: &SchedulingRequest) -> bool {
        true
    }

    fn check(&self, _: &SchedulingRequest, node: &Candidate) -> bool {
        crate::is_available(&node.node)
    }

    fn depends_on_tasks(&self) -> bool {
        false
    }

    fn summarize(&self, nodes: usize) -> String {
        format!("{} not available for new tasks", count_nodes(nodes))
    }

    fn explain(&self, _: &View, request: &SchedulingRequest, node: &Candidate) -> Reason {
        let (node, status) = (&node.node, &node.node.status);
        let activate = "make it active".to_owned();
        let (state, help) = match (status.state, node.spec.availability) {
            (NodeState::Ready, Availability::Drain) => ("drained".to_owned(), activate),
            (NodeState::Ready, Availability::Pause | Availability::Active) => ("paused".to_owned(), activate),
            (NodeState::Down | NodeState::Unknown | NodeState::Disconnected, _) => {
                let message = if status.message.is_empty() { "" } else { &format!(" ({})", status.message) };
                (format!("{}{message}", status.state.as_str()), help_for_absent(request, node))
            }
        };
        match volumes_on(request, node).as_slice() {
            [] => Reason::new(format!("is {state}"), help),
            volumes => Reason::new(
                format!("is {state}, and has the data of volume {}", volumes.join(", ")),
                format!("the task returns with this node: {help}"),
            ),
        }
    }
}

/// Returns the volumes in which the node has the data of the task.
fn volumes_on<'a>(request: &'a SchedulingRequest, node: &Node) -> Vec<&'a str> {
    let is_here =
        |location: &Location| matches!(location, Location::Copies(nodes) if nodes.contains(&node.id));
    request.volumes.iter().filter(|volume| is_here(&volume.location)).map(|volume| &*volume.name).collect()
}

/// Returns the remedy for a node that does not answer. The removal of a node with volumes would give up their data.
fn help_for_absent(request: &SchedulingRequest, node: &Node) -> String {
    const CHECK: &str = "check its daemon and its connection to the managers";
    let reported = node.description.as_ref().and_then(|description| description.volumes.volumes.first());
    match reported.is_some() || !volumes_on(request, node).is_empty() {
        true => CHECK.to_owned(),
        false => format!("{CHECK}, or remove it"),
    }
}
