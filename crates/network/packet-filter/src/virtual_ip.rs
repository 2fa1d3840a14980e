//! Virtual IPs and their backends, and the element changes between two states. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::sync::Arc;

/// A virtual IP of an overlay: connections to it are balanced over its backends.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VirtualIp {
    pub address: Ipv4Addr,
    /// The addresses of the backends; without any, connections are refused.
    pub backends: Vec<Ipv4Addr>,
}

/// The backends of each virtual IP by index. A backend keeps its index as long as possible.
pub type BackendTable = BTreeMap<Ipv4Addr, Arc<[Ipv4Addr]>>;

/// Assigns an index to every backend. Lists that did not change are shared with the former table.
pub fn assign_backends(previous: &BackendTable, desired: &[VirtualIp]) -> BackendTable {
    let none = Arc::from([]);
    let assign = |virtual_ip: &VirtualIp| {
        let previous = previous.get(&virtual_ip.address).unwrap_or(&none);
        (virtual_ip.address, assign_slots(previous, virtual_ip.backends.iter().copied().collect()))
    };
    desired.iter().map(assign).collect()
}

fn assign_slots(previous: &Arc<[Ipv4Addr]>, mut new_backends: BTreeSet<Ipv4Addr>) -> Arc<[Ipv4Addr]> {
    let count = new_backends.len();
    let mut slots: Vec<Option<Ipv4Addr>> =
        previous.iter().take(count).map(|backend| new_backends.take(backend)).collect();
    if new_backends.is_empty() && previous.len() == count {
        return previous.clone();
    }
    slots.resize(count, None);
    let mut new_backends = new_backends.into_iter();
    slots.into_iter().filter_map(|slot| slot.or_else(|| new_backends.next())).collect()
}

/// Gives the indices of removed backends to added ones. Further backends are appended; an index that stays
/// free is filled with the last backend.
pub fn replace_backends(previous: &[Ipv4Addr], removed: &[Ipv4Addr], added: &[Ipv4Addr]) -> Arc<[Ipv4Addr]> {
    let mut backends = previous.to_vec();
    let mut added = added.iter().copied();
    for removed in removed {
        let Some(index) = backends.iter().position(|backend| backend == removed) else { continue };
        match added.next() {
            Some(new_backend) => backends[index] = new_backend,
            None => drop(backends.swap_remove(index)),
        }
    }
    backends.extend(added);
    backends.into()
}

/// The contents of a container's table.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct AppliedBackends {
    table: BackendTable,
    /// The number of virtual IPs for each number of backends, which share a chain.
    chain_users: BTreeMap<u32, usize>,
}

impl AppliedBackends {
    pub fn new(table: BackendTable) -> Self {
        let mut chain_users = BTreeMap::<u32, usize>::new();
        for backends in table.values() {
            *chain_users.entry(backends.len() as u32).or_default() += 1;
        }
        Self { table, chain_users }
    }

    pub fn table(&self) -> &BackendTable {
        &self.table
    }

    /// Replaces a part of the table without visiting the rest, and returns the changes.
    pub(crate) fn replace(&mut self, present: &BackendTable, desired: &BackendTable) -> Change {
        let mut change = diff_backends(present, desired);
        change.add_chains.retain(|count| !self.chain_users.contains_key(count));
        for (address, backends) in present {
            self.table.remove(address);
            self.chain_users.entry(backends.len() as u32).and_modify(|users| *users -= 1);
        }
        for (address, backends) in desired {
            self.table.insert(*address, backends.clone());
            *self.chain_users.entry(backends.len() as u32).or_default() += 1;
        }
        self.chain_users.retain(|_, users| *users > 0);
        change.remove_chains.retain(|count| !self.chain_users.contains_key(count));
        change
    }
}

/// The element changes of a container's table.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(crate) struct Change {
    /// Numbers of backends that a virtual IP has now and none had before.
    pub(crate) add_chains: BTreeSet<u32>,
    /// Numbers of backends that no virtual IP has any more.
    pub(crate) remove_chains: BTreeSet<u32>,
    pub(crate) add_virtual: BTreeSet<Ipv4Addr>,
    pub(crate) remove_virtual: BTreeSet<Ipv4Addr>,
    /// Virtual IPs whose number of backends changed.
    pub(crate) remove_jumps: BTreeSet<Ipv4Addr>,
    pub(crate) add_jumps: Vec<(Ipv4Addr, u32)>,
    pub(crate) remove_backends: Vec<(Ipv4Addr, u32)>,
    pub(crate) add_backends: Vec<(Ipv4Addr, u32, Ipv4Addr)>,
}

