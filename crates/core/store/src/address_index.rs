//! The index of the addresses that services and tasks hold.

use std::net::Ipv4Addr;
use std::sync::Arc;

use model::{NetworkId, Service, Task, TaskAddress};

use crate::View;
use crate::table::Table;

const BLOCK_SIZE: u32 = u64::BITS;

/// The addresses in blocks, since an entry for each would cost about as much as its task.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct AddressIndex(Table<(NetworkId, u32), Block>);

#[derive(Debug, Clone, PartialEq)]
struct Block {
    first: u32,
    /// A bit for each address with a holder.
    bitmap: u64,
    /// Bits do not suffice: a log entry may write the next holder of an address before the previous one.
    holders: [u8; BLOCK_SIZE as usize],
}

impl Default for Block {
    fn default() -> Self {
        Self { first: 0, bitmap: 0, holders: [0; BLOCK_SIZE as usize] }
    }
}

/// Returns the addresses of a task that runs or may still run, or keeps them for its replacement.
pub(crate) fn held_by(task: &Task) -> &[TaskAddress] {
    let never_runs = task.node.is_none() && task.desired_state.is_stop();
    if task.has_released_place() || never_runs { &[] } else { &task.addresses }
}

impl AddressIndex {
    pub(crate) fn update_task(&mut self, before: &[TaskAddress], after: &[TaskAddress]) {
        if before != after {
            after.iter().for_each(|held| self.add(held.network, held.address, 1));
            before.iter().for_each(|held| self.add(held.network, held.address, -1));
        }
    }

    pub(crate) fn update_service(&mut self, before: Option<&Service>, after: Option<&Service>) {
        for (service, delta) in [(after, 1), (before, -1)] {
            for held in service.into_iter().flat_map(|service| &service.endpoint.virtual_ips) {
                self.add(held.network, held.address, delta);
            }
        }
    }

    fn add(&mut self, network: NetworkId, address: Ipv4Addr, delta: i8) {
        let offset = address.to_bits() % BLOCK_SIZE;
        let first = address.to_bits() - offset;
        let block = Arc::make_mut(self.0.get_or_default((network, first)));
        block.first = first;
        let holders = &mut block.holders[offset as usize];
        *holders = holders.wrapping_add_signed(delta);
        block.bitmap = (block.bitmap & !(1 << offset)) | (u64::from(*holders > 0) << offset);
        if block.bitmap == 0 {
            self.0.remove(&(network, first));
        }
    }
}

impl View {
    /// Returns the virtual IPs on a network, and the addresses of the tasks that run or may still run.
    ///
    /// Each item is an aligned block of 64 addresses: the first address, and a bitmap that starts with its lowest bit.
    pub fn held_addresses(&self, network: NetworkId) -> impl Iterator<Item = (Ipv4Addr, u64)> {
        let blocks = self.indexes.addresses.0.range((network, 0)..=(network, u32::MAX));
        blocks.map(|block| (Ipv4Addr::from_bits(block.first), block.bitmap))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Draft, samples};

    #[test]
    fn address_is_held_until_its_last_holder_has_ended() {
        let (network, address) = (NetworkId::from_bits(1), Ipv4Addr::new(10, 0, 3, 255));
        let block = (Ipv4Addr::new(10, 0, 3, 192), 1 << 63);
        let mut draft = Draft::new(View::default());
        let mut put = |id, state| {
            let mut task =
                Task { addresses: [TaskAddress { network, address }].into(), ..samples::task(id, 1) };
            task.status.state = state;
            draft.put(task);
            draft.view().held_addresses(network).collect::<Vec<_>>()
        };

        assert_eq!(put(1, model::TaskState::Running), [block]);
        assert_eq!(put(2, model::TaskState::Pending), [block]);
        assert_eq!(put(1, model::TaskState::Failed), [block]);
        assert!(put(2, model::TaskState::Failed).is_empty());
        assert_eq!(draft.view().indexes.addresses, AddressIndex::default());
    }
}
