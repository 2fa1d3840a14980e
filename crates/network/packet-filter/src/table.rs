//! The host's nftables tables `drover` and `drover_local`: published ports, and the rules for bridges.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddrV4};
use std::sync::{Mutex, MutexGuard, PoisonError};

use netlink::nft::Expression::{Dnat, Equal, Jump, Load, Lookup, Mask, NotEqual};
use netlink::nft::{
    self, Expression, Field, Hook, Map, MapKind, OUTPUT, Register, TYPE_ADDRESS, TYPE_PORT, TYPE_PROTOCOL,
    Transaction, VerifiedGeneration,
};
use netlink::{Difference, Error, Socket};

use crate::element_format::{ELEMENT_FORMATTER, address_at};
use crate::{DataPath, HostRules, LocalBridge, Protocol, confinement, data_path, host_bridges, local};

/// The tables for the host's own bridges and for those of users' networks, and the one for IPv6.
pub(crate) const TABLES: [&str; 3] = ["drover", "drover_local", "drover_ipv6"];
pub(crate) const PUBLISHED: &str = "published";
/// The routing type of the host's own addresses.
pub(crate) const RTN_LOCAL: u32 = 2;
/// The conntrack status bit of connections with a translated destination.
const IPS_DST_NAT: [u8; 4] = (1_u32 << 5).to_ne_bytes();
/// The conntrack state bit of packets that open a connection.
pub(crate) const CT_STATE_NEW: [u8; 4] = (1_u32 << 3).to_ne_bytes();

/// A concatenated data type has six bits for each of its parts.
const ENDPOINT_TYPE: u32 = TYPE_ADDRESS << 6 | TYPE_PORT;

/// Ports published on all addresses: protocol and port give the container's address and port.
const PORTS: Map = Map {
    name: "ports",
    id: 1,
    key_type: TYPE_PROTOCOL << 6 | TYPE_PORT,
    key_bytes: 8,
    kind: MapKind::Map { kind: ENDPOINT_TYPE, bytes: 8 },
};
/// Ports published on one address: address, protocol and port give the container's address and port.
const PORTS_AT: Map = Map {
    name: "ports_at",
    id: 2,
    key_type: TYPE_ADDRESS << 12 | TYPE_PROTOCOL << 6 | TYPE_PORT,
    key_bytes: 12,
    kind: MapKind::Map { kind: ENDPOINT_TYPE, bytes: 8 },
};

const GUARD: Hook = Hook { kind: "filter", number: 0, priority: -300 };
pub(crate) const PREROUTING: Hook = Hook { kind: "nat", number: 0, priority: -100 };
pub(crate) const FORWARD: Hook = Hook { kind: "filter", number: 2, priority: 0 };
pub(crate) const POSTROUTING: Hook = Hook { kind: "nat", number: 4, priority: 100 };

/// A published port of this host.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct PublishedPort {
    /// The host address; `None` means all addresses.
    pub address: Option<Ipv4Addr>,
    pub protocol: Protocol,
    pub port: u16,
}

/// The address and port of a container that a published port leads to.
pub type Endpoint = SocketAddrV4;

/// A table of the host: the rules for bridges, and the ports published on them.
#[derive(Debug)]
pub struct Table {
    socket: Socket,
    state: Mutex<TableState>,
}

/// The rules of a table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TableRules {
    /// The table `drover`, for the host's own bridges.
    Host(HostRules),
    /// The table `drover_local`, for the bridges of users' networks.
    Local(Vec<LocalBridge>),
}

/// The policy for packets that the host would forward neither from nor to a container.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ForwardPolicy {
    /// The host was a router before containers needed forwarding.
    Accept,
    /// Forwarding was off before; it is on for containers only.
    Drop,
}

/// The desired contents of the table, updated with each change.
#[derive(Debug)]
struct TableState {
    rules: TableRules,
    ports: BTreeMap<PublishedPort, Endpoint>,
    data_path: Option<DataPath>,
    is_confined: bool,
    /// `false` before the table is created and after it is removed.
    is_enabled: bool,
    verified: VerifiedGeneration,
}

