//! Overlays whose packets are too large for the path between two nodes.

use std::collections::BTreeMap;
use std::time::Duration;

use model::{Network, NetworkSpec, Node};
use problem::node_report::network::MtuMismatch;
use problem::{Detected, Kind, Object, Remedy, Severity, name_some};
use store::View;

use crate::network::topology::{
    NodeReports, active_tasks, find_network, network_object, nodes_by_address, services_on,
};

/// Longer than the pause between probes, so that a burst of lost packets does not count.
const DELAY: Duration = Duration::from_secs(4);

pub(crate) fn problem(view: &View, reports: &NodeReports<'_>) -> Option<Detected> {
    let mut mismatches = reports
        .iter()
        .flat_map(|(node, report)| report.mtu_mismatches.iter().map(|it| (*node, it)))
        .peekable();
    mismatches.peek()?;
    let nodes = nodes_by_address(view);
    let (mut networks, mut paths, mut ends) = (BTreeMap::new(), BTreeMap::new(), BTreeMap::new());
    for (node, mismatch) in mismatches {
        let Some(&peer) = nodes.get(&mismatch.node) else { continue };
        for (id, mtu) in &mismatch.overlays {
            if let Some(network) = find_network(view, id).filter(|network| is_on(view, peer, network)) {
                networks.insert(network.id, (network, mtu));
                paths.entry((node.id.min(peer.id), node.id.max(peer.id))).or_insert((node, peer, mismatch));
                ends.extend([(node.id, node), (peer.id, peer)]);
            }
        }
    }
    let (node, peer, smallest) = paths.values().min_by_key(|(_, _, mismatch)| mismatch.overlay_mtu_max)?;
    let cause = format!(
        "the MTU of overlays is too large for the path between {} and {}: at most {} fits",
        node.name(),
        peer.name(),
        smallest.overlay_mtu_max
    );
    let mtus = name_some(networks.values().map(|(network, mtu)| format!("{} ({mtu})", network.spec.name)));
    let sizes = paths.values().map(|(node, peer, mismatch)| {
        format!("the path between {} and {} carries {} bytes", node.name(), peer.name(), mismatch.path_mtu)
    });
    let detected =
        Detected::new(Kind::MtuTooLarge, Severity::Warning, Object::cluster(), cause, remedy(smallest))
            .evidence([format!("networks with a larger MTU: {mtus}")])
            .evidence(sizes)
            .related(networks.values().map(|(network, _)| network_object(network)))
            .related(services_on(view, ends.keys().copied(), |network| networks.contains_key(&network)))
            .related(ends.values().map(|node| Object::node(node)));
    Some(detected.reported_by(ends.into_keys()).delay(DELAY))
}

fn is_on(view: &View, node: &Node, network: &Network) -> bool {
    network.spec.ingress
        || network.attachments.iter().any(|attachment| attachment.node == node.id)
        || active_tasks(view, node.id)
            .flat_map(|task| &task.addresses)
            .any(|address| address.network == network.id)
}

fn remedy(MtuMismatch { path_mtu, overlay_mtu_max, .. }: &MtuMismatch) -> Remedy {
    let text = format!(
        "repair the path, give the links of all nodes the MTU {path_mtu} and restart their daemons, or create these \
         networks again with --opt {}={overlay_mtu_max}. A network that already has this option must be created again",
        NetworkSpec::MTU_OPTION
    );
    Remedy::new(
        text,
        "a new MTU interrupts traffic briefly; a network can be removed only without its services",
    )
}
