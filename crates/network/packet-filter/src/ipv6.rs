//! The host's nftables table `drover_ipv6`: the rules and published ports of bridges with IPv6. It exists only on hosts
//! that use IPv6 for containers, or as the underlay.

use std::collections::BTreeMap;
use std::net::{Ipv6Addr, SocketAddrV6};
use std::sync::{Mutex, MutexGuard, PoisonError};

use netlink::nft::Expression::{Accept, Equal, Ipv6Dnat, Ipv6Mask, Jump, Load, Lookup, Masquerade, NotEqual};
use netlink::nft::{
    self, ElementData, ElementFormatter, Family, Field, Map, MapKind, OUTPUT, Register, TYPE_IPV6_ADDRESS,
    TYPE_PORT, TYPE_PROTOCOL, Transaction, VerifiedGeneration, link_name,
};
use netlink::{Difference, Error, Ipv6Net, Socket};

use crate::table::{FORWARD, IS_DNAT, POSTROUTING, PREROUTING, PUBLISHED, RTN_LOCAL, TABLES};
use crate::{DataPath, ForwardPolicy, LocalBridge, Protocol, data_path, host_bridges, local};

const TABLE: &str = TABLES[2];
const REGISTER: Register = Register::FIRST;
const LINK_LOCAL: Ipv6Net = Ipv6Net::new_assert(Ipv6Addr::new(0xfe80, 0, 0, 0, 0, 0, 0, 0), 10);
const ENDPOINT: MapKind = MapKind::Map { kind: TYPE_IPV6_ADDRESS << 6 | TYPE_PORT, bytes: 20 };
/// Ports published on all addresses: protocol and port give the container's address and port.
const PORTS: Map =
    Map { name: "ports", id: 1, key_type: TYPE_PROTOCOL << 6 | TYPE_PORT, key_bytes: 8, kind: ENDPOINT };
/// Ports published on one address: address, protocol and port give the container's address and port.
const PORTS_AT: Map = Map {
    name: "ports_at",
    id: 2,
    key_type: TYPE_IPV6_ADDRESS << 12 | TYPE_PROTOCOL << 6 | TYPE_PORT,
    key_bytes: 24,
    kind: ENDPOINT,
};

/// A port that is published on IPv6 addresses of this host.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Ipv6Port {
    /// The host address; `None` means all but the loopback and link-local ones, which cannot be forwarded.
    pub address: Option<Ipv6Addr>,
    pub protocol: Protocol,
    pub port: u16,
}

/// The contents of the table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Ipv6Rules {
    /// All bridges of containers, with their IPv6 subnets. Nothing is forwarded from or to those without one.
    pub bridges: Vec<(LocalBridge, Option<Ipv6Net>)>,
    pub ports: BTreeMap<Ipv6Port, SocketAddrV6>,
    pub forward_policy: ForwardPolicy,
}

/// The table for IPv6.
#[derive(Debug)]
pub struct Ipv6Table {
    socket: Socket,
    state: Mutex<TableState>,
}

#[derive(Debug, Default)]
struct TableState {
    /// `None` while no container needs the table.
    rules: Option<Ipv6Rules>,
    data_path: Option<DataPath>,
    verified: VerifiedGeneration,
}

impl Ipv6Table {
    /// Creates a handle; the socket must be in the host's namespace.
    pub fn new(socket: Socket) -> Ipv6Table {
        Ipv6Table { socket, state: Mutex::default() }
    }

    /// Replaces the table atomically unless it has these rules, or removes them for `None`. Returns the published
    /// ports whose target has changed.
    pub fn update(&self, rules: Option<Ipv6Rules>) -> Result<Vec<Ipv6Port>, Error> {
        let mut state = self.lock_state();
        if state.rules == rules {
            return Ok(Vec::new());
        }
        self.commit(rules.as_ref(), state.data_path.as_ref())?;
        let previous = std::mem::replace(&mut state.rules, rules);
        let none = BTreeMap::new();
        let [before, after] =
            [&previous, &state.rules].map(|rules| rules.as_ref().map_or(&none, |rules| &rules.ports));
        let ports = before.keys().chain(after.keys());
        Ok(ports.filter(|port| before.get(port) != after.get(port)).copied().collect())
    }

