//! Rules for the bridges of networks that users created on this host.

use netlink::Ipv4Net;
use netlink::nft::Expression::{Accept, Drop, Equal, Load, NotEqual};
use netlink::nft::{Field, Register, Transaction, link_name};

use crate::bridge_rules;
use crate::table::IS_DNAT;

/// The bridge of a network that a user created on this host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LocalBridge {
    /// The name of the network link.
    pub link: String,
    pub subnet: Ipv4Net,
    /// `true` if its containers cannot reach each other.
    pub is_isolated: bool,
    /// `true` if the source address of outgoing connections is masqueraded.
    pub is_masqueraded: bool,
    /// `true` if the network has no connection to the outside.
    pub is_internal: bool,
}

/// Adds the rules of all bridges.
pub(crate) fn add(transaction: &mut Transaction, bridges: &[LocalBridge]) {
    // Connections to published ports are accepted, except from internal networks.
    for bridge in bridges.iter().filter(|bridge| bridge.is_internal) {
        drop_external_traffic(transaction, &bridge.link);
    }
    transaction.add_rule("forward", &[&IS_DNAT[..], &[Accept]].concat());
    for bridge in bridges {
        drop_unpublished_traffic(transaction, bridge);
        bridge_rules::protect_loopback(transaction, &bridge.link);
        let outgoing = bridge.is_masqueraded && !bridge.is_internal;
        bridge_rules::masquerade(transaction, &bridge.link, bridge.subnet, outgoing);
    }
}

/// Drops all traffic between a bridge and other links.
pub(crate) fn drop_external_traffic(transaction: &mut Transaction, bridge: &str) {
    let (register, name) = (Register::FIRST, link_name(bridge));
    for (inner, outer) in [(Field::InputName, Field::OutputName), (Field::OutputName, Field::InputName)] {
        let crosses = [
            Load(inner, register),
            Equal(register, &name),
            Load(outer, register),
            NotEqual(register, &name),
            Drop,
        ];
        transaction.add_rule("forward", &crosses);
    }
}

/// Drops connections from outside to ports that are not published, and traffic between isolated containers.
pub(crate) fn drop_unpublished_traffic(transaction: &mut Transaction, bridge: &LocalBridge) {
    bridge_rules::drop_unpublished_connections(transaction, &bridge.link);
    if bridge.is_isolated {
        let (register, name) = (Register::FIRST, link_name(&bridge.link));
        let between = [
            Load(Field::OutputName, register),
            Equal(register, &name),
            Load(Field::InputName, register),
            Equal(register, &name),
            Drop,
        ];
        transaction.add_rule("forward", &between);
    }
}
