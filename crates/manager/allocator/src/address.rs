//! Address pools of overlay networks (IPAM).

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;

use model::{Network, NetworkId, Subnet, TaskAddress};
use store::{Draft, View};

use crate::error::WaitReason;
use crate::fixed_address;

/// The maximum number of addresses allocated from one network: more than there will be tasks, and few enough
/// for a small bitmap.
const ADDRESSES_MAX: u64 = 1 << 24;

/// The address pools used in one planning pass, created on first use.
#[derive(Debug, Default)]
pub(crate) struct AddressPools {
    pools: BTreeMap<NetworkId, NetworkPools>,
}

#[derive(Debug)]
struct NetworkPools {
    /// One for each subnet, starting with that of the last allocated address.
    own: Vec<AddressPool>,
    /// The pool of [`Subnet::INGRESS_OVERFLOW`]. Opened when it is needed.
    overflow: Option<AddressPool>,
    /// The addresses that services ask for. They are never free in a pool.
    fixed: BTreeSet<Ipv4Addr>,
    /// The last allocated address that is in use; stored in the network object.
    last_confirmed: Option<Ipv4Addr>,
}

/// The addresses of one subnet, as a bitmap.
///
/// The search for a free address is next-fit: it starts behind the last allocated address and wraps around,
/// so that released addresses are reused last. The network object stores that position.
#[derive(Debug)]
struct AddressPool {
    subnet: Subnet,
    first: u64,
    last: u64,
    used: Vec<u64>,
    taken_count: u64,
    /// The number of addresses reserved for the gateway and by the user.
    reserved_count: u64,
    /// The offset behind which the next search starts.
    last_offset: u64,
}

impl AddressPools {
    /// Allocates a free address of the network.
    pub(crate) fn allocate(&mut self, view: &View, network: &Network) -> Result<Ipv4Addr, WaitReason> {
        let name = &network.spec.name;
        let pools = self.open(view, network).ok_or_else(|| WaitReason::NoSubnet { network: name.clone() })?;
        pools.allocate(view, network).ok_or_else(|| {
            let count: u64 = pools.own.iter().map(AddressPool::capacity).sum();
            let subnets: Vec<_> = network.subnets().map(|subnet| subnet.to_string()).collect();
            let (network, subnets) = (name.clone(), subnets.join(", "));
            match &pools.overflow {
                None => WaitReason::NoFreeAddress { network, count, subnets },
                Some(pool) => WaitReason::NoOverflowAddress { network, count: count + pool.capacity() },
            }
        })
    }

    /// Returns `true` if at most a quarter of the network's addresses would be free after this number of allocations.
    pub(crate) fn is_scarce(&mut self, view: &View, network: &Network, demand: usize) -> bool {
        let Some(NetworkPools { own, overflow, .. }) = self.open(view, network) else { return false };
        let is_scarce = |pool: &AddressPool| pool.free_count() <= pool.capacity() / 4 + demand as u64;
        own.iter().all(is_scarce)
            && (!network.spec.ingress
                || is_scarce(overflow.get_or_insert_with(|| open_overflow(view, network))))
    }

    /// Marks an address as used. Returns `false` if it was not free.
    pub(crate) fn reserve(&mut self, view: &View, held: &TaskAddress) -> bool {
        let Some(pools) = view.network(held.network).and_then(|network| self.open(view, network)) else {
            return false;
        };
        pools.own.iter_mut().any(|pool| {
            let free_count = pool.free_count();
            pool.reserve(held.address);
            pool.free_count() < free_count
        })
    }

    /// Releases an address. A pool that does not exist yet will read it as free from the view.
    pub(crate) fn release(&mut self, network: NetworkId, address: Ipv4Addr) {
        if let Some(pools) = self.pools.get_mut(&network).filter(|pools| !pools.fixed.contains(&address)) {
            pools.own.iter_mut().chain(&mut pools.overflow).for_each(|pool| pool.release(address));
        }
    }