impl Table {
    /// Creates a handle; the socket must be in the host's namespace. [`Table::replace`] creates the table.
    pub fn new(socket: Socket, rules: TableRules) -> Table {
        let state = TableState {
            rules,
            ports: BTreeMap::new(),
            data_path: None,
            is_confined: false,
            is_enabled: false,
            verified: None,
        };
        Table { socket, state: Mutex::new(state) }
    }

    /// Creates the table, replacing an existing one atomically.
    pub fn replace(&self, rules: TableRules, ports: &[(PublishedPort, Endpoint)]) -> Result<(), Error> {
        let mut state = self.lock_state();
        let (ports, data_path) = (ports.iter().copied().collect(), state.data_path.take());
        let is_confined = state.is_confined;
        *state = TableState { rules, ports, data_path, is_confined, is_enabled: true, verified: None };
        self.commit_table(&state)
    }

    /// Sets or removes the filter of an IPv4 data path, atomically. A table that is not created yet will have it.
    pub fn set_data_path(&self, data_path: Option<DataPath>) -> Result<(), Error> {
        let mut state = self.lock_state();
        let previous = std::mem::replace(&mut state.data_path, data_path);
        if !state.is_enabled || state.data_path == previous {
            return Ok(());
        }
        self.commit_table(&state).inspect_err(|_| state.data_path = previous)
    }

    /// Sets whether the containers on [`Bridge::Isolated`](crate::Bridge::Isolated) are kept from opening connections.
    /// After an error, the setting stays among the desired contents. A table that is not created yet will have it.
    pub fn set_confined(&self, is_confined: bool) -> Result<(), Error> {
        let mut state = self.lock_state();
        (state.is_confined, state.verified) = (is_confined, None);
        if state.is_enabled { self.commit_table(&state) } else { Ok(()) }
    }

    pub fn is_confined(&self) -> bool {
        self.lock_state().is_confined
    }

    /// Creates the table again with its desired contents.
    pub fn recreate(&self) -> Result<(), Error> {
        self.commit_table(&self.lock_state())
    }

    /// Returns the published ports.
    pub fn published(&self) -> Vec<(PublishedPort, Endpoint)> {
        self.lock_state().ports.iter().map(|(port, to)| (*port, *to)).collect()
    }

    /// Lists the ports that the kernel's table publishes, which an earlier process may have put there.
    pub fn present(&self) -> Result<Vec<(PublishedPort, Endpoint)>, Error> {
        let table = self.lock_state().rules.table();
        let mut ports = Vec::new();
        for map in [&PORTS, &PORTS_AT] {
            let elements = nft::elements(&self.socket, table, map)?;
            let pair =
                |(key, value): &nft::KeyValue| Some((PublishedPort::read(key)?, read_endpoint(value)?));
            ports.extend(elements.iter().filter_map(pair));
        }
        Ok(ports)
    }

    /// Returns the differences between the table and its desired contents.
    pub fn diff(&self) -> Result<Vec<Difference>, Error> {
        let mut state = self.lock_state();
        if !state.is_enabled {
            return Ok(Vec::new());
        }
        let mut verified = state.verified.take();
        let result = nft::diff(&self.socket, || build_table(&state), ELEMENT_FORMATTER, &mut verified);
        state.verified = verified;
        result
    }

    fn commit_table(&self, state: &TableState) -> Result<(), Error> {
        build_table(state).commit(&self.socket, "set up an nftables table of this host")
    }

