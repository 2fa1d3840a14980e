//! Connection tracking (conntrack) entries of a network namespace: listing and deleting them.
//!
//! For as long as an entry exists, the kernel sends a flow's packets to where the first one went. Deleting it
//! makes the next packet be routed and translated anew.

use std::io;
use std::net::{Ipv4Addr, Ipv6Addr, SocketAddrV4, SocketAddrV6};

use crate::reader::{Attributes, address_v4};
use crate::socket::Socket;

const NFNL_SUBSYS_CTNETLINK: u16 = 1;
const GET: u16 = NFNL_SUBSYS_CTNETLINK << 8 | 1;
const DELETE: u16 = NFNL_SUBSYS_CTNETLINK << 8 | 2;
const GET_STATISTICS: u16 = NFNL_SUBSYS_CTNETLINK << 8 | 5;
const NLM_F_REQUEST: u16 = 0x1;
const NLM_F_ACK: u16 = 0x4;
const NLM_F_DUMP: u16 = 0x300;
const NLA_F_NESTED: u16 = 0x8000;
const CTA_TUPLE_ORIGINAL: u16 = 1;
const CTA_TUPLE_REPLY: u16 = 2;
const CTA_TUPLE_PROTO: u16 = 2;
const CTA_PROTO_NUM: u16 = 1;
const CTA_PROTO_SRC_PORT: u16 = 2;
const CTA_PROTO_DST_PORT: u16 = 3;
const CTA_TUPLE_IP: u16 = 1;
const HEADER_BYTES: usize = 16;
/// The size of `nfgenmsg`: family, version and resource id.
const FIXED_BYTES: usize = 4;
/// The maximum number of requests per system call: their acknowledgements must fit the socket's receive
/// buffer even if it cannot be enlarged.
const FLOWS_PER_SEND: usize = 128;

/// An IPv4 conntrack entry; its ports are 0 for protocols without ports.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Flow {
    /// The IP protocol number.
    pub protocol: u8,
    /// The source of the original direction, before NAT.
    pub original_source: SocketAddrV4,
    /// The destination of the original direction, before NAT.
    pub original_destination: SocketAddrV4,
    /// The source of the reply direction: the destination after NAT.
    pub reply_source: SocketAddrV4,
    /// The destination of the reply direction: the source after NAT.
    pub reply_destination: SocketAddrV4,
    /// The attributes of the original tuple as the kernel sent them, by which it finds the entry.
    key: Vec<u8>,
}

/// Lists the conntrack entries of the socket's namespace.
pub fn flows(socket: &Socket) -> io::Result<Vec<Flow>> {
    let mut found = Vec::new();
    if count(socket)? == Some(0) {
        return Ok(found);
    }
    let question = |number| request(libc::AF_INET, GET, NLM_F_DUMP, number, &[]);
    socket.list(question, |_, payload| found.extend(flow(payload)))?;
    Ok(found)
}

/// Returns the number of conntrack entries in the socket's namespace, if the kernel reports it.
///
/// Checked before a dump, because a dump walks the table of all namespaces: for forty containers without a
/// single entry, that was half of their start time.
fn count(socket: &Socket) -> io::Result<Option<u32>> {
    const CTA_STATS_GLOBAL_ENTRIES: u16 = 1;
    let mut count = None;
    let question = |number| request(libc::AF_INET, GET_STATISTICS, NLM_F_ACK, number, &[]);
    socket.list(question, |_, payload| {
        let entries = field(FIXED_BYTES, payload, CTA_STATS_GLOBAL_ENTRIES);
        count = entries.and_then(|entries| entries.try_into().ok()).map(u32::from_be_bytes);
    })?;
    Ok(count)
}

/// Deletes conntrack entries, so that the next packet of each flow creates a new one. Entries that no longer
/// exist are ignored.
pub fn delete(socket: &Socket, flows: &[Flow]) -> io::Result<()> {
    let keys: Vec<&[u8]> = flows.iter().map(|flow| flow.key.as_slice()).collect();
    delete_by_keys(socket, libc::AF_INET, &keys)
}

