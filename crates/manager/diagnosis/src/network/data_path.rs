//! Nodes that cannot exchange the packets of overlays.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::time::Duration;

use model::{Node, NodeId};
use problem::node_report::network::Traffic;
use problem::{Detected, Kind, Object, Remedy, Severity, name_some};
use store::View;

use crate::network::topology::{NodeReports, network_object, services_on};
use crate::network::tunnel;

/// After a partition or the repair of a firewall, reports are outdated until the next probe.
const DELAY: Duration = Duration::from_secs(4);

type Path<'a> = [(IpAddr, &'a Node); 2];

pub(crate) fn problem(view: &View, reports: &NodeReports<'_>) -> Option<Detected> {
    // A drop by the firewall of a node and a failed tunnel are problems of their own.
    let mut reports = reports.to_vec();
    reports.retain(|(node, report)| {
        report.firewall_drops.iter().all(|drop| drop.traffic != Traffic::DataPath)
            && node.tunnel().is_none_or(|tunnel| tunnel.error.is_empty())
    });
    let tunnel_port = tunnel::port_in_use(view);
    // Probes fail minutes before a handshake expires, but cover only some pairs.
    let (paths, symptom) = match tunnel_port.map(|_| paths_without_handshake(&reports)) {
        Some(paths) if !paths.is_empty() => (paths, "have no WireGuard handshake"),
        Some(_) => (blocked_paths(&reports), "get no answers to their probes through the tunnel"),
        None => (blocked_paths(&reports), "get no answers to their VXLAN probes"),
    };
    let ends = describe_ends(&paths)?;
    let port = tunnel_port.unwrap_or(view.cluster()?.data_path_port);
    let nodes: BTreeMap<_, _> = paths.iter().flatten().map(|(_, node)| (node.id, *node)).collect();
    let services = services_on(view, nodes.keys().copied(), |_| true);
    let severity = if services.is_empty() { Severity::Warning } else { Severity::Critical };
    let remedy = if tunnel_port.is_some() { tunnel_remedy(port) } else { vxlan_remedy(port) };
    let evidence = paths.iter().map(|[(address, node), (other_address, other)]| {
        let (name, other_name) = (node.name(), other.name());
        format!("{name} ({address}) and {other_name} ({other_address}) {symptom}")
    });
    let cause = format!("packets of overlays ({port}/udp) do not pass {ends}");
    let detected = Detected::new(Kind::DataPathBlocked, severity, Object::cluster(), cause, remedy)
        .evidence(evidence)
        .related(view.ingress_network().map(|network| network_object(network)))
        .related(nodes.values().map(|node| Object::node(node)))
        .related(services);
    Some(detected.reported_by(nodes.into_keys()).delay(DELAY))
}

fn vxlan_remedy(port: u16) -> Remedy {
    Remedy::new(
        format!(
            "allow {port}/udp in both directions between these addresses, in security groups and in all firewalls on \
             the way. If NAT changes the addresses, set data-path-sources in daemon.json. Nodes with only outgoing \
             connections need `swarm update --data-path-encryption`"
        ),
        "overlays are not encrypted: allow the port only between nodes",
    )
}

fn tunnel_remedy(port: u16) -> Remedy {
    let text = format!(
        "allow {port}/udp between these addresses, in security groups and in all firewalls on the way. If both nodes \
         are behind NAT, one needs this port forwarded, and its public address as --data-path-addr"
    );
    Remedy::advice(text)
}

/// Returns the paths that lack a handshake at both ends. Nodes behind NAT may have equal addresses, so ids identify them.
fn paths_without_handshake<'a>(reports: &NodeReports<'a>) -> Vec<Path<'a>> {
    let mut ends: BTreeMap<(NodeId, NodeId), (IpAddr, &Node)> = BTreeMap::new();
    for (node, report) in reports {
        let peers = report.nodes_without_handshake.iter();
        ends.extend(
            peers.filter_map(|peer| Some(((node.id, peer.parse().ok()?), (node.status.address?, *node)))),
        );
    }
    let first_ends = ends.iter().filter(|((node, peer), _)| node < peer);
    first_ends.filter_map(|((node, peer), end)| Some([*end, *ends.get(&(*peer, *node))?])).collect()
}

/// Returns the paths whose probes fail at both ends. One end alone also fails if the other node has just lost power or
/// is joining.
fn blocked_paths<'a>(reports: &NodeReports<'a>) -> Vec<Path<'a>> {
    let by_address: BTreeMap<IpAddr, (&Node, &[IpAddr])> = reports
        .iter()
        .filter_map(|(node, report)| Some((node.status.address?, (*node, &report.unreachable_nodes[..]))))
        .collect();
    let mut paths = Vec::new();
    for (address, (node, peers)) in &by_address {
        paths.extend(peers.iter().filter(|peer| *peer > address).filter_map(|peer| {
            let (other, _) = by_address.get(peer).filter(|(_, peers)| peers.contains(address))?;
            Some([(*address, *node), (*peer, *other)])
        }));
    }
    paths
}

/// Names the node that all paths have in common first, since the cause is likely to be near it.
fn describe_ends(paths: &[Path<'_>]) -> Option<String> {
    let is_common = |id| paths.iter().all(|[(_, one), (_, other)]| id == one.id || id == other.id);
    let Some((_, node)) = paths.first()?.iter().find(|(_, node)| is_common(node.id)) else {
        return Some(format!("between {} pairs of nodes", paths.len()));
    };
    let others = paths.iter().flatten().filter(|(_, other)| other.id != node.id);
    Some(format!("between {} and {}", node.name(), name_some(others.map(|(_, node)| node.name()))))
}
