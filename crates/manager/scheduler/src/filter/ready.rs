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
        let node = &node.node;
        node.status.state == NodeState::Ready && node.spec.availability == Availability::Active
    }

    fn depends_on_tasks(&self) -> bool {
        false
    }

    fn summarize(&self, nodes: usize) -> String {
        format!("{} not available for new tasks", count_nodes(nodes))
    }

    fn explain(&self, _: &View, request: &SchedulingRequest, node: &Candidate) -> Reason {
        let (status, availability) = (&node.node.status, node.node.spec.availability);
        let activate = format!("drover node update --availability active {}", node.node.name());
        match (status.state, availability) {
            (NodeState::Ready, Availability::Drain) => Reason::new("is drained", activate),
            (NodeState::Ready, Availability::Pause | Availability::Active) => {
                Reason::new("is paused", activate)
            }
            (NodeState::Down | NodeState::Unknown | NodeState::Disconnected, _) => {
                let message = if status.message.is_empty() { "" } else { &format!(" ({})", status.message) };
                Reason::new(
                    format!("is {}{message}", status.state.as_str()),
                    help_for_absent(request, &node.node),
                )
            }
        }
    }
}

/// Returns the remedy for a node that does not answer. The removal of a node with volumes would give up their data.
fn help_for_absent(request: &SchedulingRequest, node: &Node) -> String {
    const CHECK: &str = "check its daemon and its connection to the managers";
    let is_here =
        |location: &Location| matches!(location, Location::Copies(nodes) if nodes.contains(&node.id));
    let own: Vec<&str> = request
        .volumes
        .iter()
        .filter(|volume| is_here(&volume.location))
        .map(|volume| &*volume.name)
        .collect();
    let has_volumes =
        node.description.as_ref().is_some_and(|description| description.volumes.local().next().is_some());
    match own.as_slice() {
        [] if has_volumes => CHECK.to_owned(),
        [] => format!("{CHECK}, or remove it: drover node rm {}", node.name()),
        own => format!("it has the data of volume {}, and the task returns with it; {CHECK}", own.join(", ")),
    }
}
