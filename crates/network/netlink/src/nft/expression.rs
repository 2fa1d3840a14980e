//! The expressions of nftables rules.

use super::encoder::{NFPROTO_IPV4, NFPROTO_IPV6, NFT_JUMP};
use crate::Ipv4Net;
use crate::writer::AttributeWriter;

/// The nftables data type of packet marks. User space prints keys by their data types; integers of no fixed
/// size cannot be part of a concatenated key, marks can.
pub const TYPE_MARK: u32 = 19;
/// The nftables data type of IPv4 addresses.
pub const TYPE_ADDRESS: u32 = 7;
/// The nftables data type of IPv6 addresses.
pub const TYPE_IPV6_ADDRESS: u32 = 8;
/// The nftables data type of IP protocol numbers.
pub const TYPE_PROTOCOL: u32 = 12;
/// The nftables data type of ports.
pub const TYPE_PORT: u32 = 13;

/// The attribute of an immediate expression that holds its value or verdict.
const NFTA_IMMEDIATE_DATA: u16 = 2;
/// The key of the mark, in `meta` and in `ct`.
const KEY_MARK: u32 = 3;
const LINK_HEADER: u32 = 0;
const NFT_CMP_EQ: u32 = 0;
const NFT_CMP_NEQ: u32 = 1;

/// One of the sixteen 4-byte registers of a rule.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Register(u32);

impl Register {
    /// The first register; longer values also occupy the following ones.
    pub const FIRST: Register = Register(1);
    const VERDICT: Register = Register(0);

    /// Returns the register `count` positions further.
    ///
    /// Every fourth register is listed by its number from when registers had 16 bytes (1 to 4); the others
    /// are numbered from 8.
    pub const fn next(self, count: u32) -> Register {
        let position = if self.0 < 8 { (self.0 - 1) * 4 } else { self.0 - 8 } + count;
        Register(if position.is_multiple_of(4) { position / 4 + 1 } else { position + 8 })
    }
}

/// A property of a packet or connection that a rule can load.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Field {
    /// The EtherType of the frame, in network byte order.
    EtherType,
    /// The IP protocol number.
    Protocol,
    Source,
    Destination,
    Ipv6Source,
    Ipv6Destination,
    SourcePort,
    DestinationPort,
    InputName,
    OutputName,
    /// The link type of the input interface, such as `bridge`; empty for physical links.
    InputKind,
    /// The link type of the output interface.
    OutputKind,
    /// The type of the destination address as seen by this host's routing (`fib daddr type`).
    DestinationKind,
    /// The conntrack status bits (`IPS_*`).
    ConnectionStatus,
    /// The conntrack state bits.
    ConnectionState,
    Mark,
    ConnectionMark,
    /// So many last bytes of the source MAC address.
    SourceMacSuffix(u32),
    /// Whether the socket that receives the packet has `IP_TRANSPARENT`, as one byte. Ends the rule if there is no such
    /// socket, neither a connected nor a listening one.
    SocketTransparent,
}