impl Change {
    pub(crate) fn is_empty(&self) -> bool {
        *self == Change::default()
    }
}

/// Returns the changes between two states.
pub(crate) fn diff_backends(present: &BackendTable, desired: &BackendTable) -> Change {
    let mut change = Change::default();
    for (address, previous) in present.iter().filter(|(address, _)| !desired.contains_key(address)) {
        change.remove_virtual.insert(*address);
        change.replace(*address, previous, &[]);
    }
    for (address, backends) in desired {
        match present.get(address) {
            Some(previous) if Arc::ptr_eq(previous, backends) => {}
            Some(previous) => change.replace(*address, previous, backends),
            None => {
                change.add_virtual.insert(*address);
                change.replace(*address, &[], backends);
            }
        }
    }
    if !change.remove_jumps.is_empty() || !change.add_jumps.is_empty() {
        let (before, after) = (counts(present), counts(desired));
        change.add_chains = after.difference(&before).copied().collect();
        change.remove_chains = before.difference(&after).copied().collect();
    }
    change
}

impl Change {
    fn replace(&mut self, address: Ipv4Addr, previous: &[Ipv4Addr], backends: &[Ipv4Addr]) {
        if previous.len() != backends.len() {
            if !previous.is_empty() {
                self.remove_jumps.insert(address);
            }
            if !backends.is_empty() {
                self.add_jumps.push((address, backends.len() as u32));
            }
        }
        for slot in 0..previous.len().max(backends.len()) {
            let (old, new) = (previous.get(slot), backends.get(slot));
            if old == new {
                continue;
            }
            if old.is_some() {
                self.remove_backends.push((address, slot as u32));
            }
            self.add_backends.extend(new.map(|backend| (address, slot as u32, *backend)));
        }
    }
}

fn counts(slots: &BackendTable) -> BTreeSet<u32> {
    slots.values().map(|backends| backends.len() as u32).filter(|count| *count > 0).collect()
}

#[cfg(test)]
mod tests {
    use proptest::collection::{btree_map, vec};
    use proptest::prelude::*;

    use super::*;

    fn address(last: u8) -> Ipv4Addr {
        Ipv4Addr::new(10, 0, 1, last)
    }

    /// Parses `2: 5 6 7 | 3:`.
    fn virtual_ips(text: &str) -> Vec<VirtualIp> {
        let parts = text.split('|').map(str::trim).filter(|part| !part.is_empty());
        parts
            .map(|part| {
                let (virtual_ip, backends) = part.split_once(':').unwrap();
                let backends =
                    backends.split_whitespace().map(|last| address(last.parse().unwrap())).collect();
                VirtualIp { address: address(virtual_ip.parse().unwrap()), backends }
            })
            .collect()
    }

    fn check(previous: &str, desired: &str, expected: &str) {
        let previous = assign_backends(&BackendTable::new(), &virtual_ips(previous));
        let desired = assign_backends(&previous, &virtual_ips(desired));

        let change = diff_backends(&previous, &desired);

        let last = |address: &Ipv4Addr| address.octets()[3].to_string();
        let mut output: Vec<String> = change.add_chains.iter().map(|count| format!("+of{count}")).collect();
        output.extend(change.remove_chains.iter().map(|count| format!("-of{count}")));
        output.extend(change.add_virtual.iter().map(|virtual_ip| format!("+{}", last(virtual_ip))));
        output.extend(change.remove_virtual.iter().map(|virtual_ip| format!("-{}", last(virtual_ip))));
        output.extend(change.remove_jumps.iter().map(|virtual_ip| format!("-{}→", last(virtual_ip))));
        output.extend(
            change.add_jumps.iter().map(|(virtual_ip, count)| format!("{}→of{count}", last(virtual_ip))),
        );
        output.extend(
            change.remove_backends.iter().map(|(virtual_ip, slot)| format!("-{}.{slot}", last(virtual_ip))),
        );
        output.extend(
            change
                .add_backends
                .iter()
                .map(|(virtual_ip, slot, to)| format!("{}.{slot}→{}", last(virtual_ip), last(to))),
        );
        assert_eq!(output.join(" "), expected);
    }

    #[test]
    fn change_of_one_backend_changes_few_elements() {
        check("", "2: 5 6", "+of2 +2 2→of2 2.0→5 2.1→6");
        check("2: 5 6", "2: 6 5", "");
        check("2: 5 6", "2: 5 6 7", "+of3 -of2 -2→ 2→of3 2.2→7");
        check("2: 5 6 7", "2: 6 7", "+of2 -of3 -2→ 2→of2 -2.0 -2.2 2.0→7");
        check("2: 5 6 7", "2: 5 6 8", "-2.2 2.2→8");
        check("2: 5 | 3: 6", "2: 5 | 3: 6 7", "+of2 -3→ 3→of2 3.1→7");
        check("2: 5", "2:", "-of1 -2→ -2.0");
        check("2:", "2: 5", "+of1 2→of1 2.0→5");
        check("2: 5 | 3: 6", "3: 6", "-2 -2→ -2.0");
    }