    fn lock_state(&self) -> MutexGuard<'_, TableState> {
        // The desired contents are valid after a panic: they are set before the kernel is changed.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn publish(&self, ports: &[(PublishedPort, Endpoint)]) -> Result<(), Error> {
        self.replace_ports(&[], ports)
    }

    /// Removes published ports.
    pub fn unpublish(&self, ports: &[PublishedPort]) -> Result<(), Error> {
        self.replace_ports(ports, &[])
    }

    /// Removes and publishes ports, atomically.
    pub fn replace_ports(
        &self,
        previous: &[PublishedPort],
        ports: &[(PublishedPort, Endpoint)],
    ) -> Result<(), Error> {
        if previous.is_empty() && ports.is_empty() {
            return Ok(());
        }
        let mut state = self.lock_state();
        state.forget(previous);
        state.ports.extend(ports.iter().copied());
        let mut transaction = Transaction::new(state.rules.table());
        remove_published(&mut transaction, previous);
        put_elements(&mut transaction, ports);
        let moved = transaction.commit(&self.socket, "publish ports in the nftables of this host");
        // If somebody else has changed the table, it is created again.
        moved
            .or_else(|_| self.commit_table(&state))
            .inspect_err(|_| state.forget(ports.iter().map(|(port, _)| port)))
    }

    pub fn remove(&self) -> Result<(), Error> {
        let mut state = self.lock_state();
        state.is_enabled = false;
        let mut transaction = Transaction::new(state.rules.table());
        transaction.add_table();
        transaction.remove_table();
        transaction.commit(&self.socket, "remove an nftables table of this host")
    }
}

impl TableRules {
    const fn table(&self) -> &'static str {
        match self {
            TableRules::Host(_) => TABLES[0],
            TableRules::Local(_) => TABLES[1],
        }
    }
}

impl TableState {
    fn forget<'p>(&mut self, ports: impl IntoIterator<Item = &'p PublishedPort>) {
        ports.into_iter().for_each(|port| {
            self.ports.remove(port);
        });
    }
}

impl PublishedPort {
    fn map(&self) -> &'static Map {
        if self.address.is_some() { &PORTS_AT } else { &PORTS }
    }

    fn key(&self) -> Vec<u8> {
        let mut key = Vec::with_capacity(12);
        key.extend(self.address.map(|address| address.octets()).into_iter().flatten());
        key.extend([self.protocol.number(), 0, 0, 0]);
        key.extend(self.port.to_be_bytes());
        key.extend([0, 0]);
        key
    }

    /// Reads a key of either map.
    fn read(key: &[u8]) -> Option<PublishedPort> {
        let (address, rest) = match key.len().checked_sub(PORTS.key_bytes as usize)? {
            0 => (None, key),
            _ => (Some(address_at(key, 0)?), &key[4..]),
        };
        let port = u16::from_be_bytes(rest.get(4..6)?.try_into().ok()?);
        Some(PublishedPort { address, protocol: Protocol::from_number(rest[0])?, port })
    }
}

/// Returns the transaction that creates the table, replacing an existing one.
fn build_table(state: &TableState) -> Transaction {
    let mut transaction = Transaction::new(state.rules.table());
    // Removing a missing table fails, and adding an existing one does not.
    transaction.add_table();
    transaction.remove_table();
    transaction.add_table();
    transaction.add_map(&PORTS);
    transaction.add_map(&PORTS_AT);
    add_published(&mut transaction);
    transaction.add_chain("guard", Some(GUARD));
    transaction.add_chain("forward", Some(FORWARD));
    transaction.add_chain("postrouting", Some(POSTROUTING));
    match &state.rules {
        TableRules::Host(rules) => host_bridges::add(&mut transaction, rules),
        TableRules::Local(bridges) => local::add(&mut transaction, bridges),
    }
    if let Some(data_path) = &state.data_path {
        data_path::add(&mut transaction, data_path);
    }
    if state.is_confined {
        confinement::add(&mut transaction);
    }
    let ports: Vec<_> = state.ports.iter().map(|(port, to)| (*port, *to)).collect();
    put_elements(&mut transaction, &ports);
    transaction
}

