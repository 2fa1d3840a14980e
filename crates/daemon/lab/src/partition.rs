//! Network partitions: the pairs of hosts between which traffic is dropped.

use std::collections::BTreeSet;

use netlink::Protocol;
use netlink::nft::{Expression, Family, Field, Hook, Register, Transaction, link_name};

use crate::error::Result;
use crate::links::{SWITCH_NAMESPACE, socket_in};
use crate::namespace::PinnedNamespaces;

const TABLE: &str = "lab";
const CHAIN: &str = "forward";
/// `NF_BR_FORWARD`, with the priority of filters.
const FORWARD: Hook = Hook { kind: "filter", number: 2, priority: 0 };
pub(crate) const ETHERTYPE_ARP: [u8; 2] = [0x08, 0x06];

/// The direction in which a partition drops traffic between two groups of hosts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Direction {
    /// Traffic is dropped in both directions.
    Both,
    /// Traffic from the first group to the second is dropped. The opposite direction is not affected.
    FirstToSecond,
}

/// Returns the pairs of sender and receiver whose traffic a partition drops.
pub(crate) fn blocked_pairs(
    first: &[&str],
    second: &[&str],
    direction: Direction,
) -> BTreeSet<(String, String)> {
    let forward = first.iter().flat_map(|from| second.iter().map(move |to| (*from, *to)));
    let backward = forward.clone().map(|(from, to)| (to, from)).filter(|_| match direction {
        Direction::Both => true,
        Direction::FirstToSecond => false,
    });
    let distinct = forward.chain(backward).filter(|(from, to)| from != to);
    distinct.map(|(from, to)| (from.to_owned(), to.to_owned())).collect()
}

/// Makes the switch drop the traffic of exactly these pairs, with one nftables transaction.
///
/// Ports are named after their hosts, so that a partition survives a restart of a host.
pub(crate) fn apply(namespaces: &PinnedNamespaces, blocked: &BTreeSet<(String, String)>) -> Result<()> {
    use Expression::{Accept, Drop, Equal, Load};
    let register = Register::FIRST;
    let mut transaction = Transaction::with_family(Family::Bridge, TABLE);
    // Removing a missing table fails, and adding an existing one does not.
    transaction.add_table();
    transaction.remove_table();
    transaction.add_table();
    transaction.add_chain(CHAIN, Some(FORWARD));
    // Without ARP replies, a partition in one direction would block the other one too.
    transaction.add_rule(CHAIN, &[Load(Field::EtherType, register), Equal(register, &ETHERTYPE_ARP), Accept]);
    for (from, to) in blocked {
        let (from, to) = (link_name(from), link_name(to));
        let comes_from = [Load(Field::InputName, register), Equal(register, &from)];
        let goes_to = [Load(Field::OutputName, register), Equal(register, &to)];
        transaction.add_rule(CHAIN, &[&comes_from[..], &goes_to, &[Drop]].concat());
    }
    let socket = socket_in(namespaces, SWITCH_NAMESPACE, Protocol::Netfilter)?;
    Ok(transaction.commit(&socket, "drop the traffic between hosts")?)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(first: &[&str], second: &[&str], direction: Direction, expected: &str) {
        let blocked = blocked_pairs(first, second, direction);
        let text: Vec<String> = blocked.iter().map(|(from, to)| format!("{from}→{to}")).collect();
        assert_eq!(text.join(" "), expected);
    }

    #[test]
    fn partition_blocks_only_pairs_from_different_groups() {
        check(&["a"], &["b"], Direction::Both, "a→b b→a");
        check(&["a"], &["b"], Direction::FirstToSecond, "a→b");
        check(&["a", "b"], &["c"], Direction::Both, "a→c b→c c→a c→b");
        check(&["a", "b"], &["b"], Direction::FirstToSecond, "a→b");
        check(&["a"], &["a"], Direction::Both, "");
    }
}
