//! The administrator's settings for the networks of a host.

use std::net::Ipv4Addr;

use crate::{Bridge, Ipv4Net, Ipv6Net};

/// The settings for the networks of a host, named as in Docker's `daemon.json`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Settings {
    /// The host's address on the default bridge, with the prefix length of its subnet.
    pub bip: Option<Ipv4Net>,
    /// The pools for the subnets of bridges; empty means the usual private ranges.
    pub address_pools: Vec<SubnetPool>,
    /// The pools for the IPv6 subnets of users' networks; empty means unique local addresses.
    pub ipv6_pools: Vec<Ipv6SubnetPool>,
    /// `true` if the default bridge has IPv6.
    pub ipv6: bool,
    /// The IPv6 subnet of the default bridge; `None` takes unique local addresses.
    pub fixed_cidr_v6: Option<Ipv6Net>,
    /// The MTU of bridges without one of their own; `None` takes that of the default route's link.
    pub mtu: Option<u32>,
    /// Inter-container communication: `false` isolates the containers on the default bridge from each other.
    pub icc: bool,
    /// The address at which ports of containers on the default bridge are published unless they name one.
    pub host_ip: Ipv4Addr,
    /// `true` if the host routes between its other links too, even if forwarding was off before.
    pub ip_forward_no_drop: bool,
    /// The source addresses from which VXLAN packets are accepted beside those of nodes.
    pub data_path_sources: Vec<Ipv4Net>,
}

impl Settings {
    /// Returns `true` if the containers on a bridge cannot reach each other.
    pub(crate) fn isolates(&self, bridge: Bridge) -> bool {
        bridge == Bridge::Isolated || !self.icc
    }
}

impl Default for Settings {
    fn default() -> Settings {
        Settings {
            bip: None,
            address_pools: Vec::new(),
            ipv6_pools: Vec::new(),
            ipv6: false,
            fixed_cidr_v6: None,
            mtu: None,
            icc: true,
            host_ip: Ipv4Addr::UNSPECIFIED,
            ip_forward_no_drop: false,
            data_path_sources: Vec::new(),
        }
    }
}

/// A range that is divided into subnets of one size.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct SubnetPool {
    base: Ipv4Net,
    size: u8,
}

impl SubnetPool {
    /// The longest prefix with room for a gateway and a container.
    pub const SIZE_MAX: u8 = 30;

    /// Creates a pool; `None` unless subnets with the prefix length `size` fit into `base` and are usable.
    pub fn new(base: Ipv4Net, size: u8) -> Option<SubnetPool> {
        (base.prefix()..=SubnetPool::SIZE_MAX)
            .contains(&size)
            .then(|| SubnetPool { base: base.network(), size })
    }

    pub fn base(self) -> Ipv4Net {
        self.base
    }

    /// Returns the prefix length of each subnet.
    pub fn size(self) -> u8 {
        self.size
    }

    /// Returns the subnets in ascending order.
    pub fn subnets(self) -> impl Iterator<Item = Ipv4Net> {
        let first = self.base.address().to_bits();
        let starts = (first..=first | !self.base.mask()).step_by(1 << (32 - self.size));
        starts.filter_map(move |start| Ipv4Net::new(Ipv4Addr::from_bits(start), self.size))
    }
}

/// An IPv6 range that is divided into subnets of one size.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Ipv6SubnetPool {
    pub base: Ipv6Net,
    /// The prefix length of the subnets.
    pub size: u8,
}

/// Returns the subnets of Docker's default address pools, in Docker's order.
pub fn default_subnets() -> impl DoubleEndedIterator<Item = Ipv4Net> {
    let wide = (17..=31).map(|second| (Ipv4Addr::new(172, second, 0, 0), 16));
    let narrow = (0..16).map(|index| (Ipv4Addr::new(192, 168, 16 * index, 0), 20));
    wide.chain(narrow).filter_map(|(base, prefix)| Ipv4Net::new(base, prefix))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pools_are_divided_into_subnets() {
        for (base, size, expected) in [
            ("10.8.0.0/23", 24, Some("10.8.0.0/24 10.8.1.0/24")),
            ("10.8.1.7/24", 24, Some("10.8.1.0/24")),
            ("255.255.255.248/29", 30, Some("255.255.255.248/30 255.255.255.252/30")),
            ("0.0.0.0/0", 0, Some("0.0.0.0/0")),
            ("10.8.0.0/24", 16, None),
            ("10.8.0.0/24", 31, None),
        ] {
            let pool = SubnetPool::new(base.parse().unwrap(), size);

            let subnets =
                pool.map(|pool| pool.subnets().map(|net| net.to_string()).collect::<Vec<_>>().join(" "));

            assert_eq!(subnets.as_deref(), expected, "{base} {size}");
        }
    }

    #[test]
    fn there_are_as_many_default_subnets_as_in_docker() {
        let last = "192.168.240.0/20".parse().ok();

        assert_eq!((default_subnets().count(), default_subnets().next_back()), (31, last));
    }
}
