//! Address pools of overlay networks (IPAM).

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;

use model::{Network, NetworkId, ServiceId, Subnet, Task};
use store::{Draft, View};

use crate::attachment;
use crate::error::WaitReason;

/// The maximum number of addresses allocated from one network: more than there will be tasks, and few enough
/// for a small bitmap.
const ADDRESSES_MAX: u64 = 1 << 24;

/// The address pools used in one planning pass, created on first use.
#[derive(Debug, Default)]
pub(crate) struct AddressPools {
    pools: BTreeMap<NetworkId, AddressPool>,
    services: Option<BTreeMap<NetworkId, BTreeSet<ServiceId>>>,
}

/// The addresses of one network, as a bitmap.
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
    /// The last allocated address that is in use; stored in the network object.
    last_confirmed: Option<Ipv4Addr>,
}

impl AddressPools {
    /// Allocates a free address of the network.
    pub(crate) fn allocate(&mut self, view: &View, network: &Network) -> Result<Ipv4Addr, WaitReason> {
        let name = &network.spec.name;
        let pool = self.open(view, network).ok_or_else(|| WaitReason::NoSubnet { network: name.clone() })?;
        pool.allocate().ok_or_else(|| WaitReason::NoFreeAddress {
            network: name.clone(),
            count: pool.capacity(),
            subnet: pool.subnet,
        })
    }

    /// Releases an address. A pool that does not exist yet will read it as free from the view.
    pub(crate) fn release(&mut self, network: NetworkId, address: Ipv4Addr) {
        if let Some(pool) = self.pools.get_mut(&network) {
            pool.release(address);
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

    fn open(&mut self, view: &View, network: &Network) -> Option<&mut AddressPool> {
        if !self.pools.contains_key(&network.id) {
            let mut pool = AddressPool::new(network)?;
            let users = self.services.get_or_insert_with(|| services_by_network(view));
            match mutant::is_active("address-reused") {
                true => pool.last_offset = 0,
                false => pool.read(view, network.id, users.get(&network.id)),
            }
            self.pools.insert(network.id, pool);
        }
        self.pools.get_mut(&network.id)
    }
}

/// Returns the services whose tasks may have addresses on each network. Based on the specs, as tasks of
/// removed services still have one.
fn services_by_network(view: &View) -> BTreeMap<NetworkId, BTreeSet<ServiceId>> {
    let mut users: BTreeMap<NetworkId, BTreeSet<ServiceId>> = BTreeMap::new();
    for spec in view.templates() {
        for network in attachment::possible_networks(view, &spec.task, &spec.endpoint) {
            users.entry(network).or_default().insert(spec.id.service);
        }
    }
    users
}

/// Returns `true` if the task's addresses are in use: it runs or may still run.
fn is_holding_addresses(task: &Task) -> bool {
    let never_runs = task.node.is_none() && task.desired_state.is_stop();
    !task.status.state.is_terminal() && !never_runs
}

/// Returns the status of an address that a user requested.
pub(crate) fn address_status(
    view: &View,
    network: &Network,
    address: Ipv4Addr,
) -> Result<AddressStatus, NotInSubnet> {
    let subnet = network.subnet.ok_or(NotInSubnet)?;
    let mut pool = AddressPool::with_range(network, subnet).ok_or(NotInSubnet)?;
    let offset = pool.offset(address).ok_or(NotInSubnet)?;
    pool.read(view, network.id, services_by_network(view).get(&network.id));
    Ok(if pool.is_taken(offset) { AddressStatus::InUse } else { AddressStatus::Free })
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
    fn new(network: &Network) -> Option<Self> {
        let subnet = network.subnet?;
        let range = network.spec.ipam.pools.first().and_then(|pool| pool.range);
        Self::with_range(network, range.filter(|range| subnet.contains(range.base)).unwrap_or(subnet))
    }

    /// Creates a pool for a part of the network's subnet.
    fn with_range(network: &Network, range: Subnet) -> Option<Self> {
        let subnet = network.subnet?;
        let pool = network.spec.ipam.pools.first();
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
            last_confirmed: None,
        };
        let auxiliary = pool.into_iter().flat_map(|pool| pool.auxiliary.values().copied());
        network.gateway().into_iter().chain(auxiliary).for_each(|address| address_pool.reserve(address));
        address_pool.reserved_count = address_pool.taken_count;
        network.attachments.iter().for_each(|attachment| address_pool.reserve(attachment.address));
        Some(address_pool)
    }

    /// Marks the addresses that services and tasks have.
    fn read(&mut self, view: &View, network: NetworkId, users: Option<&BTreeSet<ServiceId>>) {
        for service in view.services() {
            for vip in service.endpoint.virtual_ips.iter().filter(|vip| vip.network == network) {
                self.reserve(vip.address);
            }
        }
        let tasks = users.into_iter().flatten().flat_map(|service| view.tasks_of_service(*service));
        for task in tasks.filter(|task| is_holding_addresses(task)) {
            for assigned in task.addresses.iter().filter(|assigned| assigned.network == network) {
                self.reserve(assigned.address);
            }
        }
    }

    /// Returns the number of addresses that can be allocated.
    fn capacity(&self) -> u64 {
        (self.last + 1).saturating_sub(self.first) - self.reserved_count
    }

    fn allocate(&mut self) -> Option<Ipv4Addr> {
        if self.taken_count >= (self.last + 1).saturating_sub(self.first) {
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