fn put_elements(transaction: &mut Transaction, ports: &[(PublishedPort, Endpoint)]) {
    for map in [&PORTS, &PORTS_AT] {
        let of_map = ports.iter().filter(|(port, _)| port.map().id == map.id);
        let elements: Vec<_> = of_map.map(|(port, to)| (port.key(), endpoint_value(*to))).collect();
        transaction.add_elements(map, &elements);
    }
}

fn remove_published(transaction: &mut Transaction, ports: &[PublishedPort]) {
    for map in [&PORTS, &PORTS_AT] {
        let keys: Vec<_> =
            ports.iter().filter(|port| port.map().id == map.id).map(PublishedPort::key).collect();
        transaction.remove_elements(map, &keys);
    }
}

fn endpoint_value(to: Endpoint) -> Vec<u8> {
    let mut value = to.ip().octets().to_vec();
    value.extend(to.port().to_be_bytes());
    value.extend([0, 0]);
    value
}

fn read_endpoint(value: &[u8]) -> Option<Endpoint> {
    let port = u16::from_be_bytes(value.get(4..6)?.try_into().ok()?);
    Some(Endpoint::new(address_at(value, 0)?, port))
}

/// Redirects connections to this host's own addresses whose port is published; clients on the host included.
fn add_published(transaction: &mut Transaction) {
    let [first, second, third] = [Register::FIRST, Register::FIRST.next(1), Register::FIRST.next(2)];
    transaction.add_chain(PUBLISHED, None);
    transaction.add_rule(
        PUBLISHED,
        &[
            Load(Field::Destination, first),
            Load(Field::Protocol, second),
            Load(Field::DestinationPort, third),
            Lookup(PORTS_AT.name, first),
            Dnat(first),
        ],
    );
    transaction.add_rule(
        PUBLISHED,
        &[
            Load(Field::Protocol, first),
            Load(Field::DestinationPort, second),
            Lookup(PORTS.name, first),
            Dnat(first),
        ],
    );
    let local = RTN_LOCAL.to_ne_bytes();
    let redirect = [Load(Field::DestinationKind, first), Equal(first, &local), Jump(PUBLISHED)];
    // The kernel drops a neighbour's packet for 127.0.0.1 only when it routes it, which is after the translation.
    let not_loopback =
        [Load(Field::Destination, first), Mask(first, [255, 0, 0, 0]), NotEqual(first, &[127, 0, 0, 0])];
    transaction.add_chain("prerouting", Some(PREROUTING));
    transaction.add_rule("prerouting", &[&not_loopback[..], &redirect].concat());
    transaction.add_chain("output", Some(OUTPUT));
    transaction.add_rule("output", &redirect);
}

/// Matches connections to published ports.
pub(crate) const IS_DNAT: [Expression<'static>; 3] = [
    Load(Field::ConnectionStatus, Register::FIRST),
    Mask(Register::FIRST, IPS_DST_NAT),
    Equal(Register::FIRST, &IPS_DST_NAT),
];

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_padded_to_whole_registers() {
        let everywhere = PublishedPort { address: None, protocol: Protocol::Tcp, port: 8080 };
        let at_one =
            PublishedPort { address: Some(Ipv4Addr::new(10, 1, 2, 3)), protocol: Protocol::Udp, port: 53 };

        assert_eq!(everywhere.key(), [6, 0, 0, 0, 0x1f, 0x90, 0, 0]);
        assert_eq!(at_one.key(), [10, 1, 2, 3, 17, 0, 0, 0, 0, 53, 0, 0]);
        assert_eq!(everywhere.key().len(), PORTS.key_bytes as usize);
        assert_eq!(at_one.key().len(), PORTS_AT.key_bytes as usize);
        assert_eq!(
            [everywhere, at_one].map(|port| PublishedPort::read(&port.key())),
            [Some(everywhere), Some(at_one)]
        );
        let end = Endpoint::new(Ipv4Addr::new(172, 31, 0, 2), 80);
        assert_eq!(read_endpoint(&endpoint_value(end)), Some(end));
    }
}