    /// Sets or removes the filter of an IPv6 data path, atomically.
    pub fn set_data_path(&self, data_path: Option<DataPath>) -> Result<(), Error> {
        let mut state = self.lock_state();
        if state.data_path != data_path {
            self.commit(state.rules.as_ref(), data_path.as_ref())?;
            state.data_path = data_path;
        }
        Ok(())
    }

    /// Records the filter of an earlier process, and leaves its table alone until the other rules are known too.
    pub fn adopt_data_path(&self, data_path: DataPath) {
        self.lock_state().data_path = Some(data_path);
    }

    /// Creates the table again with its desired contents, or removes one that is not needed. Returns its ports.
    pub fn recreate(&self) -> Result<Vec<Ipv6Port>, Error> {
        let state = self.lock_state();
        self.commit(state.rules.as_ref(), state.data_path.as_ref())?;
        Ok(state.rules.iter().flat_map(|rules| rules.ports.keys().copied()).collect())
    }

    /// Returns the differences between the table and its desired contents.
    pub fn diff(&self) -> Result<Vec<Difference>, Error> {
        let mut state = self.lock_state();
        let TableState { rules, data_path, verified } = &mut *state;
        if rules.is_none() && data_path.is_none() {
            return Ok(Vec::new());
        }
        let formatter = ElementFormatter { element: format_key, data: format_endpoint };
        nft::diff(&self.socket, || build_table(rules.as_ref(), data_path.as_ref()), formatter, verified)
    }

    fn commit(&self, rules: Option<&Ipv6Rules>, data_path: Option<&DataPath>) -> Result<(), Error> {
        build_table(rules, data_path).commit(&self.socket, "set up the nftables table for IPv6")
    }

