//! The underlay: the link that carries this node's overlays.

use std::net::IpAddr;

use netlink::Socket;
use netlink::link::{Link, links};
use netlink::route::{LinkAddress, addresses};

use crate::Error;
use crate::plan::Underlay;

/// The datagram size that every IPv4 host must accept (RFC 791).
const OVERLAY_MTU_MIN: u32 = 576;
/// Devices accept 16 bits, and a loopback has an MTU of 65,536.
const MTU_MAX: u32 = 65_000;

/// Returns the underlay with this address, and the MTU that it leaves for overlays.
pub(crate) fn find(socket: &Socket, address: IpAddr) -> Result<Underlay, Error> {
    let link = find_link(&links(socket)?, &addresses(socket)?, address)?;
    let mtu = link.mtu.saturating_sub(header_bytes(address));
    if mtu < OVERLAY_MTU_MIN {
        return Err(Error::SmallMtu { link: link.index, mtu: link.mtu });
    }
    Ok(Underlay { address, mtu: mtu.min(MTU_MAX), overhead_bytes: header_bytes(address) })
}

fn find_link(links: &[Link], addresses: &[LinkAddress], address: IpAddr) -> Result<Link, Error> {
    let owner = addresses.iter().find(|found| found.address == address);
    let found = owner.and_then(|owner| links.iter().find(|link| link.index == owner.link));
    found.cloned().ok_or(Error::NoUnderlay { address })
}

/// Returns the overhead of VXLAN: Ethernet 14, VXLAN 8, UDP 8, and the IP header.
pub(crate) const fn header_bytes(underlay: IpAddr) -> u32 {
    match underlay {
        IpAddr::V4(_) => 50,
        IpAddr::V6(_) => 70,
    }
}