/// An expression of a rule; a comparison that fails ends the rule.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Expression<'a> {
    /// Loads a property into the register.
    Load(Field, Register),
    /// Loads a constant into the register.
    Immediate(&'a [u8], Register),
    /// Keeps only these bits of the register (bitwise and).
    Mask(Register, [u8; 4]),
    /// Replaces the leading bits of the address in the register by those of the subnet.
    SetPrefix(Register, Ipv4Net),
    /// Keeps only these bits of the IPv6 address that starts at the register.
    Ipv6Mask(Register, [u8; 16]),
    /// Ends the rule unless the register starts with the value.
    Equal(Register, &'a [u8]),
    /// Ends the rule if the register starts with the value.
    NotEqual(Register, &'a [u8]),
    /// Replaces the key that starts at the register by its value in the map; ends the rule if there is none.
    Lookup(&'a str, Register),
    /// Ends the rule unless the set has the key that starts at the register.
    InSet(&'a str, Register),
    /// Applies the verdict that the map has for the key that starts at the register, if any.
    VerdictMap(&'a str, Register),
    /// Loads a random number below the given one into the register.
    Random(u32, Register),
    /// Rewrites the destination (DNAT) to the address and port that start at the register.
    Dnat(Register),
    /// Does the same with an IPv6 address.
    Ipv6Dnat(Register),
    /// Rewrites the destination address (DNAT) to that in the register and keeps the port.
    DnatAddress(Register),
    /// Rewrites the source address (SNAT) to that in the register, and keeps the port if it is free.
    SnatAddress(Register),
    /// Delivers the packet, unchanged, to the socket with `IP_TRANSPARENT` that listens at the address and port that
    /// start at the register (TPROXY); ends the rule if there is none.
    TransparentProxy(Register),
    /// Drops the packet and answers with ICMP port unreachable.
    Reject,
    /// Drops a TCP segment and answers with a reset.
    RejectWithReset,
    /// Sets the mark of the packet to the register.
    SetMark(Register),
    /// Does the same for its connection.
    SetConnectionMark(Register),
    /// Sets the conntrack zone of the original direction to the first two bytes of the register.
    SetOriginalZone(Register),
    /// Replaces the last four bytes of the destination MAC address by the register.
    SetDestinationMacSuffix(Register),
    /// Rewrites the source address to that of the output interface.
    Masquerade,
    /// Continues in another chain and returns.
    Jump(&'a str),
    /// Accepts the packet at this hook; base chains that run later can still drop it.
    Accept,
    Drop,
}

impl Expression<'_> {
    pub(super) fn encode(&self, element: &mut AttributeWriter<'_>) {
        const NFTA_EXPR_NAME: u16 = 1;
        const NFTA_EXPR_DATA: u16 = 2;
        element.text(NFTA_EXPR_NAME, self.name());
        element.nest(NFTA_EXPR_DATA, |data| self.data(data));
    }

    fn name(&self) -> &'static str {
        match self {
            Expression::Load(field, _) => match field {
                Field::EtherType
                | Field::Protocol
                | Field::InputName
                | Field::OutputName
                | Field::InputKind
                | Field::OutputKind
                | Field::Mark => "meta",
                Field::Source
                | Field::Destination
                | Field::Ipv6Source
                | Field::Ipv6Destination
                | Field::SourcePort
                | Field::DestinationPort
                | Field::SourceMacSuffix(_) => "payload",
                Field::DestinationKind => "fib",
                Field::ConnectionStatus | Field::ConnectionState | Field::ConnectionMark => "ct",
                Field::SocketTransparent => "socket",
            },
            Expression::Mask(..) | Expression::Ipv6Mask(..) | Expression::SetPrefix(..) => "bitwise",
            Expression::Equal(..) | Expression::NotEqual(..) => "cmp",
            Expression::Lookup(..) | Expression::InSet(..) | Expression::VerdictMap(..) => "lookup",
            Expression::Random(..) => "numgen",
            Expression::Dnat(_)
            | Expression::Ipv6Dnat(_)
            | Expression::DnatAddress(_)
            | Expression::SnatAddress(_) => "nat",
            Expression::TransparentProxy(_) => "tproxy",
            Expression::Reject | Expression::RejectWithReset => "reject",
            Expression::SetMark(_) => "meta",
            Expression::SetConnectionMark(_) | Expression::SetOriginalZone(_) => "ct",
            Expression::SetDestinationMacSuffix(_) => "payload",
            Expression::Masquerade => "masq",
            Expression::Immediate(..) | Expression::Jump(_) | Expression::Accept | Expression::Drop => {
                "immediate"
            }
        }
    }

    fn data(&self, data: &mut AttributeWriter<'_>) {
        match *self {
            Expression::Load(field, to) => load(data, field, to),
            Expression::Immediate(value, register) => {
                data.number(1, register.0);
                data.value(NFTA_IMMEDIATE_DATA, value);
            }
            Expression::Mask(register, mask) => bitwise(data, register, (mask, [0; 4])),
            Expression::Ipv6Mask(register, mask) => bitwise(data, register, (mask, [0; 16])),
            Expression::SetPrefix(register, subnet) => set_prefix(data, register, subnet),
            Expression::Equal(register, value) => compare(data, register, NFT_CMP_EQ, value),
            Expression::NotEqual(register, value) => compare(data, register, NFT_CMP_NEQ, value),
            Expression::Lookup(map, register) => lookup(data, map, register, Some(register)),
            Expression::InSet(set, register) => lookup(data, set, register, None),
            Expression::VerdictMap(map, register) => lookup(data, map, register, Some(Register::VERDICT)),
            Expression::Random(below, register) => {
                const NFT_NG_RANDOM: u32 = 1;
                data.number(1, register.0);
                data.number(2, below);
                data.number(3, NFT_NG_RANDOM);
            }
            Expression::Dnat(register) => {
                redirect(data, NFPROTO_IPV4, register);
                data.number(5, register.next(1).0);
            }
            Expression::Ipv6Dnat(register) => {
                redirect(data, NFPROTO_IPV6, register);
                data.number(5, register.next(4).0);
            }
            Expression::DnatAddress(register) => redirect(data, NFPROTO_IPV4, register),
            Expression::SnatAddress(register) => translate_source(data, register),
            Expression::TransparentProxy(register) => {
                data.number(1, NFPROTO_IPV4.into());
                data.number(2, register.0);
                data.number(3, register.next(1).0);
            }
            Expression::Reject => {
                const NFT_REJECT_ICMP_UNREACH: u32 = 0;
                const ICMP_PORT_UNREACH: u8 = 3;
                data.number(1, NFT_REJECT_ICMP_UNREACH);
                data.bytes(2, &[ICMP_PORT_UNREACH]);
            }
            Expression::RejectWithReset => {
                const NFT_REJECT_TCP_RST: u32 = 1;
                data.number(1, NFT_REJECT_TCP_RST);
            }
            Expression::SetMark(register) => store(data, KEY_MARK, 3, register),
            Expression::SetConnectionMark(register) => store(data, KEY_MARK, 4, register),
            Expression::SetOriginalZone(register) => {
                const NFT_CT_ZONE: u32 = 17;
                const IP_CT_DIR_ORIGINAL: u8 = 0;
                store(data, NFT_CT_ZONE, 4, register);
                data.bytes(3, &[IP_CT_DIR_ORIGINAL]);
            }
            Expression::SetDestinationMacSuffix(register) => {
                store(data, LINK_HEADER, 5, register);
                data.number(3, 2);
                data.number(4, 4);
            }
            Expression::Masquerade => {}
            Expression::Jump(chain) => verdict(data, NFT_JUMP, Some(chain)),
            Expression::Accept => verdict(data, libc::NF_ACCEPT, None),
            Expression::Drop => verdict(data, libc::NF_DROP, None),
        }
    }
}

fn compare(data: &mut AttributeWriter<'_>, register: Register, operator: u32, value: &[u8]) {
    data.number(1, register.0);
    data.number(2, operator);
    data.value(3, value);
}

/// Writes a look-up in a set, or in a map whose value goes to `destination`.
fn lookup(data: &mut AttributeWriter<'_>, set: &str, key: Register, destination: Option<Register>) {
    data.text(1, set);
    data.number(2, key.0);
    if let Some(destination) = destination {
        data.number(3, destination.0);
    }
}

fn set_prefix(data: &mut AttributeWriter<'_>, register: Register, subnet: Ipv4Net) {
    bitwise(data, register, ((!subnet.mask()).to_be_bytes(), subnet.network().address().octets()));
}

fn bitwise<const BYTES: usize>(
    data: &mut AttributeWriter<'_>,
    register: Register,
    (mask, xor): ([u8; BYTES], [u8; BYTES]),
) {
    data.number(1, register.0);
    data.number(2, register.0);
    data.number(3, BYTES as u32);
    data.value(4, &mask);
    data.value(5, &xor);
}

fn translate_source(data: &mut AttributeWriter<'_>, address: Register) {
    const NFT_NAT_SNAT: u32 = 0;
    data.number(1, NFT_NAT_SNAT);
    data.number(2, NFPROTO_IPV4.into());
    data.number(3, address.0);
}

fn redirect(data: &mut AttributeWriter<'_>, family: u8, address: Register) {
    const NFT_NAT_DNAT: u32 = 1;
    data.number(1, NFT_NAT_DNAT);
    data.number(2, family.into());
    data.number(3, address.0);
}

/// Writes the second attribute of an expression that stores a register, and that register as the attribute `source`.
fn store(data: &mut AttributeWriter<'_>, key: u32, source: u16, register: Register) {
    data.number(2, key);
    data.number(source, register.0);
}

fn load(data: &mut AttributeWriter<'_>, field: Field, to: Register) {
    const NETWORK_HEADER: u32 = 1;
    const TRANSPORT_HEADER: u32 = 2;
    let mut meta = |key: u32| {
        data.number(1, to.0);
        data.number(2, key);
    };
    match field {
        Field::EtherType => meta(1),
        Field::Protocol => meta(16),
        Field::InputName => meta(6),
        Field::OutputName => meta(7),
        Field::InputKind => meta(26),
        Field::OutputKind => meta(27),
        // The key `status`; the attributes have the layout of `meta`.
        Field::ConnectionStatus => meta(2),
        Field::ConnectionState => meta(0),
        Field::Mark | Field::ConnectionMark => meta(KEY_MARK),
        Field::SourceMacSuffix(bytes) => payload(data, to, LINK_HEADER, 12 - bytes, bytes),
        Field::Source => payload(data, to, NETWORK_HEADER, 12, 4),
        Field::Destination => payload(data, to, NETWORK_HEADER, 16, 4),
        Field::Ipv6Source => payload(data, to, NETWORK_HEADER, 8, 16),
        Field::Ipv6Destination => payload(data, to, NETWORK_HEADER, 24, 16),
        Field::SourcePort => payload(data, to, TRANSPORT_HEADER, 0, 2),
        Field::DestinationPort => payload(data, to, TRANSPORT_HEADER, 2, 2),
        Field::DestinationKind => {
            const NFT_FIB_RESULT_ADDRTYPE: u32 = 3;
            const NFTA_FIB_F_DADDR: u32 = 2;
            data.number(1, to.0);
            data.number(2, NFT_FIB_RESULT_ADDRTYPE);
            data.number(3, NFTA_FIB_F_DADDR);
        }
        Field::SocketTransparent => {
            const NFT_SOCKET_TRANSPARENT: u32 = 0;
            data.number(1, NFT_SOCKET_TRANSPARENT);
            data.number(2, to.0);
        }
    }
}

fn payload(data: &mut AttributeWriter<'_>, to: Register, header: u32, offset: u32, length: u32) {
    data.number(1, to.0);
    data.number(2, header);
    data.number(3, offset);
    data.number(4, length);
}

fn verdict(data: &mut AttributeWriter<'_>, code: i32, chain: Option<&str>) {
    data.number(1, Register::VERDICT.0);
    data.nest(NFTA_IMMEDIATE_DATA, |attributes| attributes.verdict(code, chain));
}

/// Returns an interface name as rules compare it: padded with zeros.
pub fn link_name(name: &str) -> [u8; 16] {
    let mut bytes = [0; 16];
    // An interface name has at most 15 bytes, so the last byte stays zero.
    for (to, from) in bytes[..15].iter_mut().zip(name.bytes()) {
        *to = from;
    }
    bytes
}

/// Returns the netmask of a prefix in network byte order.
pub fn netmask(net: Ipv4Net) -> [u8; 4] {
    net.mask().to_be_bytes()
}
