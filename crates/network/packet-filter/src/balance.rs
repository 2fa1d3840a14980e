//! The nftables table `drover_balance` of a container: load balancing of new connections from virtual IPs
//! (VIPs) to backends, by destination NAT.
//!
//! A VIP jumps to the chain for its number of backends. The chain picks a random index, and VIP and index
//! together give a backend. So adding or removing one backend changes only a few elements, however many there
//! are.
//!
//! The NAT hook runs only for the first packet of a connection; established connections cost nothing here.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use netlink::nft::Expression::{
    Dnat, DnatAddress, Equal, Immediate, InSet, Load, Lookup, Random, Reject, VerdictMap,
};
use netlink::nft::{
    self, Field, Map, MapKind, OUTPUT, Register, TYPE_ADDRESS, TYPE_MARK, Transaction, VerifiedGeneration,
};
use netlink::{Difference, Error, Socket};

use crate::Protocol;
use crate::element_format::ELEMENT_FORMATTER;
use crate::virtual_ip::{AppliedBackends, BackendTable, Change, diff_backends};

const TABLE: &str = "drover_balance";
const BALANCE: &str = "balance";
const LOOPBACK: [u8; 4] = [127, 0, 0, 1];

/// All VIPs.
const VIRTUAL: Map = Map { name: "virtual", id: 1, key_type: TYPE_ADDRESS, key_bytes: 4, kind: MapKind::Set };
/// For each VIP with backends, a jump to the chain for their number. The kernel validates all jumps when one is added. A
/// second lookup, from the number to its chain, would avoid that, but `nft list` aborts on such a rule.
const COUNTS: Map =
    Map { name: "counts", id: 2, key_type: TYPE_ADDRESS, key_bytes: 4, kind: MapKind::VerdictMap };
/// The backend at each index of a VIP.
const BACKENDS: Map = Map {
    name: "backends",
    id: 3,
    key_type: TYPE_ADDRESS << 6 | TYPE_MARK,
    key_bytes: 8,
    kind: MapKind::Map { kind: TYPE_ADDRESS, bytes: 4 },
};

/// Creates the table, replacing an existing one atomically.
pub fn replace(socket: &Socket, desired: &BackendTable) -> Result<(), Error> {
    build_table(desired).commit(socket, "set up a container's load balancing")
}

/// Returns the differences between the table and its desired contents.
pub fn diff(
    socket: &Socket,
    desired: &BackendTable,
    verified: &mut VerifiedGeneration,
) -> Result<Vec<Difference>, Error> {
    nft::diff(socket, || build_table(desired), ELEMENT_FORMATTER, verified)
}

fn build_table(desired: &BackendTable) -> Transaction {
    let register = Register::FIRST;
    let mut transaction = Transaction::new(TABLE);
    transaction.add_table();
    transaction.remove_table();
    transaction.add_table();
    for map in [&VIRTUAL, &COUNTS, &BACKENDS] {
        transaction.add_map(map);
    }
    transaction.add_chain(BALANCE, Some(OUTPUT));
    transaction.add_rule(BALANCE, &[Load(Field::Destination, register), VerdictMap(COUNTS.name, register)]);
    // Reached by connections that are not for a VIP, or for one without backends. A datagram rejected at this
    // hook would fail with "permission denied" for its sender. Redirected to port 0, it is refused like one
    // to any closed port.
    //
    // The kernel tracks connections only while a rule needs it. This rule keeps tracking on when the last
    // backend is gone, so that established connections to former backends go on.
    let nowhere = [
        Load(Field::Protocol, register),
        Equal(register, &[Protocol::Udp.number()]),
        Load(Field::Destination, register),
        InSet(VIRTUAL.name, register),
        Immediate(&LOOPBACK, register),
        Immediate(&[0; 2], register.next(1)),
        Dnat(register),
    ];
    transaction.add_rule(BALANCE, &nowhere);
    let refuse = [Load(Field::Destination, register), InSet(VIRTUAL.name, register), Reject];
    transaction.add_rule(BALANCE, &refuse);
    add_change(&mut transaction, &diff_backends(&BackendTable::new(), desired));
    transaction
}

/// Changes a part of the table from its present to its desired contents, atomically. After an error, `applied` is invalid.
pub fn update(
    socket: &Socket,
    applied: &mut AppliedBackends,
    present: &BackendTable,
    desired: &BackendTable,
) -> Result<(), Error> {
    let change = applied.replace(present, desired);
    if change.is_empty() {
        return Ok(());
    }
    let mut transaction = Transaction::new(TABLE);
    add_change(&mut transaction, &change);
    transaction.commit(socket, "change a container's load balancing")
}

fn add_change(transaction: &mut Transaction, change: &Change) {
    let Change {
        add_chains,
        remove_chains,
        remove_virtual,
        add_virtual,
        remove_jumps,
        add_jumps,
        remove_backends,
        add_backends,
    } = change;
    for count in add_chains {
        add_count(transaction, *count);
    }
    let keys = |addresses: &BTreeSet<Ipv4Addr>| {
        addresses.iter().map(|address| address.octets().to_vec()).collect::<Vec<_>>()
    };
    transaction.remove_elements(&COUNTS, &keys(remove_jumps));
    let jumps: Vec<_> = add_jumps
        .iter()
        .map(|(virtual_ip, count)| (virtual_ip.octets().to_vec(), chain_for(*count)))
        .collect();
    transaction.add_verdicts(&COUNTS, &jumps);
    let slots: Vec<_> =
        remove_backends.iter().map(|(virtual_ip, slot)| slot_key(*virtual_ip, *slot)).collect();
    transaction.remove_elements(&BACKENDS, &slots);
    let backends: Vec<_> = add_backends
        .iter()
        .map(|(virtual_ip, slot, to)| (slot_key(*virtual_ip, *slot), to.octets().to_vec()))
        .collect();
    transaction.add_elements(&BACKENDS, &backends);
    transaction.remove_elements(&VIRTUAL, &keys(remove_virtual));
    transaction.add_keys(&VIRTUAL, &keys(add_virtual));
    for count in remove_chains {
        transaction.remove_chain(&chain_for(*count));
    }
}

fn chain_for(count: u32) -> String {
    format!("of_{count}")
}

fn add_count(transaction: &mut Transaction, count: u32) {
    let [first, second] = [Register::FIRST, Register::FIRST.next(1)];
    let chain = chain_for(count);
    transaction.add_chain(&chain, None);
    let rule = [
        Load(Field::Destination, first),
        Random(count, second),
        Lookup(BACKENDS.name, first),
        DnatAddress(first),
    ];
    transaction.add_rule(&chain, &rule);
}

/// The random index is in host byte order.
fn slot_key(address: Ipv4Addr, slot: u32) -> Vec<u8> {
    [address.octets(), slot.to_ne_bytes()].concat()
}
