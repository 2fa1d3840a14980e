//! The numbers of used and free addresses of a network.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use engine_json::{NetworkInspect, NetworkIpamConfig};
use ipnet::IpNet;
use model::Network;
use serde::Serialize;
use serde_json::{Value, json};
use store::View;

/// The details of a network since API 1.52.
#[derive(Serialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct NetworkWithStatus {
    #[serde(flatten)]
    network: NetworkInspect,
    status: Value,
}

#[derive(Serialize)]
struct SubnetStatus {
    /// Includes the reserved addresses.
    #[serde(rename = "IPsInUse")]
    used: usize,
    #[serde(rename = "DynamicIPsAvailable")]
    available: u64,
}

impl NetworkWithStatus {
    /// Counts the addresses of the network's containers, and these others.
    pub fn new(network: NetworkInspect, mut addresses: Vec<IpAddr>) -> Self {
        let endpoints =
            network.containers.values().flat_map(|entry| [&entry.ipv4_address, &entry.ipv6_address]);
        addresses.extend(endpoints.filter_map(|address| Some(address.parse::<IpNet>().ok()?.addr())));
        let pools = network.ipam.config.iter();
        let subnets: BTreeMap<_, _> =
            pools.filter_map(|pool| Some((&pool.subnet, subnet_status(pool, &addresses)?))).collect();
        let status = json!({ "IPAM": { "Subnets": subnets } });
        Self { network, status }
    }
}

/// Returns the addresses that the cluster has allocated on a network.
pub(super) fn allocated_addresses(view: &View, network: &Network) -> Vec<IpAddr> {
    let tasks = view.tasks().filter(|task| !task.status.state.is_terminal());
    let tasks = tasks.flat_map(|task| task.addresses.iter()).map(|entry| (entry.network, entry.address));
    let services = view.services().flat_map(|service| &service.endpoint.virtual_ips);
    let allocated = tasks.chain(services.map(|entry| (entry.network, entry.address)));
    let addresses = allocated.filter(|(id, _)| *id == network.id).map(|(_, address)| address);
    addresses
        .chain(network.attachments.iter().map(|attachment| attachment.address))
        .map(IpAddr::from)
        .collect()
}

fn subnet_status(pool: &NetworkIpamConfig, addresses: &[IpAddr]) -> Option<SubnetStatus> {
    let subnet: IpNet = pool.subnet.parse().ok()?;
    let range = pool.ip_range.parse().unwrap_or(subnet);
    let configured = pool.auxiliary_addresses.values().chain([&pool.gateway]);
    let mut used: BTreeSet<IpAddr> = configured.filter_map(|address| address.parse().ok()).collect();
    used.extend(addresses);
    used.insert(subnet.network());
    used.extend(Some(subnet.broadcast()).filter(IpAddr::is_ipv4));
    used.retain(|address| subnet.contains(address));
    let size = 2_u128.saturating_pow((range.max_prefix_len() - range.prefix_len()).into());
    let available = size - used.iter().filter(|address| range.contains(*address)).count() as u128;
    Some(SubnetStatus { used: used.len(), available: u64::try_from(available).unwrap_or(u64::MAX) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reserved_addresses_are_in_use_and_only_those_of_the_range_are_available() {
        let addresses = ["10.0.0.2", "10.0.0.2", "10.0.0.17", "fd00::2"].map(|text| text.parse().unwrap());

        for (texts, expected) in [
            (["10.0.0.0/24", "", "10.0.0.1"], (5, 251)),
            (["10.0.0.0/24", "10.0.0.16/28", "10.0.0.1"], (5, 15)),
            (["fd00::/120", "", "fd00::1"], (3, 253)),
            (["fd00::/48", "", ""], (2, u64::MAX)),
        ] {
            let [subnet, ip_range, gateway] = texts.map(str::to_owned);
            let pool = NetworkIpamConfig { subnet, ip_range, gateway, ..NetworkIpamConfig::default() };

            let status = subnet_status(&pool, &addresses).unwrap();

            assert_eq!((status.used, status.available), expected, "{texts:?}");
        }
    }
}