    fn lock_state(&self) -> MutexGuard<'_, TableState> {
        // The state is valid after a panic: it is replaced in a single step.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns the transaction that replaces or removes the table.
fn build_table(rules: Option<&Ipv6Rules>, data_path: Option<&DataPath>) -> Transaction {
    let mut transaction = Transaction::with_family(Family::Ipv6, TABLE);
    // Removing a missing table fails, and adding an existing one does not.
    transaction.add_table();
    transaction.remove_table();
    if let Some(data_path) = data_path {
        transaction.add_table();
        data_path::add(&mut transaction, data_path);
    }
    let Some(Ipv6Rules { bridges, ports, forward_policy }) = rules else { return transaction };
    transaction.add_table();
    add_published(&mut transaction, ports);
    transaction.add_chain("forward", Some(FORWARD));
    transaction.add_chain("postrouting", Some(POSTROUTING));
    for (bridge, _) in bridges.iter().filter(|(bridge, subnet)| bridge.is_internal || subnet.is_none()) {
        local::drop_external_traffic(&mut transaction, &bridge.link);
    }
    transaction.add_rule("forward", &[&IS_DNAT[..], &[Accept]].concat());
    for (bridge, subnet) in bridges {
        local::drop_unpublished_traffic(&mut transaction, bridge);
        if let Some(subnet) = subnet {
            masquerade(&mut transaction, bridge, *subnet);
        }
    }
    match forward_policy {
        ForwardPolicy::Accept => {}
        ForwardPolicy::Drop => host_bridges::drop_other_traffic(&mut transaction),
    }
    transaction
}

/// Masquerades connections that leave the bridge, and redirected ones whose replies would bypass the host.
fn masquerade(transaction: &mut Transaction, bridge: &LocalBridge, subnet: Ipv6Net) {
    let (name, base) = (link_name(&bridge.link), subnet.network().octets());
    let from_container = [
        Load(Field::Ipv6Source, REGISTER),
        Ipv6Mask(REGISTER, subnet.netmask().octets()),
        Equal(REGISTER, &base),
        Load(Field::OutputName, REGISTER),
    ];
    if bridge.is_masqueraded && !bridge.is_internal {
        transaction.add_rule(
            "postrouting",
            &[&from_container[..], &[NotEqual(REGISTER, &name), Masquerade]].concat(),
        );
    }
    let hairpin = [&from_container[..], &[Equal(REGISTER, &name)], &IS_DNAT, &[Masquerade]];
    transaction.add_rule("postrouting", &hairpin.concat());
}

/// Redirects connections to this host's own addresses whose port is published; clients on the host included.
fn add_published(transaction: &mut Transaction, ports: &BTreeMap<Ipv6Port, SocketAddrV6>) {
    transaction.add_chain(PUBLISHED, None);
    for (map, address) in [(&PORTS_AT, Some(Load(Field::Ipv6Destination, REGISTER))), (&PORTS, None)] {
        transaction.add_map(map);
        let protocol = REGISTER.next(if address.is_some() { 4 } else { 0 });
        let redirect = [
            Load(Field::Protocol, protocol),
            Load(Field::DestinationPort, protocol.next(1)),
            Lookup(map.name, REGISTER),
            Ipv6Dnat(REGISTER),
        ];
        transaction.add_rule(PUBLISHED, &[address.as_slice(), &redirect].concat());
        let of_map = ports.iter().filter(|(port, _)| port.address.is_some() == address.is_some());
        let elements: Vec<_> = of_map.map(|(port, to)| (key(port), endpoint_value(to))).collect();
        transaction.add_elements(map, &elements);
    }
    let (local, loopback) = (RTN_LOCAL.to_ne_bytes(), Ipv6Addr::LOCALHOST.octets());
    let link_local = LINK_LOCAL.network().octets();
    let to_routable_host_address = [
        Load(Field::DestinationKind, REGISTER),
        Equal(REGISTER, &local),
        Load(Field::Ipv6Destination, REGISTER),
        NotEqual(REGISTER, &loopback),
        Load(Field::Ipv6Destination, REGISTER),
        Ipv6Mask(REGISTER, LINK_LOCAL.netmask().octets()),
        NotEqual(REGISTER, &link_local),
        Jump(PUBLISHED),
    ];
    for (chain, hook) in [("prerouting", PREROUTING), ("output", OUTPUT)] {
        transaction.add_chain(chain, Some(hook));
        transaction.add_rule(chain, &to_routable_host_address);
    }
}

fn key(Ipv6Port { address, protocol, port }: &Ipv6Port) -> Vec<u8> {
    let address = address.iter().flat_map(Ipv6Addr::octets);
    address.chain([protocol.number(), 0, 0, 0]).chain(port.to_be_bytes()).chain([0, 0]).collect()
}

fn endpoint_value(to: &SocketAddrV6) -> Vec<u8> {
    [&to.ip().octets()[..], &to.port().to_be_bytes(), &[0, 0]].concat()
}

fn format_key(map: &str, key: &[u8]) -> Option<String> {
    if map == data_path::NODES {
        return data_path::format_node(key);
    }
    let [protocol, _, _, _, high, low, _, _] = *key.last_chunk()?;
    let (port, protocol) = (u16::from_be_bytes([high, low]), Protocol::from_number(protocol)?.name());
    Some(format!("the published IPv6 port {port}/{protocol}"))
}

fn format_endpoint(data: ElementData<'_>) -> String {
    let ElementData::Value(value) = data else { return String::new() };
    let Some((address, &[high, low, ..])) = value.split_first_chunk::<16>() else { return String::new() };
    format!("[{}]:{}", Ipv6Addr::from(*address), u16::from_be_bytes([high, low]))
}
