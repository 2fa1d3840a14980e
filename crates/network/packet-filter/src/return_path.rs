//! The nftables tables that return the answers of a container to the proxy that has connected with a client's address.
//!
//! The MAC address of a proxy ends with its IPv4 address. The container copies these four bytes from each frame into the
//! mark of its connection, routes marked packets to the ingress network, and copies the mark into their destination. So
//! its rules are the same for one node and for a thousand.

use std::net::Ipv4Addr;

use netlink::nft::Expression::{
    self, Accept, DnatAddress, Equal, Immediate, Load, Mask, NotEqual, RejectWithReset, SetConnectionMark,
    SetDestinationMacSuffix, SetMark, SetOriginalZone, SetPrefix, SnatAddress,
};
use netlink::nft::{
    self, Family, Field, Hook, Register, Transaction, VerifiedGeneration, link_name, netmask,
};
use netlink::{Difference, Error, Ipv4Net, Socket};

use crate::Protocol;
use crate::element_format::ELEMENT_FORMATTER;
use crate::hostname_redirect::PREROUTING;

const TABLE: &str = "drover_return_path";
const FIRST: Register = Register::FIRST;
/// Before conntrack.
const RAW: Hook = Hook { kind: "filter", number: 0, priority: -300 };
const MANGLE: Hook = Hook { kind: "filter", number: 0, priority: -150 };
/// After the redirect to the host name: only the first translation of a flow applies.
const DNAT: Hook = Hook { priority: PREROUTING.priority + 1, ..PREROUTING };
const INPUT: Hook = Hook { kind: "filter", number: 1, priority: 0 };
const INPUT_SNAT: Hook = Hook { kind: "nat", number: 1, priority: 100 };
const REROUTE: Hook = Hook { kind: "route", number: 3, priority: -150 };
/// Since Linux 5.16.
const EGRESS: Hook = Hook { kind: "filter", number: 1, priority: 0 };

/// The return path in one namespace.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReturnPath {
    /// The link on the ingress network.
    pub link: String,
    /// The addresses of all proxies. The prefix must have at least 16 bits, since the rest is a conntrack zone.
    pub proxies: Ipv4Net,
    pub side: Side,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Side {
    Proxy,
    Container {
        /// The container's addresses from which it sends to their subnets. That of the default route is last, with the
        /// prefix length 0.
        sources: Vec<Ipv4Net>,
        /// The subnet in which the container sees the proxies on TCP connections, instead of their own.
        translated_proxies: Option<Ipv4Net>,
    },
}

impl ReturnPath {
    /// Creates the tables, replacing existing ones.
    pub fn replace(&self, socket: &Socket) -> Result<(), Error> {
        let commit = |family: &Family| {
            self.table(*family).commit(socket, "set up the return path to the ingress proxy")
        };
        self.families().iter().try_for_each(commit)
    }

    /// Returns the differences between the tables and their desired contents.
    pub fn diff(&self, socket: &Socket, verified: &mut VerifiedGeneration) -> Result<Vec<Difference>, Error> {
        let (mut differences, mut generations) = (Vec::new(), Vec::new());
        for family in self.families() {
            let mut generation = *verified;
            differences.extend(nft::diff(
                socket,
                || self.table(*family),
                ELEMENT_FORMATTER,
                &mut generation,
            )?);
            generations.push(generation);
        }
        *verified = generations.into_iter().min().flatten();
        Ok(differences)
    }

