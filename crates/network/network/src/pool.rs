//! Address pools of bridges and other local networks (IPAM).

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use crate::{Error, Ipv4Net};

/// The addresses of one network. Allocation is next-fit, so released addresses are reused last.
#[derive(Debug)]
pub(crate) struct AddressPool {
    subnet: Ipv4Net,
    gateway: Ipv4Addr,
    /// The part of the subnet from which addresses are allocated.
    range: Ipv4Net,
    reserved: Vec<Ipv4Addr>,
    used: BTreeSet<Ipv4Addr>,
    last: u32,
}

impl AddressPool {
    /// Creates a pool whose gateway is the first address.
    #[cfg(test)]
    pub(crate) fn new(subnet: Ipv4Net) -> AddressPool {
        let first = Ipv4Addr::from(u32::from(subnet.network().address()) + 1);
        AddressPool::with_range(subnet, first, subnet, Vec::new())
    }

    /// Creates a pool that allocates from `range`. The gateway and reserved addresses are never allocated.
    pub(crate) fn with_range(
        subnet: Ipv4Net,
        gateway: Ipv4Addr,
        range: Ipv4Net,
        reserved: Vec<Ipv4Addr>,
    ) -> AddressPool {
        let used = reserved.iter().copied().chain([gateway]).collect();
        let last = bounds(range).0.saturating_sub(1);
        AddressPool { subnet: subnet.network(), gateway, range: range.network(), reserved, used, last }
    }

    pub(crate) fn gateway(&self) -> Ipv4Addr {
        self.gateway
    }

    pub(crate) fn subnet(&self) -> Ipv4Net {
        self.subnet
    }

    /// Marks an address as used by an existing container.
    pub(crate) fn adopt(&mut self, address: Ipv4Addr) {
        self.used.insert(address);
        self.last = self.last.max(u32::from(address));
    }

    /// Allocates the next free address after the last allocated one.
    pub(crate) fn allocate(&mut self) -> Result<Ipv4Addr, Error> {
        let hosts = self.hosts();
        let (first, end) = {
            let (low, high) = bounds(self.range);
            (low.max(hosts.start), high.saturating_add(1).min(hosts.end))
        };
        let after = (self.last.saturating_add(1).clamp(first, end.max(first))..end).chain(first..end);
        let free = after.map(Ipv4Addr::from).find(|address| !self.used.contains(address));
        let address = free.ok_or(Error::NoFreeAddress { subnet: self.range })?;
        self.adopt_at(address);
        Ok(address)
    }

    /// Allocates a requested address; it may be outside of the range.
    pub(crate) fn take_exactly(&mut self, address: Ipv4Addr) -> Result<(), Error> {
        if !self.hosts().contains(&u32::from(address)) {
            return Err(Error::AddressOutOfSubnet {
                address: address.into(),
                subnet: self.subnet.to_string(),
            });
        }
        if self.used.insert(address) { Ok(()) } else { Err(Error::AddressInUse { address: address.into() }) }
    }

    /// Returns the usable host addresses of the subnet.
    fn hosts(&self) -> std::ops::Range<u32> {
        let (low, high) = bounds(self.subnet);
        low + 1..high.max(low + 1)
    }

    /// Releases an address.
    pub(crate) fn release(&mut self, address: Ipv4Addr) {
        if address != self.gateway && !self.reserved.contains(&address) {
            self.used.remove(&address);
        }
    }

    fn adopt_at(&mut self, address: Ipv4Addr) {
        self.used.insert(address);
        self.last = u32::from(address);
    }
}

/// Returns the first and the last address of a prefix.
fn bounds(range: Ipv4Net) -> (u32, u32) {
    let low = u32::from(range.network().address());
    (low, low | !range.mask())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn freed_address_is_reused_last() {
        let mut pool = AddressPool::new("10.1.0.0/29".parse().unwrap());

        let all: Vec<_> = (0..5).map(|_| pool.allocate().unwrap().octets()[3]).collect();
        let full = pool.allocate();
        pool.release(Ipv4Addr::new(10, 1, 0, 3));
        pool.release(Ipv4Addr::new(10, 1, 0, 5));
        pool.release(Ipv4Addr::new(10, 1, 0, 1));

        assert_eq!(all, [2, 3, 4, 5, 6]);
        assert!(matches!(full, Err(Error::NoFreeAddress { .. })));
        assert_eq!(pool.allocate().unwrap().octets()[3], 3);
        assert_eq!(pool.allocate().unwrap().octets()[3], 5);
        assert!(pool.allocate().is_err());
    }

    #[test]
    fn adopted_address_is_not_handed_out() {
        let mut pool = AddressPool::new("10.1.0.0/29".parse().unwrap());

        pool.adopt(Ipv4Addr::new(10, 1, 0, 6));

        assert_eq!(pool.allocate().unwrap().octets()[3], 2);
    }

    #[test]
    fn tiny_ranges_do_not_overflow() {
        assert!(AddressPool::new("10.1.0.0/30".parse().unwrap()).allocate().is_ok());
        assert!(AddressPool::new("10.1.0.0/31".parse().unwrap()).allocate().is_err());
        assert!(AddressPool::new("10.1.0.0/32".parse().unwrap()).allocate().is_err());
    }

    /// Checks operations on `10.1.0.0/24` with `.1` as gateway and `.20` reserved: `+` allocates any address,
    /// a number allocates that one, and `-` with a number releases it.
    fn check(range: &str, steps: &str, expected: &str) {
        let subnet = "10.1.0.0/24".parse().unwrap();
        let address = |last: u8| Ipv4Addr::new(10, 1, 0, last);
        let mut pool = AddressPool::with_range(subnet, address(1), range.parse().unwrap(), vec![address(20)]);

        let output = steps.split(' ').map(|step| match step.strip_prefix('-') {
            Some(last) => {
                pool.release(address(last.parse().unwrap()));
                "ok".to_owned()
            }
            None if step == "+" => pool.allocate().map_or("none".into(), |got| got.octets()[3].to_string()),
            None => match pool.take_exactly(address(step.parse().unwrap())) {
                Ok(()) => "ok".to_owned(),
                Err(Error::AddressInUse { .. }) => "used".to_owned(),
                Err(_) => "foreign".to_owned(),
            },
        });

        assert_eq!(output.collect::<Vec<_>>().join(" "), expected, "{steps} of {range}");
    }

    #[test]
    fn addresses_are_allocated_from_the_range_or_as_requested() {
        check("10.1.0.0/24", "+ + 4 + -2 +", "2 3 ok 5 ok 6");
        check("10.1.0.16/30", "+ + + + +", "16 17 18 19 none");
        check("10.1.0.20/31", "+ + 200", "21 none ok");
        check("10.1.0.0/24", "1 20 0 255 9 9", "used used foreign foreign ok used");
        check("10.1.0.20/30", "-20 -1 + + + +", "ok ok 21 22 23 none");
    }
}
