//! Published ports of a service on which nodes cannot listen.

use model::{NodeState, PortFailure, Protocol, PublishMode, Service};
use store::View;

use crate::explanation::{Finding, NodeFinding};

/// Returns the finding for the nodes on which clients of a published port do not reach the service.
pub(crate) fn finding(view: &View, service: &Service) -> Option<Finding> {
    let is_of_service = |failure: &&PortFailure| {
        let mut ports = service.endpoint.ports.iter().filter(|port| port.mode == PublishMode::Ingress);
        ports.any(|port| (port.published, port.protocol) == (failure.port, failure.protocol))
    };
    let restricted =
        service.endpoint.ports.iter().find(|port| port.mode == PublishMode::Ingress && port.is_restricted());
    let mut failures = Vec::new();
    // The description of a node that is down may be outdated.
    for node in view.nodes().filter(|node| node.status.state != NodeState::Down) {
        let Some(description) = &node.description else { continue };
        let finding = |port: u16, protocol: Protocol, error: &str, help| NodeFinding {
            node: node.id,
            name: node.name(),
            reason: format!("cannot listen on port {port}/{}: {error}", protocol.as_str()),
            help,
        };
        for failure in description.port_failures.iter().filter(is_of_service) {
            failures.push((
                failure.since,
                finding(failure.port, failure.protocol, &failure.error, failure.remedy()),
            ));
        }
        if let Some(port) = restricted.filter(|_| !node.supports_host_ips()) {
            let (error, help) = ("it does not support host addresses", "upgrade Drover on it".to_owned());
            failures.push((service.meta.updated_at, finding(port.published, port.protocol, error, help)));
        }
    }
    let since = failures.iter().map(|(since, _)| *since).min()?;
    let nodes = failures.into_iter().map(|(_, finding)| finding);
    Some(Finding {
        tasks: Vec::new(),
        state: "port unavailable",
        since,
        reason: "clients of these nodes do not reach the service".to_owned(),
        help: String::new(),
        nodes: nodes.collect(),
    })
}
