//! Published ports, and the ports of routes, on which nodes cannot listen.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use engine_json::{Finding, NodeFinding};
use model::{Node, NodeState, PortFailure, Protocol, PublishMode, PublishedPort, Service, Timestamp};
use problem::{Detected, Kind, Object, Remedy, Severity, name_some};
use store::View;

use crate::conditions::finding;

/// The time in which a port passes from a stopped task to the proxy.
const DELAY: Duration = Duration::from_secs(2);

type Port = (u16, Protocol);
type Failures<'a> = BTreeMap<Port, Vec<(&'a Node, &'a PortFailure)>>;

/// Returns the nodes that should listen, and their failures.
fn failures(view: &View) -> (Vec<&Node>, Failures<'_>) {
    // The description of a node that is down may be outdated.
    let nodes: Vec<&Node> =
        view.nodes().map(|node| &**node).filter(|node| node.status.state != NodeState::Down).collect();
    let mut failures = Failures::new();
    for &node in &nodes {
        for failure in node.description.iter().flat_map(|description| &description.port_failures) {
            failures.entry((failure.port, failure.protocol)).or_default().push((node, failure));
        }
    }
    (nodes, failures)
}

/// Returns one problem per service for its published ports, and one per port for all routes.
pub(crate) fn problems(view: &View) -> Vec<Detected> {
    let (nodes, failures) = failures(view);
    let mut found = Vec::new();
    let mut routed: BTreeMap<Port, Vec<Object>> = BTreeMap::new();
    for service in view.services().take_while(|_| !failures.is_empty()) {
        let mut taken = published(service).filter_map(|port| failures.get(&(port.published, port.protocol)));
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

/// Describes the nodes on which clients of a published port do not reach the service.
pub(crate) fn of_service(view: &View, service: &Service) -> Option<Finding> {
    let (nodes, failures) = failures(view);
    let mut found = Vec::new();
    for port in published(service) {
        let mut add = |node: &Node, since: Timestamp, error: &str, help: String| {
            let reason =
                format!("cannot listen on port {}/{}: {error}", port.published, port.protocol.as_str());
            found.push((since, NodeFinding { id: node.id.to_string(), name: node.name(), reason, help }));
        };
        for (node, failure) in failures.get(&(port.published, port.protocol)).into_iter().flatten() {
            add(node, failure.since, &failure.error, failure.remedy());
        }
        let outdated = nodes.iter().filter(|node| node.description.is_some() && !node.supports_host_ips());
        for node in outdated.filter(|_| port.is_restricted()) {
            let error = "it does not support host addresses";
            add(node, service.meta.updated_at, error, "upgrade Drover on it".into());
        }
    }
    let since = found.iter().map(|(since, _)| *since).min()?;
    let nodes = found.into_iter().map(|(_, node)| node).collect();
    let reason = "clients of these nodes do not reach the service";
    Some(Finding { nodes, ..finding("port unavailable", since, reason, "") })
}

fn published(service: &Service) -> impl Iterator<Item = &PublishedPort> {
    service.endpoint.ports.iter().filter(|port| port.mode == PublishMode::Ingress)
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
