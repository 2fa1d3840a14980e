//! The host's IPv6 addresses on bridges.

use netlink::link::{self, find_by_name, links};
use netlink::route::addresses;
use netlink::{Batch, Socket};

use crate::adopt::any_number;
use crate::bridge::is_bridge_netfilter_on;
use crate::ipv6::enable_ipv6;
use crate::namespace::set_sysctl_if_supported;
use crate::{Bridge, Error, Ipv6Net, Ipv6Subnet, Settings};

/// Returns the IPv6 subnet of the default bridge: the configured one, its present one, or a new one of unique local
/// addresses. Removes the addresses that the bridge has from earlier settings.
pub(crate) fn choose_default_subnet(
    socket: &Socket,
    settings: &Settings,
) -> Result<Option<Ipv6Subnet>, Error> {
    let index = find_by_name(&links(socket)?, Bridge::Open.name()).map(|link| link.index);
    let mut present = addresses(socket)?;
    present.retain(|found| Some(found.link) == index);
    let present: Vec<Ipv6Net> = present
        .iter()
        .filter_map(|found| found.v6())
        .filter(|net| !net.addr().is_unicast_link_local())
        .collect();
    let chosen = settings.ipv6.then(|| {
        let random = || Ipv6Subnet::unique_local(std::array::from_fn(|_| any_number() as u8));
        Ipv6Subnet::new(settings.fixed_cidr_v6.or(present.first().copied()).unwrap_or_else(random))
    });
    let mut batch = Batch::default();
    let outdated =
        present.iter().filter(|net| Some(**net) != chosen.as_ref().map(Ipv6Subnet::gateway_address));
    outdated.zip(index.iter().cycle()).for_each(|(net, index)| batch.remove_ipv6_address(*index, *net));
    batch.send(socket, Bridge::Open.name())?;
    Ok(chosen)
}

/// Configures IPv6 on a bridge that is up. The calling thread must be in the host's namespace.
pub(crate) fn configure(socket: &Socket, bridge: &link::Link, address: Option<Ipv6Net>) -> Result<(), Error> {
    let name = &bridge.name;
    // Containers must not become routers of the host.
    set_sysctl_if_supported(&format!("net/ipv6/conf/{name}/accept_ra"), "0")?;
    let Some(address) = address else { return Ok(()) };
    enable_ipv6(name)?;
    let mut batch = Batch::default();
    // If rules isolate containers instead of the bridge's ports, they must see both families.
    if is_bridge_netfilter_on() {
        batch.set_link("filter the bridge's IPv6 frames", link::bridge_with_ipv6_filter(name));
    }
    batch.add_ipv6_address(bridge.index, address);
    batch.add_ipv6_subnet_route(bridge.index, address);
    Ok(batch.send(socket, name)?)
}
