//! The link of the tunnel, with its address and route.

use std::collections::BTreeSet;
use std::io::ErrorKind;

use netlink::link::{self, Link, links};
use netlink::route::{addresses, has_exclusive_route, routes};
use netlink::{Batch, Differences, Ipv4Net, Socket};

use crate::tunnel::{Error, Implementation, LINK, SUBNET, Settings};

const SUBJECT: &str = "the tunnel";

pub(crate) fn find(socket: &Socket) -> Result<Option<Link>, Error> {
    Ok(links(socket)?.into_iter().find(|link| link.name == LINK))
}

pub(crate) fn implementation(link: &Link) -> Result<Implementation, Error> {
    match link.kind.as_str() {
        "wireguard" => Ok(Implementation::Kernel),
        "tun" => Ok(Implementation::UserSpace),
        _ => Err(Error::LinkExists),
    }
}

/// Creates the link if the kernel has WireGuard. Otherwise that is left to the process in user space.
pub(crate) fn create(socket: &Socket) -> Result<Implementation, Error> {
    let mut batch = Batch::default();
    batch.add_link("make a WireGuard link", link::wireguard(LINK));
    match batch.send(socket, SUBJECT) {
        Ok(()) => Ok(Implementation::Kernel),
        Err(error) if error.source.kind() == ErrorKind::Unsupported => Ok(Implementation::UserSpace),
        Err(error) => Err(error.into()),
    }
}

/// Sets the MTU, the address and the routes, and brings the link up.
pub(crate) fn configure(socket: &Socket, settings: &Settings, mtu: u32) -> Result<(), Error> {
    let link = find(socket)?.ok_or(Error::LinkRemoved)?;
    let mut batch = Batch::default();
    batch.set_link("set the MTU", link::with_mtu(link.index, mtu));
    for other in addresses_of(socket, &link)?.into_iter().filter(|net| *net != own_address(settings)) {
        batch.remove_address(link.index, other);
    }
    batch.add_address(link.index, own_address(settings));
    // The kernel binds the port when the link goes up.
    batch.set_link(format!("listen on port {}/udp", settings.port), link::up(link.index));
    // Without it, packets could take the default route or that of a VPN after a firewall has flushed the rules.
    batch.add_exclusive_route(link.index, SUBNET);
    // Other programs look for free subnets in the main table.
    batch.add_link_route(link.index, SUBNET);
    Ok(batch.send(socket, SUBJECT)?)
}

/// Adds the differences to what [`configure`] sets.
pub(crate) fn diff(
    all: &mut Differences,
    socket: &Socket,
    link: &Link,
    settings: &Settings,
    mtu: u32,
) -> Result<(), Error> {
    if !link.is_up {
        all.push(format!("the link {LINK}"), Some("up".into()), Some("down".into()));
    }
    all.compare(format!("the MTU of {LINK}"), (mtu, link.mtu), u32::to_string);
    let found = addresses_of(socket, link)?;
    all.compare_sets(&[own_address(settings)].into(), &found, |net| format!("the address {net} of {LINK}"));
    if !routes(socket)?.iter().any(|route| route.is_on_link(link.index, SUBNET)) {
        all.add_missing(format!("the route to {SUBNET} over {LINK}"));
    }
    if !has_exclusive_route(socket, link.index, SUBNET)? {
        all.add_missing(format!("a route to {SUBNET} in the table local"));
    }
    Ok(())
}

/// Removes the link, unless it is of another type; idempotent.
pub(crate) fn remove(socket: &Socket) -> Result<(), Error> {
    let mut batch = Batch::default();
    if find(socket)?.is_some_and(|link| implementation(&link).is_ok()) {
        batch.remove_link("remove the link", link::by_name(LINK));
    }
    batch.remove_blackhole_route(SUBNET);
    Ok(batch.send(socket, SUBJECT)?)
}

/// Returns the address without its subnet, whose last address would be a broadcast address.
fn own_address(settings: &Settings) -> Ipv4Net {
    Ipv4Net::new(settings.address, 32).expect("an address has 32 bits")
}

fn addresses_of(socket: &Socket, link: &Link) -> Result<BTreeSet<Ipv4Net>, Error> {
    Ok(addresses(socket)?
        .iter()
        .filter(|found| found.link == link.index)
        .filter_map(|found| found.v4())
        .collect())
}
