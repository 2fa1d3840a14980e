//! The addresses that hosts may advertise.

use std::net::IpAddr;

use crate::{Host, Planner};

/// Returns `true` for the ranges of RFC 1918, RFC 6598 and RFC 4193.
pub fn is_private(address: IpAddr) -> bool {
    match address {
        IpAddr::V4(address) => address.is_private() || matches!(address.octets(), [100, 64..=127, _, _]),
        IpAddr::V6(address) => address.is_unique_local(),
    }
}

impl Host {
    /// Returns the addresses that other computers may reach: those of the links, then those of the name.
    pub fn addresses(&self) -> impl Iterator<Item = IpAddr> {
        let own = self.facts.system.addresses.iter().map(|(address, _)| *address);
        own.chain(self.resolved.iter().copied()).filter(|address| match address {
            IpAddr::V4(address) => !address.is_loopback() && !address.is_link_local(),
            IpAddr::V6(address) => !address.is_loopback() && !address.is_unicast_link_local(),
        })
    }

    /// Returns `true` if other hosts are likely to reach an IPv4 address. Providers give servers that have only IPv6 an
    /// unrouted one, so a host with an IPv6 name needs an address of RFC 1918.
    fn has_ipv4(&self) -> bool {
        let has_ipv6_name = !self.resolved.is_empty() && self.resolved.iter().all(IpAddr::is_ipv6);
        self.addresses().any(|address| match address {
            IpAddr::V4(address) => !has_ipv6_name || address.is_private(),
            IpAddr::V6(_) => false,
        })
    }
}

impl Planner {
    /// Returns `true` if the nodes communicate over IPv4.
    pub fn is_ipv4(&self) -> bool {
        let manager = self.nodes().iter().find_map(|node| node.manager_address).map(|address| address.ip());
        match manager.or(self.request.advertised.first().copied()) {
            Some(address) => address.is_ipv4(),
            None => self.hosts.iter().all(Host::has_ipv4),
        }
    }

    /// Returns the addresses that only this host has: private ones first, and among equals that of its name.
    pub(crate) fn candidates(&self, index: usize) -> Vec<IpAddr> {
        let host = &self.hosts[index];
        let owners =
            |address: IpAddr| self.hosts.iter().filter(|it| it.addresses().any(|own| own == address)).count();
        let mut addresses = Vec::new();
        for address in host.addresses() {
            if address.is_ipv4() == self.is_ipv4() && owners(address) == 1 && !addresses.contains(&address) {
                addresses.push(address);
            }
        }
        addresses.sort_by_key(|address| (!is_private(*address), !host.resolved.contains(address)));
        // A host that joins again keeps its bindings only with its former address.
        addresses.sort_by_key(|address| self.nodes().iter().all(|node| node.address != Some(*address)));
        addresses
    }

    /// Returns the candidates that the user has chosen, or else all.
    pub(crate) fn choices(&self, index: usize) -> Vec<IpAddr> {
        let (chosen, others): (Vec<IpAddr>, Vec<IpAddr>) =
            self.candidates(index).into_iter().partition(|address| self.request.advertised.contains(address));
        if chosen.is_empty() { others } else { chosen }
    }

    /// Returns the addresses of the links of all hosts, with their prefix lengths.
    pub fn host_networks(&self) -> Vec<(IpAddr, u8)> {
        self.hosts.iter().flat_map(|host| &host.facts.system.addresses).copied().collect()
    }
}
