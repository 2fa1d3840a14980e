//! The IPv6 address pool of a local network.

use std::collections::BTreeSet;
use std::net::Ipv6Addr;

use crate::{Error, Ipv6Request, Ipv6Subnet};

/// The addresses of one network. Allocation is next-fit, so released addresses are reused last.
#[derive(Debug)]
pub(crate) struct Ipv6Pool {
    config: Ipv6Subnet,
    /// The addresses of containers.
    used: BTreeSet<Ipv6Addr>,
    last: Ipv6Addr,
}

impl Ipv6Pool {
    pub(crate) fn new(config: Ipv6Subnet) -> Ipv6Pool {
        Ipv6Pool { last: config.range.network(), config, used: BTreeSet::new() }
    }

    /// Allocates an address; a requested one may be outside of the range.
    pub(crate) fn allocate(&mut self, request: Ipv6Request) -> Result<Option<Ipv6Addr>, Error> {
        let Ipv6Subnet { subnet, range, .. } = self.config;
        let address = match request {
            Ipv6Request::Disabled => return Ok(None),
            Ipv6Request::Address(address) if !subnet.contains(&address) => {
                return Err(Error::AddressOutOfSubnet {
                    address: address.into(),
                    subnet: subnet.to_string(),
                });
            }
            Ipv6Request::Address(address) if !self.is_free(address) => {
                return Err(Error::AddressInUse { address: address.into() });
            }
            Ipv6Request::Address(address) => address,
            Ipv6Request::Any => {
                let (first, end) = (range.network().to_bits(), range.broadcast().to_bits());
                let candidates = (self.last.to_bits()..=end).skip(1).chain(first..=self.last.to_bits());
                let free = candidates.map(Ipv6Addr::from_bits).find(|address| self.is_free(*address));
                self.last = free.ok_or(Error::NoFreeIpv6Address { range })?;
                self.last
            }
        };
        self.used.insert(address);
        Ok(Some(address))
    }

    /// Marks an address as used by an existing container.
    pub(crate) fn adopt(&mut self, address: Ipv6Addr) {
        self.used.insert(address);
    }

    pub(crate) fn release(&mut self, address: Ipv6Addr) {
        self.used.remove(&address);
    }

    fn is_free(&self, address: Ipv6Addr) -> bool {
        let Ipv6Subnet { subnet, gateway, range: _, reserved } = &self.config;
        // The first address of a subnet is the anycast address of its routers.
        ![subnet.network(), *gateway].contains(&address)
            && !reserved.contains(&address)
            && !self.used.contains(&address)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Checks operations on `fd00::/64` with `::1` as gateway and `::5` reserved: `+` allocates any address, an address
    /// allocates that one, and `-` with an address releases it.
    fn check(range: &str, steps: &str, expected: &str) {
        let reserved = vec!["fd00::5".parse().unwrap()];
        let subnet = Ipv6Subnet::new("fd00::/64".parse().unwrap());
        let mut pool = Ipv6Pool::new(Ipv6Subnet { range: range.parse().unwrap(), reserved, ..subnet });

        let output = steps.split(' ').filter_map(|step| {
            if let Some(address) = step.strip_prefix('-') {
                pool.release(address.parse().unwrap());
                return None;
            }
            Some(match pool.allocate(step.parse().map_or(Ipv6Request::Any, Ipv6Request::Address)) {
                Ok(address) => address.unwrap().to_string(),
                Err(Error::AddressInUse { .. }) => "used".to_owned(),
                Err(Error::NoFreeIpv6Address { .. }) => "full".to_owned(),
                Err(_) => "foreign".to_owned(),
            })
        });

        assert_eq!(output.collect::<Vec<_>>().join(" "), expected, "{steps} of {range}");
    }

    #[test]
    fn addresses_come_from_the_range_or_from_the_request() {
        check("fd00::/64", "+ fd00::3 + -fd00::2 +", "fd00::2 fd00::3 fd00::4 fd00::6");
        check("fd00::/126", "+ + + -fd00::2 +", "fd00::2 fd00::3 full fd00::2");
        check("fd00::4/126", "+ + + + fd00::9", "fd00::6 fd00::7 fd00::4 full fd00::9");
        check("fd00::/64", "fd00:: fd00::1 fd00::5 fd01::2", "used used used foreign");
    }
}
