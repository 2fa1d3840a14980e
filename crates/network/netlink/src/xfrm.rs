//! XFRM (IPsec) policies that block inbound UDP.
//!
//! The messages are two fixed structs of `linux/xfrm.h`, which do not justify a further dependency.

use std::io::{self, ErrorKind};
use std::net::IpAddr;

use rtnetlink::packet_core::{NLM_F_ACK, NLM_F_REQUEST};

use crate::{Error, Socket};

const XFRM_MSG_NEWPOLICY: u16 = 19;
const XFRM_MSG_DELPOLICY: u16 = 20;
const XFRM_MSG_GETPOLICY: u16 = 21;
const XFRM_POLICY_BLOCK: u8 = 1;
const SELECTOR_BYTES: usize = 56;

/// The UDP port that a policy matches.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Port {
    Source(u16),
    Destination(u16),
}

/// A policy of the highest priority that drops datagrams for the sockets of a namespace.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BlockPolicy {
    /// Its id: a multiple of 8, since the low bits are the direction.
    pub index: u32,
    /// The address and prefix length of the senders.
    pub source: (IpAddr, u8),
    pub port: Port,
}

impl BlockPolicy {
    /// Adds the policy. Fails if another one has the same selector.
    pub fn add(&self, socket: &Socket) -> Result<(), Error> {
        // `struct xfrm_userpolicy_info`: the selector, four limits of bytes and packets, and no expiry.
        let mut policy = [0; 168];
        policy[..SELECTOR_BYTES].copy_from_slice(&self.selector());
        policy[SELECTOR_BYTES..][..32].fill(0xff);
        policy[156..160].copy_from_slice(&self.index.to_ne_bytes());
        policy[161] = XFRM_POLICY_BLOCK;
        request(socket, XFRM_MSG_NEWPOLICY, &policy).map(drop).map_err(Error::during("add an XFRM policy"))
    }

    /// Returns `true` if a policy has this index and selector.
    pub fn exists(&self, socket: &Socket) -> Result<bool, Error> {
        let found = request_by_index(socket, XFRM_MSG_GETPOLICY, self.index);
        Ok(found.map_err(Error::during("read an XFRM policy"))?.starts_with(&self.selector()))
    }

    /// Encodes `struct xfrm_selector`.
    fn selector(&self) -> [u8; SELECTOR_BYTES] {
        let (family, source) = match self.source.0 {
            IpAddr::V4(address) => (libc::AF_INET, address.octets().to_vec()),
            IpAddr::V6(address) => (libc::AF_INET6, address.octets().to_vec()),
        };
        let (port_offset, [high, low]) = match self.port {
            Port::Destination(port) => (32, port.to_be_bytes()),
            Port::Source(port) => (36, port.to_be_bytes()),
        };
        let mut selector = [0; SELECTOR_BYTES];
        selector[16..][..source.len()].copy_from_slice(&source);
        selector[port_offset..][..4].copy_from_slice(&[high, low, 0xff, 0xff]);
        selector[40..42].copy_from_slice(&(family as u16).to_ne_bytes());
        selector[43] = self.source.1;
        selector[44] = libc::IPPROTO_UDP as u8;
        selector
    }
}

/// Removes the inbound policy with an index; idempotent.
pub fn remove(socket: &Socket, index: u32) -> Result<(), Error> {
    request_by_index(socket, XFRM_MSG_DELPOLICY, index)
        .map(drop)
        .map_err(Error::during("remove an XFRM policy"))
}

/// Returns `true` if this error of [`Socket::open`] means that the kernel has no XFRM.
pub fn is_unsupported(error: &io::Error) -> bool {
    error.raw_os_error() == Some(libc::EPROTONOSUPPORT)
}

/// Sends `struct xfrm_userpolicy_id`. The answer is empty if there is no such policy.
fn request_by_index(socket: &Socket, kind: u16, index: u32) -> io::Result<Vec<u8>> {
    let mut id = [0; 64];
    id[SELECTOR_BYTES..][..4].copy_from_slice(&index.to_ne_bytes());
    match request(socket, kind, &id) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
        result => result,
    }
}

fn request(socket: &Socket, kind: u16, payload: &[u8]) -> io::Result<Vec<u8>> {
    const HEADER_BYTES: usize = 16;
    let length = ((HEADER_BYTES + payload.len()) as u32).to_ne_bytes();
    let flags = (NLM_F_REQUEST | NLM_F_ACK).to_ne_bytes();
    let mut answer = Vec::new();
    socket.list(
        |sequence| {
            [&length[..], &kind.to_ne_bytes(), &flags, &sequence.to_ne_bytes(), &[0; 4], payload].concat()
        },
        |_, found| answer = found.to_vec(),
    )?;
    Ok(answer)
}
