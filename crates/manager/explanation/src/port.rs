//! Published ports of a service on which nodes cannot listen.

use model::{NodeState, PortFailure, PublishMode, Service};
use store::View;

use crate::{Finding, NodeFinding};

/// Returns the finding for the nodes on which clients of a published port do not reach the service.
pub(crate) fn finding(view: &View, service: &Service) -> Option<Finding> {
    let is_of_service = |failure: &&PortFailure| {
        let mut ports = service.endpoint.ports.iter().filter(|port| port.mode == PublishMode::Ingress);
        ports.any(|port| (port.published, port.protocol) == (failure.port, failure.protocol))
    };
    let mut failures = Vec::new();
    // The description of a node that is down may be outdated.
    for node in view.nodes().filter(|node| node.status.state != NodeState::Down) {
        let of_node = node.description.iter().flat_map(|description| &description.port_failures);
        failures.extend(of_node.filter(is_of_service).map(|failure| (node, failure)));
    }
    let since = failures.iter().map(|(_, failure)| failure.since).min()?;
    let nodes = failures.into_iter().map(|(node, failure)| NodeFinding {
        node: node.id,
        name: node.name().to_string(),
        reason: format!(
            "cannot listen on port {}/{}: {}",
            failure.port,
            failure.protocol.as_str(),
            failure.error
        ),
        help: failure.remedy(),
    });
    Some(Finding {
        tasks: Vec::new(),
        state: "port unavailable",
        since,
        reason: "clients of these nodes do not reach the service".to_owned(),
        help: String::new(),
        nodes: nodes.collect(),
    })
}
