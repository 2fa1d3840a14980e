//! Overlays that hide a network of a host from their containers.

use std::collections::BTreeMap;

use model::{Network, Node, Subnet};
use problem::{Detected, Kind, Remedy, Severity, name_some};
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
        .collect()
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
    let names = name_some(nodes.iter().map(|node| node.name()));
    let detected =
        Detected::new(Kind::SubnetOverlap, Severity::Warning, network_object(network), cause, remedy);
    Some(detected.evidence([format!("nodes with an address in {other}, or a route to it: {names}")]))
}
