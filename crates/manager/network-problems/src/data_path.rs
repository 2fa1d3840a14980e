//! Nodes that cannot exchange the packets of overlays.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use model::Node;
use node_report::network::Traffic;
use problem::{Detected, Object, Remedy, Severity, name_some};
use store::View;

use crate::topology::{NodeReports, network_object, services_on};

/// After a partition or the repair of a firewall, reports are outdated until the next probe.
const DELAY: Duration = Duration::from_secs(4);

type Path<'a> = [(IpAddr, &'a Node); 2];

pub(crate) fn problem(view: &View, reports: &NodeReports<'_>) -> Option<Detected> {
    let paths = blocked_paths(reports);
    let ends = describe_ends(&paths)?;
    let port = view.cluster()?.data_path_port;
    let nodes: BTreeMap<_, _> = paths.iter().flatten().map(|(_, node)| (node.id, *node)).collect();
    let services = services_on(view, nodes.keys().copied(), |_| true);
    let severity = if services.is_empty() { Severity::Warning } else { Severity::Critical };
    let remedy = Remedy::new(
        format!(
            "allow {port}/udp in both directions between these addresses, in security groups and in all firewalls on \
             the way. If NAT changes the addresses, set data-path-sources in daemon.json"
        ),
        "overlays are not encrypted: allow the port only between nodes",
    );
    let evidence = paths.iter().map(|[(address, node), (other_address, other)]| {
        let (name, other_name) = (node.name(), other.name());
        format!("{name} ({address}) and {other_name} ({other_address}) get no answers to their VXLAN probes")
    });
    let cause = format!("packets of overlays ({port}/udp) do not pass {ends}");
    let detected = Detected::new("data-path-blocked", severity, Object::cluster(), cause, remedy)
        .evidence(evidence)
        .related(view.ingress_network().map(|network| network_object(network)))
        .related(nodes.values().map(|node| Object::node(node)))
        .related(services);
    Some(detected.reported_by(nodes.into_keys()).delay(DELAY))
}

/// Returns the paths whose probes fail at both ends. One end alone also fails if the other node has just lost power, is
/// joining, or has an older binary.
fn blocked_paths<'a>(reports: &NodeReports<'a>) -> Vec<Path<'a>> {
    // A drop by the firewall of a node is a problem of its own.
    let unexplained: BTreeMap<IpAddr, (&Node, &[IpAddr])> = reports
        .iter()
        .filter(|(_, report)| report.firewall_drops.iter().all(|drop| drop.traffic != Traffic::DataPath))
        .filter_map(|(node, report)| Some((node.status.address?, (*node, &report.unreachable_nodes[..]))))
        .collect();
    let mut paths = Vec::new();
    for (address, (node, peers)) in &unexplained {
        paths.extend(peers.iter().filter(|peer| *peer > address).filter_map(|peer| {
            let (other, _) = unexplained.get(peer).filter(|(_, peers)| peers.contains(address))?;
            Some([(*address, *node), (*peer, *other)])
        }));
    }
    paths
}

/// Names the node that all paths have in common first, since the cause is likely to be near it.
fn describe_ends(paths: &[Path<'_>]) -> Option<String> {
    let is_common = |address| paths.iter().all(|[(one, _), (other, _)]| address == one || address == other);
    let Some((address, node)) = paths.first()?.iter().find(|(address, _)| is_common(address)) else {
        return Some(format!("between {} pairs of nodes", paths.len()));
    };
    let others = paths.iter().flatten().filter(|(other, _)| other != address);
    Some(format!("between {} and {}", node.name(), name_some(others.map(|(_, node)| node.name()))))
}