    /// Records that an allocated address is in use.
    pub(crate) fn confirm(&mut self, network: NetworkId, address: Ipv4Addr) {
        if let Some(pool) = self.pools.get_mut(&network) {
            pool.last_confirmed = Some(address);
        }
    }

    /// Stores the last allocated address in each network object.
    pub(crate) fn store_last_addresses(self, draft: &mut Draft) {
        for (network, pool) in self.pools {
            let (Some(last), Some(network)) = (pool.last_confirmed, draft.view().network(network)) else {
                continue;
            };
            // Never the stored value: the object must change, so that a concurrent allocation from this
            // network conflicts.
            let last_address = Some(last).filter(|last| network.last_address != Some(*last));
            draft.put(Network { last_address, ..(**network).clone() });
        }
    }

    fn open(&mut self, view: &View, network: &Network) -> Option<&mut NetworkPools> {
        if let Entry::Vacant(entry) = self.pools.entry(network.id) {
            let current = network.last_address.map_or(network.subnet, |last| network.subnet_of(last))?;
            let pools = network.subnets().map(|subnet| AddressPool::new(network, subnet));
            let mut own = pools.collect::<Option<Vec<_>>>()?;
            // A full subnet would reuse each released address at once.
            own.sort_by_key(|pool| pool.subnet != current);
            let fixed = fixed_address::requested(view, network);
            for pool in &mut own {
                pool.read(view, network.id);
                fixed.iter().for_each(|address| pool.reserve(*address));
            }
            entry.insert(NetworkPools { own, overflow: None, fixed, last_confirmed: None });
        }
        self.pools.get_mut(&network.id)
    }
}

impl NetworkPools {
    fn allocate(&mut self, view: &View, network: &Network) -> Option<Ipv4Addr> {
        if !network.spec.ingress {
            return self.own.iter_mut().find_map(AddressPool::allocate);
        }
        // A network that has overflowed stays there: a full subnet would reuse each released address at once.
        let has_overflowed = network.last_address.is_some_and(|last| Subnet::INGRESS_OVERFLOW.contains(last));
        if !has_overflowed && let Some(address) = self.own.iter_mut().find_map(AddressPool::allocate) {
            return Some(address);
        }
        let overflow = self.overflow.get_or_insert_with(|| open_overflow(view, network));
        overflow.allocate().or_else(|| self.own.iter_mut().find_map(AddressPool::allocate))
    }
}

fn open_overflow(view: &View, network: &Network) -> AddressPool {
    let subnet = Subnet::INGRESS_OVERFLOW;
    let mut pool = AddressPool::with_range(network, subnet, subnet).expect("the bitmap of a /16 is small");
    pool.read(view, network.id);
    pool
}

/// Returns the status of an address that a user requested.
pub(crate) fn address_status(
    view: &View,
    network: &Network,
    address: Ipv4Addr,
) -> Result<AddressStatus, NotInSubnet> {
    let subnet = network.subnet_of(address).ok_or(NotInSubnet)?;
    let mut pool = AddressPool::with_range(network, subnet, subnet).ok_or(NotInSubnet)?;
    let offset = pool.offset(address).ok_or(NotInSubnet)?;
    pool.read(view, network.id);
    Ok(if pool.is_taken(offset) { AddressStatus::InUse } else { AddressStatus::Free })
}

/// Returns `false` for the first and last address of a subnet, and for those of gateways, containers and `--aux-address`.
pub(crate) fn is_assignable(network: &Network, subnet: Subnet, address: Ipv4Addr) -> bool {
    let Some(pool) = AddressPool::with_range(network, subnet, subnet) else { return false };
    network.gateway_of(subnet) != Some(address) && pool.offset(address).is_some_and(|it| !pool.is_taken(it))
}

/// The status of an address.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum AddressStatus {
    Free,
    InUse,
}

/// The error for an address that containers on the network cannot have.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct NotInSubnet;

