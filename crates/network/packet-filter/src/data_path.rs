//! Rules for the data path port, which keep everybody but nodes from sending VXLAN packets into overlays.
//!
//! The receiver checks the source address. That is not enough, since masquerading and proxies give the packets of others
//! the address of a node: each node also keeps them from leaving.
//!
//! The rules are part of the tables `drover` and `drover_ipv6`, which a release without them replaces. A table of their
//! own would outlive a downgrade, and drop the packets of nodes that join later.

use std::collections::BTreeSet;
use std::net::IpAddr;

use netlink::Ipv4Net;
use netlink::nft::Expression::{self, Accept, Drop, Equal, InSet, Jump, Load, Mask};
use netlink::nft::{
    Field, Hook, Map, MapKind, Register, TYPE_ADDRESS, TYPE_IPV6_ADDRESS, Transaction, link_name, netmask,
};

use crate::Protocol;
use crate::table::{FORWARD, IS_DNAT};

/// The name of the set with the addresses of the other nodes.
pub(crate) const NODES: &str = "nodes";
const REGISTER: Register = Register::FIRST;
pub(crate) const INPUT: Hook = Hook { kind: "filter", number: 1, priority: 0 };
/// After source NAT, and before conntrack keeps the entry of a new flow.
const AFTER_NAT: Hook = Hook { kind: "filter", number: 4, priority: 200 };

const INPUT_CHAIN: &str = "data_path_input";
const RECEIVED_CHAIN: &str = "data_path_received";
const FORWARD_CHAIN: &str = "data_path_forward";
const FORWARDED_CHAIN: &str = "data_path_forwarded";
const CONTAINERS_CHAIN: &str = "data_path_from_containers";
const POSTROUTING_CHAIN: &str = "data_path_postrouting";

/// Who may send to the VXLAN sockets of this host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DataPath {
    /// The data path address of this node. The sockets receive only packets of its family.
    pub address: IpAddr,
    /// The UDP ports of VXLAN. There are two while an overlay of a former cluster is left.
    pub ports: BTreeSet<u16>,
    /// The data path addresses of the other nodes.
    pub nodes: BTreeSet<IpAddr>,
    /// Further source addresses, such as those of NAT gateways between nodes.
    pub sources: Vec<Ipv4Net>,
    /// The names of the bridges with containers.
    pub bridges: Vec<String>,
}

/// Adds the set and the chains to a table of the family of [`DataPath::address`].
pub(crate) fn add(transaction: &mut Transaction, data_path: &DataPath) {
    let set = data_path.node_set();
    let nodes = data_path.nodes.iter().filter(|node| node.is_ipv4() == data_path.address.is_ipv4());
    transaction.add_map(&set);
    transaction.add_keys(&set, &nodes.map(|node| octets(*node)).collect::<Vec<_>>());
    add_received(transaction, data_path);
    add_from_containers(transaction, data_path);
    add_forwarded(transaction, data_path);
    add_base_chains(transaction, data_path);
}

fn add_base_chains(transaction: &mut Transaction, data_path: &DataPath) {
    transaction.add_chain(INPUT_CHAIN, Some(INPUT));
    transaction.add_chain(FORWARD_CHAIN, Some(FORWARD));
    transaction.add_chain(POSTROUTING_CHAIN, Some(AFTER_NAT));
    let mut add_rule = |chain, field, rest: &[Expression<'_>]| {
        for port in &data_path.ports {
            let (udp, port) = ([Protocol::Udp.number()], port.to_be_bytes());
            let has_port = [
                Load(Field::Protocol, REGISTER),
                Equal(REGISTER, &udp),
                Load(field, REGISTER),
                Equal(REGISTER, &port),
            ];
            transaction.add_rule(chain, &[&has_port[..], rest].concat());
        }
    };
    add_rule(INPUT_CHAIN, Field::DestinationPort, &[Jump(RECEIVED_CHAIN)]);
    // The answer to this datagram, as from a published port, would go from this node to the VXLAN socket of another.
    add_rule(INPUT_CHAIN, Field::SourcePort, &[&data_path.match_from_node()[..], &[Drop]].concat());
    add_rule(FORWARD_CHAIN, Field::DestinationPort, &[Jump(FORWARDED_CHAIN)]);
    add_rule(POSTROUTING_CHAIN, Field::DestinationPort, &[Accept]);
    // Conntrack would take VXLAN packets of that node for answers, and pass them to the masqueraded sender.
    add_rule(POSTROUTING_CHAIN, Field::SourcePort, &[&data_path.match_to_node()[..], &[Drop]].concat());
}

