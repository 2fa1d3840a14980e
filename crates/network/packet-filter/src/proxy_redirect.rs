//! The nftables table `drover_proxy` of a container: redirects TCP connections to some virtual IPs to a listener of the
//! proxy in the same namespace.

use std::collections::BTreeSet;
use std::net::{Ipv4Addr, SocketAddrV4};

use netlink::nft::Expression::{Dnat, Equal, Immediate, InSet, Load};
use netlink::nft::{
    self, Field, Hook, Map, MapKind, OUTPUT, Register, TYPE_ADDRESS, TYPE_PORT, Transaction,
    VerifiedGeneration,
};
use netlink::{Difference, Error, Socket};

use crate::Protocol;
use crate::element_format::ELEMENT_FORMATTER;

const TABLE: &str = "drover_proxy";
const CHAIN: &str = "output";
/// Before [`balance`](crate::balance): only the first translation of a connection applies.
const HOOK: Hook = Hook { priority: OUTPUT.priority - 1, ..OUTPUT };
const ADDRESSES: Map =
    Map { name: "virtual", id: 1, key_type: TYPE_ADDRESS, key_bytes: 4, kind: MapKind::Set };
const PORTS: Map = Map {
    name: "virtual_ports",
    id: 2,
    key_type: TYPE_ADDRESS << 6 | TYPE_PORT,
    key_bytes: 8,
    kind: MapKind::Set,
};

/// The destinations whose TCP connections go to the proxy.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ProxiedDestinations {
    /// Virtual IPs with all their ports.
    pub addresses: BTreeSet<Ipv4Addr>,
    /// Single ports of virtual IPs.
    pub ports: BTreeSet<SocketAddrV4>,
}

/// The contents of the table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProxyRedirect {
    pub destinations: ProxiedDestinations,
    pub listener: SocketAddrV4,
}

impl ProxyRedirect {
    /// Creates the table, replacing an existing one atomically.
    pub fn replace(&self, socket: &Socket) -> Result<(), Error> {
        self.table().commit(socket, "redirect a container's connections to the proxy")
    }

    /// Removes the table, if it exists.
    pub fn remove(socket: &Socket) -> Result<(), Error> {
        removal().commit(socket, "stop redirecting a container's connections to the proxy")
    }

    /// Returns the differences between the table and its desired contents.
    pub fn diff(&self, socket: &Socket, verified: &mut VerifiedGeneration) -> Result<Vec<Difference>, Error> {
        nft::diff(socket, || self.table(), ELEMENT_FORMATTER, verified)
    }

    fn table(&self) -> Transaction {
        let [first, second] = [Register::FIRST, Register::FIRST.next(1)];
        let ProxiedDestinations { addresses, ports } = &self.destinations;
        let addresses: Vec<_> = addresses.iter().map(|address| address.octets().to_vec()).collect();
        // Each part of a key fills a register.
        let key = |to: &SocketAddrV4| [&to.ip().octets()[..], &to.port().to_be_bytes(), &[0; 2]].concat();
        let mut table = removal();
        table.add_table();
        table.add_chain(CHAIN, Some(HOOK));
        for (set, keys) in [(&ADDRESSES, addresses), (&PORTS, ports.iter().map(key).collect())] {
            table.add_map(set);
            table.add_keys(set, &keys);
            let rule = [
                Load(Field::Protocol, first),
                Equal(first, &[Protocol::Tcp.number()]),
                Load(Field::Destination, first),
                Load(Field::DestinationPort, second),
                InSet(set.name, first),
                Immediate(&self.listener.ip().octets(), first),
                Immediate(&self.listener.port().to_be_bytes(), second),
                Dnat(first),
            ];
            table.add_rule(CHAIN, &rule);
        }
        table
    }
}

fn removal() -> Transaction {
    let mut transaction = Transaction::new(TABLE);
    transaction.add_table();
    transaction.remove_table();
    transaction
}
