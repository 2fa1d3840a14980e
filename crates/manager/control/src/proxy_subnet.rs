//! Keeps the proxy subnet apart from other networks, whose members an application would take for the proxy.

use model::{ClusterLabels, ClusterSpec, FormatVersion, Invalid, Network, Subnet};
use store::View;

/// Gives an existing cluster the network settings of a new one, where its `labels` have no value.
pub fn add_network_defaults(view: &View, labels: &mut ClusterLabels) -> Result<(), Invalid> {
    let used: Vec<Subnet> =
        view.networks().flat_map(|it| subnets_of(it)).chain(view.host_networks()).collect();
    let pools = view.cluster().map(|cluster| cluster.address_pools.as_slice()).unwrap_or_default();
    labels.add_network_defaults(&used, pools)
}

/// Removes the choice of [`Subnet::PROXIES`] in format 6, whose managers know only the absent label for it.
pub(crate) fn adapt_to_format(format: FormatVersion, labels: &mut ClusterLabels) {
    if format < FormatVersion::V7 && labels.extensions().proxy_subnet.is_none() {
        labels.edit(|labels| labels.remove(label::PROXY_SUBNET.name));
    }
}

fn subnets_of(network: &Network) -> impl Iterator<Item = Subnet> {
    network.spec.ipam.pools.iter().filter_map(|pool| pool.subnet).chain(network.subnet)
}

/// Refuses a new proxy subnet that overlaps with a network of the cluster or of a node.
pub(crate) fn check_update(view: &View, current: &ClusterSpec, next: &ClusterSpec) -> Result<(), Invalid> {
    let [old, new] = [current, next].map(|spec| spec.labels.extensions().proxy_subnet);
    let Some(subnet) = new.filter(|_| new != old) else { return Ok(()) };
    for network in view.networks() {
        if let Some(used) = subnets_of(network).find(|used| used.overlaps(subnet)) {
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
    // Summary routes may leave no private subnet.
    match host_networks.find(|used| !used.is_summary() && used.overlaps(subnet)) {
        Some(used) => Err(refusal(subnet, &format!("a network of a node ({used})"))),
        None => Ok(()),
    }
}

fn refusal(subnet: Subnet, other: &str) -> Invalid {
    let text = format!("proxy subnet {subnet} overlaps with {other}: choose another --proxy-subnet");
    Invalid::because(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn choice_of_no_translation_is_stored_from_format_7_on() {
        for (format, subnet, is_stored) in [
            (FormatVersion::V6, "198.18.0.0/16", false),
            (FormatVersion::V6, "10.254.0.0/16", true),
            (FormatVersion::V7, "198.18.0.0/16", true),
        ] {
            let chosen = model::Labels::from([(label::PROXY_SUBNET.name.to_owned(), subnet.to_owned())]);
            let mut labels = ClusterLabels::from(chosen);

            adapt_to_format(format, &mut labels);

            assert_eq!(labels.contains_key(label::PROXY_SUBNET.name), is_stored, "{format} {subnet}");
        }
    }
}
