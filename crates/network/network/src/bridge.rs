//! The host's own bridges `drover0` and `drover1`: their creation and reconciliation.

use std::sync::atomic::AtomicU32;

use netlink::link::{self, Link};
use netlink::route::{addresses, default_link, routes};
use netlink::{Batch, Socket};

use crate::bridge_address::{self, ExistingBridge};
use crate::drift::BridgeConfig;
use crate::namespace::set_sysctl;
use crate::pool::AddressPool;
use crate::{Bridge, Config, Difference, Error, Ipv4Net, Ipv6Subnet, Settings, host_networks, ipv6, mac_of};

/// A value for each of the host's own bridges.
#[derive(Debug)]
pub(crate) struct PerBridge<T> {
    isolated: T,
    open: T,
}

impl<T> PerBridge<T> {
    /// Creates the values, that of the default bridge first.
    pub(crate) fn make(mut make: impl FnMut(Bridge) -> Result<T, Error>) -> Result<PerBridge<T>, Error> {
        Ok(PerBridge { open: make(Bridge::Open)?, isolated: make(Bridge::Isolated)? })
    }

    pub(crate) fn of(&self, bridge: Bridge) -> &T {
        match bridge {
            Bridge::Isolated => &self.isolated,
            Bridge::Open => &self.open,
        }
    }

    pub(crate) fn of_mut(&mut self, bridge: Bridge) -> &mut T {
        match bridge {
            Bridge::Isolated => &mut self.isolated,
            Bridge::Open => &mut self.open,
        }
    }
}

impl<A, B> PerBridge<(A, B)> {
    pub(crate) fn unzip(self) -> (PerBridge<A>, PerBridge<B>) {
        let PerBridge { isolated, open } = self;
        (PerBridge { isolated: isolated.0, open: open.0 }, PerBridge { isolated: isolated.1, open: open.1 })
    }
}

/// Returns the MTU of the default route's link. Bridges need it, as containers behind them do not learn it
/// otherwise.
pub(crate) fn outside_mtu(socket: &Socket, links: &[Link]) -> Result<u32, Error> {
    /// The MTU of Ethernet.
    const MTU_USUAL: u32 = 1500;
    let outside = default_link(socket)?.and_then(|index| links.iter().find(|link| link.index == index));
    Ok(outside.map_or(MTU_USUAL, |link| link.mtu.min(u32::from(u16::MAX))))
}

/// Creates the host's own bridges or takes over the existing ones, and returns their interface indices and address
/// pools.
pub(crate) fn ensure(
    socket: &Socket,
    config: &Config,
    default_ipv6: Option<&Ipv6Subnet>,
    mtu: u32,
) -> Result<PerBridge<(AtomicU32, AddressPool)>, Error> {
    let (links, addresses) = (link::links(socket)?, addresses(socket)?);
    let index_of = |bridge: Bridge| link::find_by_name(&links, bridge.name()).map(|link| link.index);
    let existing = PerBridge::make(|bridge| {
        let index = index_of(bridge);
        let address = addresses.iter().filter(|found| Some(found.link) == index).find_map(|found| found.v4());
        let has_containers = links.iter().any(|link| link.master == index);
        Ok(address.map(|address| ExistingBridge { address, has_containers }))
    })?;
    let networks = host_networks::list(socket)?;
    let chosen = bridge_address::choose(&config.settings, &existing, &networks, &config.local_subnets)?;
    // Both addresses are removed first, as one bridge may take the subnet of the other.
    let mut batch = Batch::default();
    for bridge in Bridge::ALL {
        let outdated = existing.of(bridge).filter(|found| found.address != *chosen.of(bridge));
        if let Some((index, outdated)) = index_of(bridge).zip(outdated) {
            batch.remove_address(index, outdated.address);
        }
    }
    batch.send(socket, "this host")?;
    if let Some(difference) = bip_difference(&config.settings, *chosen.of(Bridge::Open)) {
        tracing::warn!(%difference, "the setting \"bip\" is not in effect");
    }
    PerBridge::make(|bridge| {
        let net = *chosen.of(bridge);
        let index = reconcile(socket, &desired_bridge(bridge, net, default_ipv6, mtu))?;
        Ok((AtomicU32::new(index), AddressPool::with_range(net, net.address(), net, Vec::new())))
    })
}

