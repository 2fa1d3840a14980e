//! Traffic that the firewalls of nodes drop.

use std::collections::{BTreeMap, BTreeSet};

use model::{Node, Service};
use problem::node_report::network::{FirewallDrop, Traffic};
use problem::{Command, Detected, Kind, Object, Remedy, Severity, name_some};
use store::View;

use crate::network::topology::{NodeReports, services_on};

/// The number of commands in one remedy. The next remedy has the following ones.
const COMMANDS_MAX: usize = 6;
const OPEN_PORT_RISK: &str =
    "everybody who reaches the node can connect, unless you add a source address to the rule";

/// Returns one problem for each kind of traffic, since nodes tend to have the same rules.
pub(crate) fn problems(view: &View, reports: &NodeReports<'_>) -> Vec<Detected> {
    let mut by_key: BTreeMap<&str, Vec<(&Node, &FirewallDrop)>> = BTreeMap::new();
    for (node, report) in reports {
        for drop in &report.firewall_drops {
            let key = match drop.traffic {
                Traffic::DataPath => "data-path",
                Traffic::ManagerPort => "manager-port",
                Traffic::ImageContent => "image-content",
                Traffic::PublishedPort(_) => "published-ports",
                Traffic::Forwarded => "forwarding",
            };
            by_key.entry(key).or_default().push((node, drop));
        }
    }
    by_key.into_iter().filter_map(|(key, drops)| Some(problem(view, &drops)?.key(key))).collect()
}

fn problem(view: &View, drops: &[(&Node, &FirewallDrop)]) -> Option<Detected> {
    let (first_node, first_drop) = drops.first()?;
    let nodes: BTreeMap<_, _> = drops.iter().map(|(node, _)| (node.id, *node)).collect();
    let (severity, traffic, risk, services) = match first_drop.traffic {
        Traffic::DataPath => (
            Severity::Critical,
            "the packets of overlays",
            None,
            services_on(view, nodes.keys().copied(), |_| true),
        ),
        Traffic::ManagerPort => (
            Severity::Warning,
            "new connections of other nodes to the manager port",
            Some(OPEN_PORT_RISK),
            Vec::new(),
        ),
        Traffic::ImageContent => {
            (Severity::Warning, "the requests of other nodes for images", Some(OPEN_PORT_RISK), Vec::new())
        }
        Traffic::PublishedPort(_) => (
            Severity::Warning,
            "connections to published ports",
            Some(OPEN_PORT_RISK),
            publishers(view, drops),
        ),
        Traffic::Forwarded => (
            Severity::Critical,
            "the forwarded packets of containers",
            Some("this firewall no longer filters the traffic of containers"),
            Vec::new(),
        ),
    };
    // The command of a node is suggested only for that node, which is not trusted with others.
    let own = drops.iter().filter(|(node, _)| node.id == first_node.id).take(COMMANDS_MAX);
    let rules = Vec::from_iter(own.map(|(_, drop)| drop.command.clone()).filter(|rule| !rule.is_empty()));
    let text = "accept this traffic on each node that drops it, and keep the rule in the configuration of its firewall";
    let remedy = match first_drop.traffic {
        _ if rules.is_empty() => Remedy::advice(text),
        Traffic::DataPath | Traffic::ManagerPort | Traffic::ImageContent => {
            Remedy::advice(text).command(Command::OpenClusterPorts { rules })
        }
        Traffic::PublishedPort(_) | Traffic::Forwarded => Remedy::advice(format!(
            "unless the drop is intended, {text}; `drover network doctor` prints the rules"
        )),
    };
    let remedy = Remedy { risk: risk.map(str::to_owned), ..remedy }.on_node(first_node.name());
    let cause =
        format!("the firewall of {} drops {traffic}", name_some(nodes.values().map(|node| node.name())));
    let detected = Detected::new(Kind::FirewallDrop, severity, Object::cluster(), cause, remedy)
        .evidence(drops.iter().map(|(node, drop)| format!("{} drops {}", node.name(), drop.description)))
        .related(services)
        .related(nodes.values().map(|node| Object::node(node)));
    Some(detected.reported_by(nodes.into_keys()))
}

/// Returns the services whose visitors use a dropped port: that of a route, or without routes a published one.
fn publishers(view: &View, drops: &[(&Node, &FirewallDrop)]) -> Vec<Object> {
    let port_of = |drop: &FirewallDrop| match drop.traffic {
        Traffic::PublishedPort(port) => Some(port),
        Traffic::DataPath | Traffic::ManagerPort | Traffic::ImageContent | Traffic::Forwarded => None,
    };
    let ports: BTreeSet<u16> = drops.iter().filter_map(|(_, drop)| port_of(drop)).collect();
    let is_affected = |service: &Service| {
        let routes = service.spec.routes();
        if routes.is_empty() {
            return service.endpoint.ports.iter().any(|port| ports.contains(&port.published));
        }
        routes.iter().flat_map(|route| route.scheme.listen_ports()).any(|port| ports.contains(port))
    };
    view.services().filter(|service| is_affected(service)).map(|service| Object::service(service)).collect()
}
