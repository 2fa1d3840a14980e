//! The nftables table `drover_tunnel` of the host: the tunnel carries only VXLAN and ICMP between nodes, and VXLAN
//! takes no other way.
//!
//! It is a table of its own, so that it stays in force while a daemon starts, also one that knows no encryption.

use std::net::Ipv4Addr;

use netlink::nft::Expression::{self, Accept, Drop, Equal, Load, Mask, NotEqual};
use netlink::nft::{
    self, Family, Field, Hook, Register, Transaction, VerifiedGeneration, link_name, netmask,
};
use netlink::{Difference, Error, Ipv4Net, Socket};

use crate::Protocol;
use crate::element_format::ELEMENT_FORMATTER;
use crate::table::FORWARD;

/// The name of the WireGuard link.
pub const LINK: &str = "dwg0";

const TABLE: &str = "drover_tunnel";
const REGISTER: Register = Register::FIRST;
const INPUT: Hook = Hook { kind: "filter", number: 1, priority: 0 };
const OUTPUT: Hook = Hook { kind: "filter", number: 3, priority: 0 };
const IS_IPV4: [Expression<'static>; 2] = [Load(Field::EtherType, REGISTER), Equal(REGISTER, &[8, 0])];
const IS_ICMP: [Expression<'static>; 2] = [Load(Field::Protocol, REGISTER), Equal(REGISTER, &[1])];

/// What happens to VXLAN packets outside of the tunnel.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cleartext {
    /// They are left to [`DataPath`](crate::DataPath).
    Allowed,
    /// The same for a node with an IPv6 address, where that filter does not cover IPv4.
    AllowedOverIpv6,
    Dropped,
}

/// The settings of the table.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Rules {
    /// The tunnel address of this node.
    pub address: Ipv4Addr,
    /// Those of all nodes.
    pub subnet: Ipv4Net,
    pub vxlan_port: u16,
    pub cleartext: Cleartext,
}

impl Rules {
    /// Creates the table, replacing an existing one atomically.
    pub fn install(self, socket: &Socket) -> Result<(), Error> {
        self.build().commit(socket, "set up the nftables table of the tunnel")
    }

    /// Returns the differences between the table and these rules.
    pub fn diff(self, socket: &Socket, verified: &mut VerifiedGeneration) -> Result<Vec<Difference>, Error> {
        nft::diff(socket, || self.build(), ELEMENT_FORMATTER, verified)
    }

    fn build(self) -> Transaction {
        let (link, udp, port) = (link_name(LINK), [Protocol::Udp.number()], self.vxlan_port.to_be_bytes());
        let (own, subnet) = (self.address.octets(), self.subnet.address().octets());
        let [to_port, from_port] = [Field::DestinationPort, Field::SourcePort].map(|field| {
            [
                Load(Field::Protocol, REGISTER),
                Equal(REGISTER, &udp),
                Load(field, REGISTER),
                Equal(REGISTER, &port),
            ]
        });
        let [from_tunnel, to_tunnel] = [Field::InputName, Field::OutputName]
            .map(|field| [Load(field, REGISTER), Equal(REGISTER, &link)]);
        let to_other_link = [Load(Field::OutputName, REGISTER), NotEqual(REGISTER, &link)];
        let from_own_address = [Load(Field::Source, REGISTER), Equal(REGISTER, &own)];
        let from_subnet =
            [Load(Field::Source, REGISTER), Mask(REGISTER, netmask(self.subnet)), Equal(REGISTER, &subnet)];

        let mut transaction = without_table();
        transaction.add_table();
        for (chain, hook) in [("input", INPUT), ("forward", FORWARD), ("output", OUTPUT)] {
            transaction.add_chain(chain, Some(hook));
        }
        let mut add = |chain, parts: &[&[Expression<'_>]]| transaction.add_rule(chain, &parts.concat());
        add("input", &[&from_tunnel, &to_port, &[Accept]]);
        add("input", &[&from_tunnel, &IS_ICMP, &[Accept]]);
        add("input", &[&from_tunnel, &[Drop]]);
        // The answer to this forged datagram would go through the tunnel to the VXLAN socket of a node.
        add("input", &[&from_port, &IS_IPV4, &from_subnet, &[Drop]]);
        // Masquerading would give containers the tunnel address of this node.
        add("forward", &[&to_tunnel, &[Drop]]);
        add("forward", &[&from_tunnel, &[Drop]]);
        // Another route, such as that of a VPN, may take precedence over that of the link.
        add("output", &[&to_other_link, &to_port, &IS_IPV4, &from_own_address, &[Drop]]);
        match self.cleartext {
            Cleartext::Allowed => {}
            Cleartext::AllowedOverIpv6 => add("input", &[&to_port, &IS_IPV4, &[Drop]]),
            Cleartext::Dropped => {
                add("input", &[&to_port, &[Drop]]);
                add("output", &[&to_other_link, &to_port, &[Drop]]);
            }
        }
        transaction
    }
}

/// Removes the table; idempotent.
pub fn remove(socket: &Socket) -> Result<(), Error> {
    match without_table().commit(socket, "remove the nftables table of the tunnel") {
        // A kernel without IPv6 has no tables of this family.
        Err(error) if error.source.kind() == std::io::ErrorKind::Unsupported => Ok(()),
        result => result,
    }
}

fn without_table() -> Transaction {
    let mut transaction = Transaction::with_family(Family::Inet, TABLE);
    transaction.add_table();
    transaction.remove_table();
    transaction
}