    #[test]
    fn added_backends_take_indices_of_removed_ones() {
        for (removed, added, expected) in [
            (&[][..], &[9][..], &[5, 6, 7, 9][..]),
            (&[5], &[], &[7, 6]),
            (&[6], &[9], &[5, 9, 7]),
            (&[5, 7], &[9], &[9, 6]),
            (&[8], &[9], &[5, 6, 7, 9]),
            (&[6], &[6], &[5, 6, 7]),
            (&[5, 6, 7], &[], &[]),
        ] {
            let [previous, removed, added, expected] = [&[5, 6, 7][..], removed, added, expected]
                .map(|all| all.iter().copied().map(address).collect::<Vec<_>>());

            assert_eq!(
                replace_backends(&previous, &removed, &added)[..],
                expected[..],
                "-{removed:?} +{added:?}"
            );
        }
    }

    /// The contents of the kernel's table.
    #[derive(Debug, Default, PartialEq)]
    struct Kernel {
        counts: BTreeMap<Ipv4Addr, u32>,
        backends: BTreeMap<(Ipv4Addr, u32), Ipv4Addr>,
        of: BTreeSet<u32>,
        virtual_ips: BTreeSet<Ipv4Addr>,
    }

    impl Kernel {
        fn take(&mut self, change: &Change) {
            change.add_chains.iter().for_each(|count| assert!(self.of.insert(*count)));
            change
                .remove_jumps
                .iter()
                .for_each(|virtual_ip| assert!(self.counts.remove(virtual_ip).is_some()));
            for (virtual_ip, count) in &change.add_jumps {
                assert!(self.of.contains(count) && self.counts.insert(*virtual_ip, *count).is_none());
            }
            change.remove_backends.iter().for_each(|key| assert!(self.backends.remove(key).is_some()));
            for (virtual_ip, slot, to) in &change.add_backends {
                assert!(self.backends.insert((*virtual_ip, *slot), *to).is_none());
            }
            change.remove_virtual.iter().for_each(|virtual_ip| assert!(self.virtual_ips.remove(virtual_ip)));
            change.add_virtual.iter().for_each(|virtual_ip| assert!(self.virtual_ips.insert(*virtual_ip)));
            for count in &change.remove_chains {
                assert!(self.of.remove(count) && !self.counts.values().any(|used| used == count));
            }
        }
    }

    proptest! {
        #[test]
        fn every_backend_diff_yields_the_desired_state(
            steps in vec(btree_map(0..4u8, vec(10..30u8, 0..8), 0..4), 1..6),
        ) {
            let (mut kernel, mut present) = (Kernel::default(), BackendTable::new());
            let mut applied = AppliedBackends::default();
            for step in steps {
                let desired: Vec<VirtualIp> = step
                    .into_iter()
                    .map(|(virtual_ip, backends)| VirtualIp {
                        address: address(virtual_ip),
                        backends: backends.into_iter().map(address).collect(),
                    })
                    .collect();
                let target = assign_backends(&present, &desired);

                let [mut old_part, mut new_part] = [present.clone(), target.clone()];
                for part in [&mut old_part, &mut new_part] {
                    part.retain(|address, _| present.get(address) != target.get(address));
                }
                let change = applied.replace(&old_part, &new_part);
                kernel.take(&change);

                prop_assert_eq!(change, diff_backends(&present, &target));
                prop_assert_eq!(&applied, &AppliedBackends::new(target.clone()));
                for VirtualIp { address, backends } in &desired {
                    let backends: BTreeSet<_> = backends.iter().copied().collect();
                    let count = kernel.counts.get(address).copied().unwrap_or(0);
                    let kernel_backends = (0..count).map(|slot| kernel.backends[&(*address, slot)]);
                    prop_assert_eq!(kernel_backends.collect::<BTreeSet<_>>(), backends.clone());
                    prop_assert_eq!(count as usize, backends.len());
                }
                prop_assert_eq!(kernel.virtual_ips.len(), desired.len());
                prop_assert_eq!(&kernel.of, &counts(&target));
                prop_assert_eq!(kernel.backends.len(), target.values().map(|all| all.len()).sum::<usize>());
                prop_assert!(diff_backends(&target, &assign_backends(&target, &desired)).is_empty());
                present = target;
            }
        }
    }
}
