//! Keeps the proxy subnet apart from other networks, whose members an application would take for the proxy.

use model::{ClusterSpec, Invalid, Subnet};
use store::View;

/// Shorter prefixes of hosts are summary routes, such as a company's 10.0.0.0/8, which may leave no private subnet.
const HOST_PREFIX_MIN: u8 = 16;

/// Refuses a new proxy subnet that overlaps with a network of the cluster or of a node.
pub(crate) fn check_update(view: &View, current: &ClusterSpec, next: &ClusterSpec) -> Result<(), Invalid> {
    let [old, new] = [current, next].map(|spec| spec.labels.extensions().proxy_subnet);
    let Some(subnet) = new.filter(|_| new != old) else { return Ok(()) };
    for network in view.networks() {
        let requested = network.spec.ipam.pools.iter().filter_map(|pool| pool.subnet);
        if let Some(used) = requested.chain(network.subnet).find(|used| used.overlaps(subnet)) {
            return Err(refusal(subnet, &format!("network {} ({used})", network.spec.name)));
        }
    }
    check_proxy_subnet(next, view.host_networks())
}

/// Refuses a proxy subnet that overlaps with one of these networks of hosts.
pub fn check_proxy_subnet(
    spec: &ClusterSpec,
    mut host_networks: impl Iterator<Item = Subnet>,
) -> Result<(), Invalid> {
    let Some(subnet) = spec.labels.extensions().proxy_subnet else { return Ok(()) };
    match host_networks.find(|used| used.prefix >= HOST_PREFIX_MIN && used.overlaps(subnet)) {
        Some(used) => Err(refusal(subnet, &format!("a network of a node ({used})"))),
        None => Ok(()),
    }
}

fn refusal(subnet: Subnet, other: &str) -> Invalid {
    let text = format!("proxy subnet {subnet} overlaps with {other}: choose another --proxy-subnet");
    Invalid::because(text)
}