/// Deletes the IPv6 conntrack entries that `is_stale` selects by their protocol and their destination before NAT.
pub fn delete_ipv6(socket: &Socket, is_stale: impl Fn(u8, SocketAddrV6) -> bool) -> io::Result<()> {
    const CTA_IP_V6_DST: u16 = 4;
    let stale_key = |payload: &[u8]| {
        let key = field(FIXED_BYTES, payload, CTA_TUPLE_ORIGINAL)?;
        let protocol = *field(0, field(0, key, CTA_TUPLE_PROTO)?, CTA_PROTO_NUM)?.first()?;
        let octets: [u8; 16] = field(0, field(0, key, CTA_TUPLE_IP)?, CTA_IP_V6_DST)?.try_into().ok()?;
        let destination = SocketAddrV6::new(Ipv6Addr::from(octets), port(key, CTA_PROTO_DST_PORT), 0, 0);
        is_stale(protocol, destination).then(|| key.to_vec())
    };
    let mut keys = Vec::new();
    let question = |number| request(libc::AF_INET6, GET, NLM_F_DUMP, number, &[]);
    socket.list(question, |_, payload| keys.extend(stale_key(payload)))?;
    delete_by_keys(socket, libc::AF_INET6, &keys.iter().map(Vec::as_slice).collect::<Vec<_>>())
}

fn delete_by_keys(socket: &Socket, family: i32, flows: &[&[u8]]) -> io::Result<()> {
    let mut failure = None;
    for flows in flows.chunks(FLOWS_PER_SEND) {
        let mut open = flows.len();
        let numbered = |first: u32| {
            let flows = flows.iter().zip(first..);
            flows.flat_map(|(key, number)| request(family, DELETE, NLM_F_ACK, number, key)).collect()
        };
        let sent = socket.exchange(flows.len(), numbered, |_, error: Option<io::Error>| {
            if let Some(error) = error.filter(|error| error.raw_os_error() != Some(libc::ENOENT)) {
                failure = Some(error);
            }
            open -= 1;
            open == 0
        });
        sent?;
    }
    failure.map_or(Ok(()), Err)
}

fn request(family: i32, kind: u16, flags: u16, number: u32, key: &[u8]) -> Vec<u8> {
    let mut attributes = Vec::new();
    if !key.is_empty() {
        attributes.extend(((key.len() + 4) as u16).to_ne_bytes());
        attributes.extend((CTA_TUPLE_ORIGINAL | NLA_F_NESTED).to_ne_bytes());
        attributes.extend(key);
        attributes.resize(attributes.len().next_multiple_of(4), 0);
    }
    let length = HEADER_BYTES + FIXED_BYTES + attributes.len();
    let mut bytes = Vec::with_capacity(length);
    bytes.extend((length as u32).to_ne_bytes());
    bytes.extend(kind.to_ne_bytes());
    bytes.extend((NLM_F_REQUEST | flags).to_ne_bytes());
    bytes.extend(number.to_ne_bytes());
    bytes.extend([0; 4]);
    bytes.extend([family as u8, 0, 0, 0]);
    bytes.extend(attributes);
    bytes
}

/// Parses a conntrack entry; returns `None` if it is not IPv4.
fn flow(payload: &[u8]) -> Option<Flow> {
    let key = field(FIXED_BYTES, payload, CTA_TUPLE_ORIGINAL)?;
    let reply = field(FIXED_BYTES, payload, CTA_TUPLE_REPLY)?;
    let protocol = field(0, field(0, key, CTA_TUPLE_PROTO)?, CTA_PROTO_NUM)?;
    Some(Flow {
        protocol: *protocol.first()?,
        original_source: SocketAddrV4::new(addresses(key)?.0, port(key, CTA_PROTO_SRC_PORT)),
        original_destination: SocketAddrV4::new(addresses(key)?.1, port(key, CTA_PROTO_DST_PORT)),
        reply_source: SocketAddrV4::new(addresses(reply)?.0, port(reply, CTA_PROTO_SRC_PORT)),
        reply_destination: SocketAddrV4::new(addresses(reply)?.1, port(reply, CTA_PROTO_DST_PORT)),
        key: key.to_vec(),
    })
}

fn port(direction: &[u8], kind: u16) -> u16 {
    let port = field(0, direction, CTA_TUPLE_PROTO).and_then(|protocol| field(0, protocol, kind));
    port.and_then(|port| port.try_into().ok()).map_or(0, u16::from_be_bytes)
}

/// Returns the source and the destination address of a tuple.
fn addresses(direction: &[u8]) -> Option<(Ipv4Addr, Ipv4Addr)> {
    const CTA_IP_V4_SRC: u16 = 1;
    const CTA_IP_V4_DST: u16 = 2;
    let addresses = field(0, direction, CTA_TUPLE_IP)?;
    let address = |kind| address_v4(field(0, addresses, kind)?);
    Some((address(CTA_IP_V4_SRC)?, address(CTA_IP_V4_DST)?))
}

fn field(fixed_bytes: usize, bytes: &[u8], expected_kind: u16) -> Option<&[u8]> {
    Attributes::after(fixed_bytes, bytes).find(|(kind, _)| *kind == expected_kind).map(|(_, value)| value)
}
