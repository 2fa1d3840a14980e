//! Overlays that hide a network of a host from their containers, and a proxy subnet that a host uses.

use std::collections::BTreeMap;

use model::{Network, Node, Subnet};
use problem::{Detected, Kind, Object, Remedy, Severity, name_some};
use store::View;

use crate::network::topology::{is_under_maintenance, network_object};

/// A route with this prefix length, such as a company's 10.0.0.0/8, does not tell which of its parts are in use.
const SUMMARY_PREFIX: u8 = 8;

type HostNetworks<'v> = BTreeMap<Subnet, Vec<&'v Node>>;

pub(crate) fn problems(view: &View) -> Vec<Detected> {
    let mut of_hosts = HostNetworks::new();
    for node in view.nodes().filter(|node| !is_under_maintenance(node)) {
        let subnets = node.description.iter().flat_map(|description| &description.host_networks);
        for subnet in subnets.filter(|subnet| subnet.prefix > SUMMARY_PREFIX) {
            of_hosts.entry(*subnet).or_default().push(node);
        }
    }
    view.networks()
        .filter_map(|network| network.subnets().find_map(|subnet| problem(network, subnet, &of_hosts)))
        .chain(proxy_problem(view, &of_hosts))
        .collect()
}

/// The subnet is chosen before most nodes join. It needs no route, so that containers still reach the network of the host.
fn proxy_problem(view: &View, of_hosts: &HostNetworks<'_>) -> Option<Detected> {
    let subnet = view.cluster()?.spec.labels.extensions().proxy_subnet?;
    let (other, nodes) = of_hosts.iter().find(|(other, _)| !other.is_summary() && other.overlaps(subnet))?;
    let cause = format!(
        "its proxy subnet {subnet} overlaps with {other} of a host, whose members applications can take for the proxy"
    );
    let remedy = Remedy::new(
        "choose a subnet that no host uses with `swarm update --proxy-subnet`",
        "applications that trust the proxy by its address need the new subnet",
    );
    let detected = Detected::new(Kind::SubnetOverlap, Severity::Warning, Object::cluster(), cause, remedy);
    Some(detected.evidence([evidence(*other, nodes)]))
}

fn evidence(subnet: Subnet, nodes: &[&Node]) -> String {
    let names = name_some(nodes.iter().map(|node| node.name()));
    format!("nodes with an address in {subnet}, or a route to it: {names}")
}

fn problem(network: &Network, subnet: Subnet, of_hosts: &HostNetworks<'_>) -> Option<Detected> {
    let mut supernets = (0..subnet.prefix).filter_map(|prefix| Subnet::containing(subnet.base, prefix));
    let contained = || of_hosts.range(subnet..).next().filter(|(other, _)| subnet.overlaps(**other));
    let (other, nodes) = supernets.find_map(|other| of_hosts.get_key_value(&other)).or_else(contained)?;
    let cause = format!(
        "its subnet {subnet} overlaps with {other} of a host, which its containers cannot reach there"
    );
    let remedy = Remedy::new(
        "create the network again, with a --subnet that no host uses",
        "its services have to leave it first, which replaces their tasks",
    );
    let detected =
        Detected::new(Kind::SubnetOverlap, Severity::Warning, network_object(network), cause, remedy);
    Some(detected.evidence([evidence(*other, nodes)]))
}
