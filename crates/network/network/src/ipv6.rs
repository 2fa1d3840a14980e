//! IPv6 on local networks. It comes in addition to IPv4: every interface has an IPv4 address too.

pub(crate) mod bridge;
pub(crate) mod forwarding;
pub(crate) mod interface;
pub(crate) mod pool;
mod rules;

use std::net::Ipv6Addr;

use crate::namespace::set_sysctl;
use crate::{Error, Ipv6Net};

/// Returns `true` unless the kernel was built or booted without IPv6.
pub(crate) fn is_supported() -> bool {
    std::path::Path::new("/proc/sys/net/ipv6").exists()
}

/// Turns IPv6 on for an interface of the calling thread's namespace.
pub(crate) fn enable_ipv6(interface: &str) -> Result<(), Error> {
    if !is_supported() {
        return Err(Error::NoIpv6);
    }
    // Duplicate address detection would delay the first packets by seconds. Unsolicited neighbour advertisements update
    // the neighbours that knew an address with the MAC address of an earlier container.
    for (name, value) in [("accept_dad", "0"), ("ndisc_notify", "1"), ("disable_ipv6", "0")] {
        set_sysctl(&format!("net/ipv6/conf/{interface}/{name}"), value)?;
    }
    Ok(())
}

/// The IPv6 addresses of a local network.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Ipv6Subnet {
    pub subnet: Ipv6Net,
    /// The default gateway: the host itself for a bridge, a router of the parent's network for a macvlan.
    pub gateway: Ipv6Addr,
    /// The part of the subnet from which addresses are allocated.
    pub range: Ipv6Net,
    /// Addresses that are never allocated.
    pub reserved: Vec<Ipv6Addr>,
}

impl Ipv6Subnet {
    /// The longest prefix with room for a gateway and a container.
    pub const PREFIX_MAX: u8 = 126;
    /// The MTU that every IPv6 link must support (RFC 8200).
    pub const MTU_MIN: u32 = 1280;

    /// Returns a subnet whose gateway is its first usable address.
    pub fn new(subnet: Ipv6Net) -> Ipv6Subnet {
        let subnet = subnet.trunc();
        let gateway = Ipv6Addr::from_bits(subnet.network().to_bits() | 1);
        Ipv6Subnet { subnet, gateway, range: subnet, reserved: Vec::new() }
    }

    /// Returns a `/64` of unique local addresses (RFC 4193), whose global ID consists of these random bytes.
    pub fn unique_local(global_id: [u8; 5]) -> Ipv6Net {
        let mut octets = [0; 16];
        octets[0] = 0xfd;
        octets[1..6].copy_from_slice(&global_id);
        Ipv6Net::new_assert(octets.into(), 64)
    }

    /// Returns the gateway with the prefix length of the subnet.
    pub(crate) fn gateway_address(&self) -> Ipv6Net {
        Ipv6Net::new_assert(self.gateway, self.subnet.prefix_len())
    }
}

/// The IPv6 address that an endpoint requests.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Ipv6Request {
    /// A free one, if the network has IPv6.
    #[default]
    Any,
    Address(Ipv6Addr),
    /// None, as IPv6 is turned off in the container.
    Disabled,
}

/// The IPv6 configuration of a container's interface.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Ipv6Interface {
    /// The address, with the prefix length of the subnet.
    pub address: Ipv6Net,
    /// `None` on an internal network.
    pub gateway: Option<Ipv6Addr>,
}