impl AddressPool {
    fn new(network: &Network, subnet: Subnet) -> Option<Self> {
        let range = network.pool_of(subnet).and_then(|pool| pool.range);
        Self::with_range(network, subnet, range.filter(|range| subnet.contains(range.base)).unwrap_or(subnet))
    }

    /// Creates a pool for a part of a subnet of the network.
    fn with_range(network: &Network, subnet: Subnet, range: Subnet) -> Option<Self> {
        let pool = network.pool_of(subnet);
        let offset = |address: Ipv4Addr| u64::from(address.to_bits()) - u64::from(subnet.base.to_bits());
        // The first address is the network address, the last the broadcast address.
        let first = offset(range.base).max(1);
        let end = (offset(range.base) + range.size()).min(subnet.size() - 1);
        let last = end.min(first.saturating_add(ADDRESSES_MAX)).saturating_sub(1);
        let word_count = usize::try_from((last + 1).saturating_sub(first / 64 * 64).div_ceil(64)).ok()?;
        let stored_offset = network.last_address.filter(|address| subnet.contains(*address)).map(offset);
        let mut address_pool = Self {
            subnet,
            first,
            last,
            used: vec![0; word_count],
            taken_count: 0,
            reserved_count: 0,
            last_offset: stored_offset.unwrap_or(0),
        };
        let auxiliary = pool.into_iter().flat_map(|pool| pool.auxiliary.values().copied());
        let gateways = network.subnets().filter_map(|subnet| network.gateway_of(subnet));
        gateways.chain(auxiliary).for_each(|address| address_pool.reserve(address));
        address_pool.reserved_count = address_pool.taken_count;
        network.attachments.iter().for_each(|attachment| address_pool.reserve(attachment.address));
        Some(address_pool)
    }

    /// Marks the addresses that services and tasks have.
    fn read(&mut self, view: &View, network: NetworkId) {
        view.held_addresses(network).for_each(|(first, bitmap)| self.reserve_block(first, bitmap));
    }

    /// Reserves those of 64 addresses whose bits are set.
    fn reserve_block(&mut self, first: Ipv4Addr, bitmap: u64) {
        let start = i64::from(first.to_bits()) - i64::from(self.subnet.base.to_bits());
        let is_word = |offset: &u64| offset.is_multiple_of(64) && offset + 63 <= self.last;
        if let Some(offset) = self.offset(first).filter(is_word) {
            let word_index = self.word(offset);
            self.taken_count += u64::from((bitmap & !self.used[word_index]).count_ones());
            self.used[word_index] |= bitmap;
        } else if (-63..=self.last as i64).contains(&start) {
            let held = (0..64).filter(|bit| bitmap & (1 << bit) != 0);
            held.for_each(|bit: u32| self.reserve(Ipv4Addr::from_bits(first.to_bits() + bit)));
        }
    }

    /// Returns the number of addresses that can be allocated.
    fn capacity(&self) -> u64 {
        (self.last + 1).saturating_sub(self.first) - self.reserved_count
    }

    fn free_count(&self) -> u64 {
        (self.last + 1).saturating_sub(self.first).saturating_sub(self.taken_count)
    }

    fn allocate(&mut self) -> Option<Ipv4Addr> {
        if self.free_count() == 0 {
            return None;
        }
        let after = (self.last_offset + 1).clamp(self.first, self.last + 1);
        let offset = self.next_free(after, self.last).or_else(|| self.next_free(self.first, after - 1))?;
        self.set(offset);
        self.last_offset = offset;
        self.subnet.nth(offset)
    }

    /// Returns the first free offset from `from` to `to`, skipping full words of 64 bits.
    fn next_free(&self, from: u64, to: u64) -> Option<u64> {
        let mut offset = from;
        while offset <= to {
            if offset.is_multiple_of(64) && self.used[self.word(offset)] == u64::MAX {
                offset += 64;
            } else if self.is_taken(offset) {
                offset += 1;
            } else {
                return Some(offset);
            }
        }
        None
    }

