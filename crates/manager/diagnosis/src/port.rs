//! Published ports, and the ports of routes, on which nodes cannot listen.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use engine_json::{Finding, NodeFinding};
use model::{Node, NodeState, Protocol, PublishMode, Service, Timestamp};
use problem::{Detected, Kind, Object, Remedy, Severity, name_some};
use store::View;

use crate::conditions::finding;

/// The time in which a port passes from a stopped task to the proxy.
const DELAY: Duration = Duration::from_secs(2);

type Port = (u16, Protocol);

/// A node that does not listen on a port.
#[derive(Clone)]
struct Failure<'a> {
    node: &'a Node,
    since: Timestamp,
    reason: String,
    help: String,
}

/// What the nodes that should listen say about their ports.
#[derive(Default)]
struct Ports<'a> {
    node_count: usize,
    failures: BTreeMap<Port, Vec<Failure<'a>>>,
}

impl<'a> Ports<'a> {
    fn of(view: &'a View) -> Self {
        let mut ports = Self::default();
        // The description of a node that is down may be outdated.
        for node in view.nodes().map(|node| &**node).filter(|node| node.status.state != NodeState::Down) {
            ports.node_count += 1;
            let Some(description) = &node.description else { continue };
            for it in &description.port_failures {
                let port = (it.port, it.protocol);
                let failure =
                    Failure { node, since: it.since, reason: reason(port, &it.error), help: it.remedy() };
                ports.failures.entry(port).or_default().push(failure);
            }
        }
        ports
    }

    /// Returns the failures of each published port of a service that has any.
    fn unavailable(&self, service: &Service) -> Vec<Vec<Failure<'a>>> {
        let published = service.endpoint.ports.iter().filter(|port| port.mode == PublishMode::Ingress);
        published.filter_map(|port| self.failures.get(&(port.published, port.protocol))).cloned().collect()
    }

    fn problem(&self, object: Object, failures: &[Failure<'_>], advice: &str) -> Detected {
        let (count, all) = (failures.len(), self.node_count);
        let severity = if count < all { Severity::Warning } else { Severity::Critical };
        Detected::new(Kind::PortUnavailable, severity, object, describe(failures), Remedy::advice(advice))
            .evidence([format!("clients of {count} of {all} nodes do not reach the port")])
            .delay(DELAY)
    }
}

/// Returns one problem per service for its published ports, and one per port for all routes.
pub(crate) fn problems(view: &View) -> Vec<Detected> {
    let (ports, mut found) = (Ports::of(view), Vec::new());
    let mut routed: BTreeMap<Port, Vec<Object>> = BTreeMap::new();
    for service in view.services().take_while(|_| !ports.failures.is_empty()) {
        if let [first, others @ ..] = &ports.unavailable(service)[..] {
            let problem = ports.problem(Object::service(service), first, &first[0].help);
            found.push(problem.evidence(others.iter().map(|other| describe(other))));
        }
        for port in route_ports(service).into_iter().filter(|port| ports.failures.contains_key(port)) {
            routed.entry(port).or_default().push(Object::service(service));
        }
    }
    found.extend(routed.into_iter().map(|(port, services)| {
        let users =
            format!("needed for the routes of {}", name_some(services.iter().map(|service| &service.name)));
        let advice = format!("stop the program that `ss --tcp -lnp sport = :{}` shows on the node", port.0);
        ports
            .problem(Object::cluster(), &ports.failures[&port], &advice)
            .key(port.0)
            .evidence([users])
            .related(services)
    }));
    found
}

/// Describes the nodes on which clients of a published port do not reach the service.
pub(crate) fn of_service(view: &View, service: &Service) -> Option<Finding> {
    let failures = Ports::of(view).unavailable(service).concat();
    let since = failures.iter().map(|it| it.since).min()?;
    let nodes = failures.into_iter().map(|Failure { node, since: _, reason, help }| NodeFinding {
        id: node.id.to_string(),
        name: node.name(),
        reason,
        help,
    });
    let reason = "clients of these nodes do not reach the service";
    Some(Finding { nodes: nodes.collect(), ..finding("port unavailable", since, reason, "") })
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
fn describe(failures: &[Failure<'_>]) -> String {
    format!("{} {}", name_some(failures.iter().map(|it| it.node.name())), failures[0].reason)
}

fn reason((port, protocol): Port, error: &str) -> String {
    format!("cannot listen on port {port}/{}: {error}", protocol.as_str())
}
