//! Rules for the host's own bridges: masquerading, isolation, and the forwarding policy.

use netlink::Ipv4Net;
use netlink::nft::Expression::{Accept, Drop, Equal, Load};
use netlink::nft::{Field, Register, Transaction, link_name};

use crate::table::{ForwardPolicy, IS_DNAT};
use crate::{Bridge, bridge_rules};

/// The types of links whose traffic is forwarded even if the host is not a router: bridges of virtual
/// machines and containers, and tunnels, rely on forwarding, which is now on.
pub const FORWARDING_KINDS: [&str; 3] = ["bridge", "tun", "wireguard"];

/// The settings of the rules for the host's own bridges.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HostRules {
    pub subnets: Vec<(Bridge, Ipv4Net)>,
    /// The policy for forwarded packets that are neither from nor to a container.
    pub forward_policy: ForwardPolicy,
    /// `true` if containers on [`Bridge::Open`] reach each other.
    pub icc: bool,
}

/// Adds the rules of the host's own bridges.
pub(crate) fn add(transaction: &mut Transaction, rules: &HostRules) {
    let HostRules { subnets, forward_policy, icc } = rules;
    for (bridge, subnet) in subnets {
        bridge_rules::masquerade(transaction, bridge.name(), *subnet, true);
    }
    add_guards(transaction, *icc);
    match forward_policy {
        ForwardPolicy::Accept => {}
        ForwardPolicy::Drop => drop_other_traffic(transaction),
    }
}

/// Drops other forwarded packets, so that the host does not become a router when forwarding is turned on for
/// containers.
pub(crate) fn drop_other_traffic(transaction: &mut Transaction) {
    let register = Register::FIRST;
    // This includes the containers' own bridges.
    for kind in FORWARDING_KINDS.map(link_name) {
        for field in [Field::InputKind, Field::OutputKind] {
            transaction.add_rule("forward", &[Load(field, register), Equal(register, &kind), Accept]);
        }
    }
    transaction.add_rule("forward", &[Drop]);
}

/// Drops traffic between containers unless both are on [`Bridge::Open`] and `icc` is set, connections from outside to
/// ports that are not published, and traffic to the host's loopback.
fn add_guards(transaction: &mut Transaction, icc: bool) {
    let register = Register::FIRST;
    transaction.add_rule("forward", &[&IS_DNAT[..], &[Accept]].concat());
    let pairs = Bridge::ALL.into_iter().flat_map(|from| Bridge::ALL.map(|to| (from, to)));
    for (from, to) in pairs.filter(|pair| !icc || *pair != (Bridge::Open, Bridge::Open)) {
        let (from, to) = (link_name(from.name()), link_name(to.name()));
        let between = [
            Load(Field::InputName, register),
            Equal(register, &from),
            Load(Field::OutputName, register),
            Equal(register, &to),
            Drop,
        ];
        transaction.add_rule("forward", &between);
    }
    for bridge in Bridge::ALL {
        bridge_rules::drop_unpublished_connections(transaction, bridge.name());
        bridge_rules::protect_loopback(transaction, bridge.name());
    }
}