    fn reserve(&mut self, address: Ipv4Addr) {
        if let Some(offset) = self.offset(address) {
            self.set(offset);
        }
    }

    fn release(&mut self, address: Ipv4Addr) {
        let Some(offset) = self.offset(address).filter(|offset| self.is_taken(*offset)) else { return };
        let word_index = self.word(offset);
        self.used[word_index] &= !(1 << (offset % 64));
        self.taken_count -= 1;
    }

    fn set(&mut self, offset: u64) {
        if !self.is_taken(offset) {
            let word_index = self.word(offset);
            self.used[word_index] |= 1 << (offset % 64);
            self.taken_count += 1;
        }
    }

    /// Returns the index of the word with the bit of an offset. The bitmap starts with the word of the first
    /// offset.
    fn word(&self, offset: u64) -> usize {
        (offset / 64 - self.first / 64) as usize
    }

    fn is_taken(&self, offset: u64) -> bool {
        self.used[self.word(offset)] & (1 << (offset % 64)) != 0
    }

    /// Returns the offset of an address in the subnet; `None` if it is outside the pool's range.
    fn offset(&self, address: Ipv4Addr) -> Option<u64> {
        let offset = u64::from(address.to_bits()).checked_sub(self.subnet.base.to_bits().into())?;
        (self.first..=self.last).contains(&offset).then_some(offset)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_subnet_gives_addresses_and_is_taken_for_other_networks() {
        let pool = |text: &str| model::IpamPool { subnet: text.parse().ok(), ..Default::default() };
        let mut cluster = testkit::TestCluster::parse("net back subnet=10.9.0.0/30 vni=4097");
        let mut network = Network::clone(cluster.view.network_by_name("back").unwrap());
        network.spec.ipam.pools = vec![pool("10.9.0.0/30"), pool("10.8.0.0/30")];
        cluster.edit(|draft| {
            draft.put(network.clone());
        });
        let mut pools = AddressPools::default();

        let all: Vec<_> = std::iter::from_fn(|| pools.allocate(&cluster.view, &network).ok()).collect();

        assert_eq!(all, [Ipv4Addr::new(10, 9, 0, 2), Ipv4Addr::new(10, 8, 0, 2)]);
        for (second, is_free) in [("10.8.0.0/24", false), ("10.6.0.0/24", true)] {
            network.spec.ipam.pools = vec![pool("10.7.0.0/24"), pool(second)];
            assert_eq!(crate::check_network(&cluster.view, &network.spec).is_ok(), is_free, "{second}");
        }
    }

    #[test]
    fn blocks_reserve_the_same_as_their_single_addresses() {
        let view = testkit::notation::parse("ingress");
        let network = view.ingress_network().unwrap();
        let cases = [
            ["10.0.1.0/24", "10.0.1.0/24"],
            ["10.0.1.16/28", "10.0.1.16/28"],
            ["10.0.1.0/24", "10.0.1.80/28"],
            ["10.0.0.0/22", "10.0.1.64/26"],
        ];
        for [subnet, range] in cases {
            let pool = || AddressPool::with_range(network, subnet.parse().unwrap(), range.parse().unwrap());
            let (mut by_block, mut by_address) = (pool().unwrap(), pool().unwrap());
            let address = |offset: u32| Ipv4Addr::from_bits(Ipv4Addr::new(10, 0, 0, 0).to_bits() + offset);

            for bitmap in [0x8123_4567_89ab_cdef, u64::MAX] {
                (0..1024).step_by(64).for_each(|offset| by_block.reserve_block(address(offset), bitmap));
                let held = (0..1024).filter(|offset| bitmap & (1 << (offset % 64)) != 0);
                held.for_each(|offset| by_address.reserve(address(offset)));

                assert_eq!(by_block.used, by_address.used, "{range}");
                assert_eq!(by_block.taken_count, by_address.taken_count, "{range}");
            }
        }
    }
}
