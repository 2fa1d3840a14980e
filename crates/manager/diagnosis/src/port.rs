//! Published ports, and the ports of routes, on which nodes cannot listen.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use model::{Node, NodeState, PortFailure, Protocol, PublishMode, Service};
use problem::{Detected, Kind, Object, Remedy, Severity, name_some};
use store::View;

/// The time in which a port passes from a stopped task to the proxy.
const DELAY: Duration = Duration::from_secs(2);

type Port = (u16, Protocol);

/// Returns one problem per service for its published ports, and one per port for all routes.
pub(crate) fn problems(view: &View) -> Vec<Detected> {
    // The description of a node that is down may be outdated.
    let nodes: Vec<&Node> =
        view.nodes().map(|node| &**node).filter(|node| node.status.state != NodeState::Down).collect();
    let mut failures: BTreeMap<Port, Vec<(&Node, &PortFailure)>> = BTreeMap::new();
    for node in &nodes {
        for failure in node.description.iter().flat_map(|description| &description.port_failures) {
            failures.entry((failure.port, failure.protocol)).or_default().push((node, failure));
        }
    }
    let mut found = Vec::new();
    let mut routed: BTreeMap<Port, Vec<Object>> = BTreeMap::new();
    for service in view.services().take_while(|_| !failures.is_empty()) {
        let published = service.endpoint.ports.iter().filter(|port| port.mode == PublishMode::Ingress);
        let mut taken = published.filter_map(|port| failures.get(&(port.published, port.protocol)));
        if let Some(first) = taken.next() {
            found.push(
                problem(Object::service(service), first, nodes.len())
                    .evidence(taken.map(|other| describe(other))),
            );
        }
        for port in route_ports(service).into_iter().filter(|port| failures.contains_key(port)) {
            routed.entry(port).or_default().push(Object::service(service));
        }
    }
    found.extend(routed.into_iter().map(|(port, services)| {
        let users =
            format!("needed for the routes of {}", name_some(services.iter().map(|service| &service.name)));
        problem(Object::cluster(), &failures[&port], nodes.len())
            .key(port.0)
            .evidence([users])
            .related(services)
    }));
    found
}

fn route_ports(service: &Service) -> BTreeSet<Port> {
    service
        .spec
        .routes()
        .iter()
        .flat_map(|route| route.scheme.listen_ports())
        .map(|port| (*port, Protocol::Tcp))
        .collect()
}

/// Describes the failures of one port, of which there is at least one.
fn describe(failures: &[(&Node, &PortFailure)]) -> String {
    let PortFailure { port, protocol, error, .. } = failures[0].1;
    let nodes = name_some(failures.iter().map(|(node, _)| node.name()));
    format!("{nodes} cannot listen on port {port}/{}: {error}", protocol.as_str())
}

fn problem(object: Object, failures: &[(&Node, &PortFailure)], node_count: usize) -> Detected {
    let severity = if failures.len() < node_count { Severity::Warning } else { Severity::Critical };
    let (port, protocol) = (failures[0].1.port, failures[0].1.protocol.as_str());
    let text = match object == Object::cluster() {
        true => format!("stop the program that `ss --{protocol} -lnp sport = :{port}` shows on the node"),
        false => failures[0].1.remedy(),
    };
    let remedy = Remedy::new(text, "clients of the other program lose it");
    Detected::new(Kind::PortUnavailable, severity, object, describe(failures), remedy)
        .evidence([format!("clients of {} of {node_count} nodes do not reach the port", failures.len())])
        .delay(DELAY)
}