/// Adds the chain for packets to the port of this host.
fn add_received(transaction: &mut Transaction, data_path: &DataPath) {
    transaction.add_chain(RECEIVED_CHAIN, None);
    // Containers can forge their source address.
    add_bridge_rules(transaction, RECEIVED_CHAIN, data_path, Field::InputName, Drop);
    accept_sources(transaction, RECEIVED_CHAIN, data_path);
    // Other nodes know only this address of the host, and so keep only packets to it from leaving.
    let address = octets(data_path.address);
    let to_own_address = [Load(data_path.destination_field(), REGISTER), Equal(REGISTER, &address)];
    transaction
        .add_rule(RECEIVED_CHAIN, &[&to_own_address[..], &data_path.match_from_node(), &[Accept]].concat());
    let tunnel = link_name(crate::tunnel::LINK);
    transaction
        .add_rule(RECEIVED_CHAIN, &[Load(Field::InputName, REGISTER), Equal(REGISTER, &tunnel), Accept]);
    transaction.add_rule(RECEIVED_CHAIN, &[Drop]);
}

/// Adds the chain for packets that this host forwards to the port. It may be a router between other nodes.
fn add_forwarded(transaction: &mut Transaction, data_path: &DataPath) {
    transaction.add_chain(FORWARDED_CHAIN, None);
    add_bridge_rules(transaction, FORWARDED_CHAIN, data_path, Field::InputName, Jump(CONTAINERS_CHAIN));
    accept_sources(transaction, FORWARDED_CHAIN, data_path);
    transaction.add_rule(FORWARDED_CHAIN, &[&data_path.match_from_node()[..], &[Accept]].concat());
    transaction.add_rule(FORWARDED_CHAIN, &[&data_path.match_to_node()[..], &[Drop]].concat());
}

/// Adds the chain for packets of containers to the port. They reach it on no other host, since that may be a node of
/// which this one has not learned yet.
fn add_from_containers(transaction: &mut Transaction, data_path: &DataPath) {
    transaction.add_chain(CONTAINERS_CHAIN, None);
    transaction.add_rule(CONTAINERS_CHAIN, &[&data_path.match_to_node()[..], &[Drop]].concat());
    // The client of a published port may have any source port.
    transaction.add_rule(CONTAINERS_CHAIN, &[&IS_DNAT[..], &[Accept]].concat());
    add_bridge_rules(transaction, CONTAINERS_CHAIN, data_path, Field::OutputName, Accept);
    transaction.add_rule(CONTAINERS_CHAIN, &[Drop]);
}

fn add_bridge_rules(
    transaction: &mut Transaction,
    chain: &str,
    data_path: &DataPath,
    link: Field,
    verdict: Expression<'_>,
) {
    for bridge in &data_path.bridges {
        transaction.add_rule(chain, &[Load(link, REGISTER), Equal(REGISTER, &link_name(bridge)), verdict]);
    }
}

fn accept_sources(transaction: &mut Transaction, chain: &str, data_path: &DataPath) {
    for source in data_path.sources.iter().filter(|_| data_path.address.is_ipv4()) {
        let (mask, base) = (netmask(*source), source.network().address().octets());
        transaction.add_rule(
            chain,
            &[Load(Field::Source, REGISTER), Mask(REGISTER, mask), Equal(REGISTER, &base), Accept],
        );
    }
}

impl DataPath {
    fn node_set(&self) -> Map {
        let (key_type, key_bytes) =
            if self.address.is_ipv4() { (TYPE_ADDRESS, 4) } else { (TYPE_IPV6_ADDRESS, 16) };
        // The maps of published ports have the ids before.
        Map { name: NODES, id: 3, key_type, key_bytes, kind: MapKind::Set }
    }

    fn destination_field(&self) -> Field {
        if self.address.is_ipv4() { Field::Destination } else { Field::Ipv6Destination }
    }

    fn match_from_node(&self) -> [Expression<'static>; 2] {
        let source = if self.address.is_ipv4() { Field::Source } else { Field::Ipv6Source };
        [Load(source, REGISTER), InSet(NODES, REGISTER)]
    }

    fn match_to_node(&self) -> [Expression<'static>; 2] {
        [Load(self.destination_field(), REGISTER), InSet(NODES, REGISTER)]
    }
}

fn octets(address: IpAddr) -> Vec<u8> {
    match address {
        IpAddr::V4(address) => address.octets().to_vec(),
        IpAddr::V6(address) => address.octets().to_vec(),
    }
}

/// Formats an element of the set of nodes.
pub(crate) fn format_node(key: &[u8]) -> Option<String> {
    let ipv4 = <[u8; 4]>::try_from(key).map(IpAddr::from);
    let address = ipv4.or_else(|_| <[u8; 16]>::try_from(key).map(IpAddr::from)).ok()?;
    Some(format!("the node {address} among the senders to the data path port"))
}