    fn families(&self) -> &'static [Family] {
        match self.side {
            Side::Proxy => &[Family::Ipv4],
            Side::Container { .. } => &[Family::Ipv4, Family::Netdev],
        }
    }

    fn table(&self, family: Family) -> Transaction {
        let mut table = Transaction::with_family(family, TABLE);
        table.add_table();
        table.remove_table();
        table.add_table();
        match &self.side {
            Side::Proxy => self.add_reset(&mut table),
            Side::Container { .. } if family == Family::Netdev => {
                table.add_link_chain("egress", EGRESS, &self.link);
                self.add_marked_rule(&mut table, "egress", Field::Mark, SetDestinationMacSuffix(FIRST));
            }
            Side::Container { sources, translated_proxies } => {
                self.add_marking(&mut table);
                self.add_udp_translation(&mut table, sources);
                if let Some(subnet) = translated_proxies {
                    self.add_proxy_translation(&mut table, *subnet);
                }
            }
        }
        table
    }

    /// Resets connections that the proxy no longer has, as after its crash. The kernel itself sends nothing from a foreign
    /// address.
    fn add_reset(&self, table: &mut Transaction) {
        let protocol = [Protocol::Tcp.number()];
        let is_tcp = [Load(Field::Protocol, FIRST), Equal(FIRST, &protocol)];
        table.add_chain("input", Some(INPUT));
        let has_socket = [Load(Field::SocketTransparent, FIRST), Equal(FIRST, &[1]), Accept];
        for action in [&has_socket[..], &[RejectWithReset]] {
            self.add_client_rule(table, "input", Field::Destination, &[&is_tcp, action].concat());
        }
    }

    fn add_marking(&self, table: &mut Transaction) {
        // Two proxies may use the same client address and port. With a zone each, and a chain for source NAT, the kernel
        // gives the second connection another port.
        table.add_chain("zone", Some(RAW));
        self.add_client_rule(
            table,
            "zone",
            Field::Source,
            &[Load(Field::SourceMacSuffix(2), FIRST), SetOriginalZone(FIRST)],
        );
        table.add_chain("snat", Some(INPUT_SNAT));
        table.add_chain("mark", Some(MANGLE));
        let mark = [Load(Field::SourceMacSuffix(4), FIRST), SetMark(FIRST), SetConnectionMark(FIRST)];
        self.add_client_rule(table, "mark", Field::Source, &mark);
        // A TCP socket keeps the mark itself; a UDP socket has many clients.
        table.add_chain("output", Some(REROUTE));
        self.add_marked_rule(table, "output", Field::ConnectionMark, SetMark(FIRST));
    }

    /// Translates the addresses of proxies into a subnet. Answers are routed by their mark, so the subnet needs no route,
    /// and conntrack keeps open connections as they are when the subnet changes.
    fn add_proxy_translation(&self, table: &mut Transaction, subnet: Ipv4Net) {
        let (link, proxies) = (link_name(&self.link), self.proxy_subnet().octets());
        let protocol = [Protocol::Tcp.number()];
        let is_of_proxy = [
            Load(Field::InputName, FIRST),
            Equal(FIRST, &link),
            Load(Field::Protocol, FIRST),
            Equal(FIRST, &protocol),
            Load(Field::Source, FIRST),
            Mask(FIRST, netmask(self.proxies)),
            Equal(FIRST, &proxies),
        ];
        let mark = [Load(Field::SourceMacSuffix(4), FIRST), SetMark(FIRST), SetConnectionMark(FIRST)];
        let translate = [Load(Field::Source, FIRST), SetPrefix(FIRST, subnet), SnatAddress(FIRST)];
        for (chain, action) in [("mark", mark), ("snat", translate)] {
            table.add_rule(chain, &[&is_of_proxy[..], &action[..]].concat());
        }
    }

    /// A UDP server on all addresses answers from the one that its routes choose. The answer belongs to the flow only if
    /// the datagram was delivered to that address.
    fn add_udp_translation(&self, table: &mut Transaction, sources: &[Ipv4Net]) {
        let protocol = [Protocol::Udp.number()];
        table.add_chain("dnat", Some(DNAT));
        for source in sources {
            let (subnet, address) = (source.network().address().octets(), source.address().octets());
            let rule = [
                Load(Field::Protocol, FIRST),
                Equal(FIRST, &protocol),
                Load(Field::Source, FIRST),
                Mask(FIRST, netmask(*source)),
                Equal(FIRST, &subnet),
                Immediate(&address, FIRST),
                DnatAddress(FIRST),
            ];
            self.add_client_rule(table, "dnat", Field::Source, &rule);
        }
    }

    /// Adds a rule for packets from the ingress network in which a field has the address of a client.
    fn add_client_rule(&self, table: &mut Transaction, chain: &str, field: Field, rest: &[Expression<'_>]) {
        let (link, proxies) = (link_name(&self.link), self.proxy_subnet().octets());
        let is_of_client = [
            Load(Field::InputName, FIRST),
            Equal(FIRST, &link),
            Load(field, FIRST),
            Mask(FIRST, netmask(self.proxies)),
            NotEqual(FIRST, &proxies),
        ];
        table.add_rule(chain, &[&is_of_client, rest].concat());
    }

    /// Adds a rule that uses a mark if it has the address of a proxy. Programs in the container may have marks too.
    fn add_marked_rule(&self, table: &mut Transaction, chain: &str, mark: Field, action: Expression<'_>) {
        let (load, proxies) = (Load(mark, FIRST), self.proxy_subnet().octets());
        table.add_rule(
            chain,
            &[load, Mask(FIRST, netmask(self.proxies)), Equal(FIRST, &proxies), load, action],
        );
    }

    /// Returns the first address of the proxies, which none of them has.
    pub fn proxy_subnet(&self) -> Ipv4Addr {
        self.proxies.network().address()
    }
}
