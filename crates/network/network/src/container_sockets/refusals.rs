//! The addresses that refuse the TCP connections of a container.
//!
//! The kernel only counts refusals: conntrack deletes the entry at once, and the socket forgets its peer. So a raw socket
//! receives the resets. It costs time for each incoming segment, and is meant to be open only while that counter grows.

use std::collections::BTreeSet;
use std::io::{self, Read};
use std::net::{Ipv4Addr, SocketAddrV4};
use std::path::Path;

use socket2::{Domain, Protocol, SockFilter, Socket, Type};

use crate::Error;
use crate::namespace::{NamespaceHandle, run_inside};

/// The longest IPv4 header, and a TCP header.
const HEADERS_BYTES: usize = 80;
/// The flags with which a closed port answers. Its sequence number is 0 (RFC 9293, 3.10.7.1).
const RST_ACK: u8 = 0x14;
/// About as many packets as the default buffer of a socket holds.
const READS_MAX: usize = 256;
const FILTER: [SockFilter; 7] = [
    SockFilter::new(0xb1, 0, 0, 0),              // ldxb: the length of the IP header
    SockFilter::new(0x50, 0, 0, 13),             // ldb: the flags
    SockFilter::new(0x15, 0, 3, RST_ACK as u32), // jeq
    SockFilter::new(0x40, 0, 0, 4),              // ld: the sequence number
    SockFilter::new(0x15, 0, 1, 0),              // jeq
    SockFilter::new(0x06, 0, 0, HEADERS_BYTES as u32), // ret: receive
    SockFilter::new(0x06, 0, 0, 0),              // ret: ignore
];

/// Receives the refusals of a container's connections. Keeps its network namespace alive.
#[derive(Debug)]
pub struct RefusalMonitor(Socket);

impl RefusalMonitor {
    /// Returns the number of connection attempts that have failed in the network namespace of a process.
    pub fn failed_attempts(pid: i32) -> Option<u64> {
        let text = std::fs::read_to_string(format!("/proc/{pid}/net/snmp")).ok()?;
        let mut rows = text.lines().filter(|line| line.starts_with("Tcp:")).map(str::split_whitespace);
        let (names, values) = (rows.next()?, rows.next()?);
        names.zip(values).find(|(name, _)| *name == "AttemptFails")?.1.parse().ok()
    }

    pub(crate) fn open(path: &Path) -> Result<Option<Self>, Error> {
        const ACTION: &str = "open a socket in a container";
        let Some(namespace) = NamespaceHandle::open(path)? else { return Ok(None) };
        let open = || -> io::Result<Self> {
            let socket = Socket::new(Domain::IPV4, Type::RAW.nonblocking(), Some(Protocol::TCP))?;
            socket.attach_filter(&FILTER)?;
            Ok(Self(socket))
        };
        run_inside(&namespace, ACTION, || open().map_err(Error::kernel(ACTION))).map(Some)
    }

    /// Returns the addresses that have refused a connection since the last call, as the container has dialed them.
    pub fn refusals(&mut self) -> BTreeSet<SocketAddrV4> {
        let (mut found, mut packet) = (BTreeSet::new(), [0; HEADERS_BYTES]);
        for _ in 0..READS_MAX {
            let Ok(length) = self.0.read(&mut packet) else { break };
            found.extend(refusing_address(&packet[..length]));
        }
        found
    }
}

/// Repeats the checks of the filter, since packets may have arrived before it was attached.
fn refusing_address(packet: &[u8]) -> Option<SocketAddrV4> {
    let source: [u8; 4] = packet.get(12..16)?.try_into().ok()?;
    let tcp = packet.get(usize::from(packet[0] & 0x0f) * 4..)?.get(..14)?;
    let address = SocketAddrV4::new(Ipv4Addr::from(source), u16::from_be_bytes([tcp[0], tcp[1]]));
    (tcp[13] == RST_ACK && tcp[4..8] == [0; 4]).then_some(address)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reset_of_an_established_connection_is_no_refusal() {
        let ip = [0x45, 0, 0, 40, 0, 0, 0x40, 0, 64, 6, 0, 0, 10, 0, 0, 2, 10, 0, 0, 3];
        let reset = |sequence: u8| {
            [&ip[..], &[0, 80, 200, 0, 0, 0, 0, sequence, 1, 2, 3, 4, 0x50, RST_ACK][..]].concat()
        };

        assert_eq!(refusing_address(&reset(0)), "10.0.0.2:80".parse().ok());
        assert_eq!(refusing_address(&reset(7)), None);
        assert_eq!(refusing_address(&ip), None);
    }
}
