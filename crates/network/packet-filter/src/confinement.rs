//! Rules that keep the containers on the gateway bridge from opening connections to the host and beyond it.
//!
//! Overlays do not pass this bridge, and answers to the clients of published ports belong to existing connections. The
//! bridge carries no IPv6.

use netlink::nft::Expression::{Accept, Equal, Load, Mask, NotEqual, Reject, RejectWithReset};
use netlink::nft::{Field, Register, Transaction, link_name};

use crate::data_path::INPUT;
use crate::table::FORWARD;
use crate::{Bridge, Protocol};

const REGISTER: Register = Register::FIRST;
const INPUT_CHAIN: &str = "confinement_input";
const FORWARD_CHAIN: &str = "confinement_forward";
/// The conntrack state bits `established` and `related`.
const CT_STATE_KNOWN: [u8; 4] = (1_u32 << 1 | 1 << 2).to_ne_bytes();

/// Adds the chains. They reject, so that programs fail at once instead of waiting for a timeout.
pub(crate) fn add(transaction: &mut Transaction) {
    let (bridge, tcp) = (link_name(Bridge::Isolated.name()), [Protocol::Tcp.number()]);
    let from_bridge = [Load(Field::InputName, REGISTER), Equal(REGISTER, &bridge)];
    let is_tcp = [Load(Field::Protocol, REGISTER), Equal(REGISTER, &tcp)];
    let is_known = [
        Load(Field::ConnectionState, REGISTER),
        Mask(REGISTER, CT_STATE_KNOWN),
        NotEqual(REGISTER, &[0; 4]),
        Accept,
    ];
    // A relay or a resolver on the host would lead outside too.
    transaction.add_chain(INPUT_CHAIN, Some(INPUT));
    transaction.add_chain(FORWARD_CHAIN, Some(FORWARD));
    // The other rules of the table let only published ports pass between these containers.
    transaction
        .add_rule(FORWARD_CHAIN, &[Load(Field::OutputName, REGISTER), Equal(REGISTER, &bridge), Accept]);
    for chain in [INPUT_CHAIN, FORWARD_CHAIN] {
        transaction.add_rule(chain, &is_known);
        transaction.add_rule(chain, &[&from_bridge[..], &is_tcp, &[RejectWithReset]].concat());
        transaction.add_rule(chain, &[&from_bridge[..], &[Reject]].concat());
    }
}
