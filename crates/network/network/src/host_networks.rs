//! The networks that the host itself reaches, with which those of containers must not overlap.

use std::sync::{Arc, PoisonError};

use netlink::Socket;
use netlink::link::{Link, links};
use netlink::route::{LinkAddress, Route, addresses, routes_of_all_tables};

use crate::controller::NetworkController;
use crate::drift::Subject;
use crate::{Bridge, Difference, Error, Ipv4Net, LocalDriver};

/// Shorter prefixes stand for the default route: VPNs override it with `0.0.0.0/1` and `128.0.0.0/1`.
const PREFIX_MIN: u8 = 8;
/// The maximum number of networks that are reported to the cluster; a router may have a million routes.
const REPORTED_MAX: usize = 256;

/// The subnet of an address of the host, the destination of a route, or a gateway.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct HostNetwork {
    pub(crate) origin: Origin,
    pub(crate) subnet: Ipv4Net,
    /// The name of the link; empty for a route without one.
    pub(crate) link: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Origin {
    Address,
    Route,
}

/// Lists the networks of the host, those of addresses first.
pub(crate) fn list(socket: &Socket) -> Result<Vec<HostNetwork>, Error> {
    Ok(collect(&links(socket)?, &addresses(socket)?, &routes_of_all_tables(socket)?))
}

fn collect(links: &[Link], addresses: &[LinkAddress], routes: &[Route]) -> Vec<HostNetwork> {
    let of_addresses =
        addresses.iter().filter_map(|found| Some((Origin::Address, found.v4()?, Some(found.link))));
    let of_routes = routes.iter().flat_map(|route| {
        let gateway = route.gateway.and_then(|gateway| Ipv4Net::new(gateway, 32));
        gateway.into_iter().chain([route.net]).map(|net| (Origin::Route, net, route.link))
    });
    let name = |index| links.iter().find(|link| Some(link.index) == index).map(|link| link.name.clone());
    let mut all: Vec<_> = of_addresses
        .chain(of_routes)
        .filter(|(_, net, _)| net.prefix() >= PREFIX_MIN && !net.address().is_loopback())
        .map(|(origin, net, link)| HostNetwork {
            origin,
            subnet: net.network(),
            link: name(link).unwrap_or_default(),
        })
        .filter(|network| network.link != crate::tunnel::LINK && network.subnet != crate::tunnel::SUBNET)
        .collect();
    all.sort();
    all.dedup();
    all
}

/// Returns the subnets that stand in the way of ranges that the administrator configured. Routes to larger ranges do
/// not: a part of a company's `10.0.0.0/8` is commonly set aside for containers.
pub(crate) fn conflicting_subnets(networks: &[HostNetwork], configured: &[Ipv4Net]) -> Vec<Ipv4Net> {
    let is_larger_route = |HostNetwork { origin, subnet, link: _ }: &HostNetwork| {
        *origin == Origin::Route
            && configured.iter().any(|range| subnet.prefix() < range.prefix() && subnet.overlaps(*range))
    };
    networks.iter().filter(|network| !is_larger_route(network)).map(|network| network.subnet).collect()
}

/// Returns the overlap of a bridge's subnet with the largest network on another link.
fn overlap(networks: &[HostNetwork], bridge: &str, subnet: Ipv4Net, remedy: &str) -> Option<Difference> {
    let overlapping = networks.iter().filter(|other| other.link != bridge && other.subnet.overlaps(subnet));
    let HostNetwork { origin: _, subnet: other, link } =
        overlapping.min_by_key(|other| other.subnet.prefix())?;
    let link = if link.is_empty() { String::new() } else { format!(" on {link}") };
    Some(Difference {
        item: format!("the subnet {subnet} of {bridge}"),
        found: Some(format!("overlapping with the host's network {other}{link}")),
        desired: Some(format!("another one: {remedy}")),
    })
}

impl NetworkController {
    /// Lists the networks of the host again, for [`NetworkController::reported_networks`].
    pub(crate) fn refresh_host_networks(&self) -> Result<(), Error> {
        let mut subnets = Vec::new();
        for HostNetwork { subnet, .. } in list(&self.socket)? {
            if subnets.len() < REPORTED_MAX && !subnets.contains(&subnet) {
                subnets.push(subnet);
            }
        }
        *self.host_networks.lock().unwrap_or_else(PoisonError::into_inner) = subnets.into();
        Ok(())
    }

    /// Returns the networks of the host as last listed.
    pub(crate) fn reported_networks(&self) -> Arc<[Ipv4Net]> {
        // The list is replaced in a single step.
        self.host_networks.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Returns the subnets that a new local network avoids: those of the host, and of the overlays on it.
    pub(crate) fn subnets_in_use(&self) -> Result<Vec<Ipv4Net>, Error> {
        let pools: Vec<_> = self.settings.address_pools.iter().map(|pool| pool.base()).collect();
        let mut subnets = conflicting_subnets(&list(&self.socket)?, &pools);
        subnets.extend(
            links(&self.socket)?
                .iter()
                .any(|it| it.name == crate::tunnel::LINK)
                .then_some(crate::tunnel::SUBNET),
        );
        let overlays: Vec<_> = self.state().overlays.values().cloned().collect();
        subnets.extend(
            overlays.iter().filter_map(|overlay| overlay.attach_settings().ok()).flat_map(|it| it.subnets()),
        );
        Ok(subnets)
    }

    /// Returns the bridges that overlap with networks on other links.
    pub(crate) fn overlapping_bridges(&self) -> Result<Vec<(Subject, Difference)>, Error> {
        let networks = list(&self.socket)?;
        let own = Bridge::ALL.into_iter().filter_map(|bridge| {
            let remedy = "restart the daemon while the bridge has no containers, if need be with other \
                          \"default-address-pools\" or \"bip\"";
            let subnet = self.bridge_address(bridge).network();
            Some((Subject::Host, overlap(&networks, bridge.name(), subnet, remedy)?))
        });
        let locals = self.locals.user_networks().into_iter().filter_map(|network| {
            let LocalDriver::Bridge { link, .. } = &network.driver else { return None };
            let difference = overlap(&networks, link, network.subnet, "create the network again")?;
            Some((Subject::Network(network.id), difference))
        });
        Ok(own.chain(locals).collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::namespace::{run_command, run_in_new};

    #[test]
    #[ignore = "needs root"]
    fn addresses_gateways_and_routes_of_all_tables_count_except_default_routes() {
        let networks = run_in_new(|| {
            run_command(
                "ip link set lo up; ip link add e0 type veth peer name e1; ip link set e0 up; ip link set e1 up; \
                 ip addr add 10.1.0.5/24 dev e0; ip route add default via 10.1.0.1; ip route add 128.0.0.0/1 dev e0; \
                 ip route add 10.2.0.0/16 dev e1 table 52; ip route add blackhole 10.3.0.0/16",
            );
            list(&Socket::open(netlink::Protocol::Route).unwrap()).unwrap()
        });

        let mut texts: Vec<_> = networks.iter().map(|net| format!("{} {}", net.subnet, net.link)).collect();
        texts.dedup();
        assert_eq!(
            texts,
            ["10.1.0.0/24 e0", "10.1.0.1/32 e0", "10.1.0.5/32 e0", "10.2.0.0/16 e1", "10.3.0.0/16 "]
        );
    }
}