/// Returns the difference between the configured address of the default bridge and its actual one.
pub(crate) fn bip_difference(settings: &Settings, address: Ipv4Net) -> Option<Difference> {
    let bip = settings.bip.filter(|bip| *bip != address)?;
    Some(Difference {
        item: format!("the address of {}", Bridge::Open.name()),
        found: Some(address.to_string()),
        desired: Some(format!(
            "{bip}: restart the daemon while the bridge has no containers and no other link or route, such as \
             docker0, has that subnet"
        )),
    })
}

/// Returns the configuration of a bridge on which the host has this address. Only the default bridge has IPv6.
pub(crate) fn desired_bridge(
    bridge: Bridge,
    net: Ipv4Net,
    default_ipv6: Option<&Ipv6Subnet>,
    mtu: u32,
) -> BridgeConfig<'static> {
    let ipv6 = default_ipv6.filter(|_| bridge == Bridge::Open).map(Ipv6Subnet::gateway_address);
    BridgeConfig { name: bridge.name(), net, ipv6, mac: mac_of(net.address()), mtu, owns_subnet: true }
}

/// Creates or repairs a bridge, and returns its interface index.
pub(crate) fn reconcile(socket: &Socket, desired: &BridgeConfig<'_>) -> Result<u32, Error> {
    let BridgeConfig { name, net, ipv6: ipv6_address, mac, mtu, owns_subnet: owns_range } = *desired;
    let is_missing = link::find_by_name(&link::links(socket)?, name).is_none();
    if is_missing {
        let mut batch = Batch::default();
        batch.add_link("make the bridge", link::bridge(name, mtu, mac));
        batch.send(socket, name)?;
    }
    let links = link::links(socket)?;
    let not_found = || Error::kernel(format!("find {name}"))(std::io::ErrorKind::NotFound.into());
    let link = link::find_by_name(&links, name).ok_or_else(not_found)?;
    let mut batch = Batch::default();
    if link.mac != Some(mac) {
        batch.set_link("set the bridge's MAC address", link::with_mac(link.index, mac));
    }
    // Set explicitly, as the MTU of a bridge follows its ports otherwise.
    if is_missing || link.mtu != mtu {
        batch.set_link("set the bridge's MTU", link::with_mtu(link.index, mtu));
    }
    batch.add_address(link.index, net);
    batch.set_link("bring up the bridge", link::up(link.index));
    let routes = routes(socket)?;
    let has_route = !is_missing && link.is_up && routes.iter().any(|route| route.is_on_link(link.index, net));
    if !has_route && !owns_range {
        batch.append_subnet_route(link.index, net);
    } else if !has_route {
        // If another link has a route to the subnet, the kernel adds the bridge's route behind it, where it
        // has no effect.
        let others =
            routes.iter().filter(|route| route.net == net.network() && route.link != Some(link.index));
        others.filter_map(|route| route.link).for_each(|link| batch.remove_route(link, net.network()));
        batch.add_subnet_route(link.index, net);
    }
    batch.send(socket, name)?;
    set_kernel_options(name)?;
    ipv6::bridge::configure(socket, link, ipv6_address)?;
    Ok(link.index)
}

/// Returns the sysctls that are not as the host's own and the given bridges need them.
pub(crate) fn incorrect_sysctls(others: &[String]) -> Vec<String> {
    let own = Bridge::ALL.map(|bridge| bridge.name().to_owned());
    let localnet = own.iter().chain(others).map(|bridge| format!("net/ipv4/conf/{bridge}/route_localnet"));
    let is_incorrect = |name: &String| {
        let value = std::fs::read_to_string(std::path::Path::new("/proc/sys").join(name));
        // A missing bridge has no sysctls, and is reported itself.
        value.is_ok_and(|value| value.trim() != "1")
    };
    localnet.chain(["net/ipv4/ip_forward".to_owned()]).filter(is_incorrect).collect()
}

/// Returns `true` if bridged frames pass through the packet filter (`bridge-nf-call-iptables`).
///
/// If so, its rules isolate containers, and port isolation must be off: a connection to a published port is
/// bridged after its destination was translated. Otherwise, port isolation separates the containers. Other
/// software on the host may need either setting, so it is not changed. The calling thread must be in the
/// host's namespace.
pub(crate) fn is_bridge_netfilter_on() -> bool {
    std::fs::read_to_string("/proc/sys/net/bridge/bridge-nf-call-iptables")
        .is_ok_and(|value| value.trim() == "1")
}

/// Turns on forwarding, and `route_localnet` for clients on the host that use 127.0.0.1.
fn set_kernel_options(name: &str) -> Result<(), Error> {
    set_sysctl("net/ipv4/ip_forward", "1")?;
    set_sysctl(&format!("net/ipv4/conf/{name}/route_localnet"), "1")
}
