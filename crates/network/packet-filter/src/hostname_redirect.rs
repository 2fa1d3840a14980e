//! The nftables table `drover_hostname` of a task: delivers its published traffic to a server that listens only on the
//! address of its host name.
//!
//! That traffic arrives at other addresses of the task. The kernel looks for a socket with the first packet of a
//! connection, and translates the destination only if there is none. So no listener has to be observed.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use netlink::nft::Expression::{self, Accept, DnatAddress, Equal, Immediate, InSet, Load, Reject};
use netlink::nft::{
    self, Field, Hook, Map, MapKind, Register, TYPE_PORT, TYPE_PROTOCOL, Transaction, VerifiedGeneration,
};
use netlink::{Difference, Error, Socket};

use crate::Protocol;
use crate::element_format::ELEMENT_FORMATTER;

const TABLE: &str = "drover_hostname";
const FIRST: Register = Register::FIRST;
/// After the rules of programs in the container, which may forward a port that has no socket.
pub(crate) const PREROUTING: Hook = Hook { kind: "nat", number: 0, priority: -90 };
/// A NAT chain, since it sees only the first packet of a flow.
const INPUT: Hook = Hook { kind: "nat", number: 1, priority: 99 };
const TARGETS: Map = Map {
    name: "targets",
    id: 1,
    key_type: TYPE_PROTOCOL << 6 | TYPE_PORT,
    key_bytes: 8,
    kind: MapKind::Set,
};

/// The contents of the table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HostnameRedirect {
    /// The first address of the host name.
    pub address: Ipv4Addr,
    /// The address on the ingress network. Only proxies reach it, and they connect to target ports alone.
    pub ingress_address: Option<Ipv4Addr>,
    /// The address on the bridge. Every program of the host reaches it, so only `host_targets` are redirected.
    pub bridge_address: Option<Ipv4Addr>,
    /// The targets of the ports that are published in host mode.
    pub host_targets: BTreeSet<(Protocol, u16)>,
}

impl HostnameRedirect {
    /// Creates the table, replacing an existing one atomically.
    pub fn replace(&self, socket: &Socket) -> Result<(), Error> {
        self.table().commit(socket, "redirect published ports to a container's host name")
    }

    /// Returns the differences between the table and its desired contents.
    pub fn diff(&self, socket: &Socket, verified: &mut VerifiedGeneration) -> Result<Vec<Difference>, Error> {
        nft::diff(socket, || self.table(), ELEMENT_FORMATTER, verified)
    }

    fn table(&self) -> Transaction {
        let mut table = Transaction::new(TABLE);
        table.add_table();
        table.remove_table();
        table.add_table();
        table.add_chain("prerouting", Some(PREROUTING));
        table.add_chain("input", Some(INPUT));
        let address = self.address.octets();
        let redirect = [Immediate(&address, FIRST), DnatAddress(FIRST)];
        if let Some(ingress) = self.ingress_address {
            for protocol in [Protocol::Tcp, Protocol::Udp] {
                let number = [protocol.number()];
                let has_protocol = [Load(Field::Protocol, FIRST), Equal(FIRST, &number)];
                add_fallback(&mut table, "prerouting", (ingress, &has_protocol), &redirect);
            }
        }
        if let Some(bridge) = self.bridge_address {
            // Each part of a key fills a register.
            let key = |(protocol, port): &(Protocol, u16)| {
                let [high, low] = port.to_be_bytes();
                vec![protocol.number(), 0, 0, 0, high, low, 0, 0]
            };
            table.add_map(&TARGETS);
            table.add_keys(&TARGETS, &self.host_targets.iter().map(key).collect::<Vec<_>>());
            let is_target = [
                Load(Field::Protocol, FIRST),
                Load(Field::DestinationPort, FIRST.next(1)),
                InSet(TARGETS.name, FIRST),
            ];
            add_fallback(&mut table, "prerouting", (bridge, &is_target), &redirect);
        }
        // A rejected datagram leaves no conntrack entry. With one, the flow would stay translated for a server that
        // later listens on all addresses, and answers from another one.
        let udp = [Protocol::Udp.number()];
        let is_udp = [Load(Field::Protocol, FIRST), Equal(FIRST, &udp)];
        add_fallback(&mut table, "input", (self.address, &is_udp), &[Reject]);
        table
    }
}

/// Adds an action for the packets to an address that meet a condition, and that no socket receives.
fn add_fallback(
    table: &mut Transaction,
    chain: &str,
    (destination, condition): (Ipv4Addr, &[Expression<'_>]),
    action: &[Expression<'_>],
) {
    let destination = destination.octets();
    let has_destination = [Load(Field::Destination, FIRST), Equal(FIRST, &destination)];
    let has_socket =
        |flag: &'static [u8]| [Load(Field::SocketTransparent, FIRST), Equal(FIRST, flag), Accept];
    let (ordinary, transparent) = (has_socket(&[0]), has_socket(&[1]));
    for rest in [&ordinary[..], &transparent[..], action] {
        table.add_rule(chain, &[&has_destination[..], condition, rest].concat());
    }
}
