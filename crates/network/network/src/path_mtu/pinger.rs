//! ICMP echo requests of given sizes.

use std::io::{self, Read};
use std::net::{IpAddr, SocketAddr};
use std::time::{Duration, Instant};

use rustix::net::SendFlags;
use rustix::net::sockopt::{self, Ipv4PathMtuDiscovery, Ipv6PathMtuDiscovery};
use socket2::{Domain, Protocol, Socket, Type};

use crate::path_mtu::SMALL_BYTES;

/// The time after which a node counts as not answering echo requests.
const REPLY_TIMEOUT: Duration = Duration::from_millis(1500);
/// After the first reply, others are awaited for another round trip and this time, since packets overtake each other.
const REORDERING_MARGIN: Duration = Duration::from_millis(20);
/// A probe is sent more than once, so that a lost packet does not count as too large.
const PROBE_COPIES: usize = 2;

/// A raw ICMP socket that is connected to one node.
pub(crate) struct Pinger {
    socket: Socket,
    is_ipv4: bool,
    send_flags: i32,
    /// The identifier and sequence number of the last request. It starts at a random value, since the socket also
    /// receives the replies to other programs.
    tag: u32,
}

impl Pinger {
    pub(crate) fn open(local: Option<IpAddr>, node: IpAddr) -> io::Result<Pinger> {
        let protocol = if node.is_ipv4() { Protocol::ICMPV4 } else { Protocol::ICMPV6 };
        let socket = Socket::new(Domain::for_address((node, 0).into()), Type::RAW, Some(protocol))?;
        match node {
            IpAddr::V4(_) => sockopt::set_ip_mtu_discover(&socket, Ipv4PathMtuDiscovery::PROBE)?,
            IpAddr::V6(_) => sockopt::set_ipv6_mtu_discover(&socket, Ipv6PathMtuDiscovery::PROBE)?,
        }
        socket.set_write_timeout(Some(REPLY_TIMEOUT))?;
        if let Some(local) = local {
            socket.bind(&SocketAddr::new(local, 0).into())?;
        }
        socket.connect(&SocketAddr::new(node, 0).into())?;
        // In an overlay, MAC addresses are fixed, and each expiry of a neighbour entry would cause a reconciliation.
        let send_flags = if local.is_none() { SendFlags::CONFIRM.bits() as i32 } else { 0 };
        Ok(Pinger { socket, send_flags, is_ipv4: node.is_ipv4(), tag: rand::random() })
    }

    /// Sends IP packets of these descending sizes, and returns the largest one that is answered.
    pub(crate) fn largest_passing(&mut self, sizes: &[u32]) -> Option<u32> {
        let (first_tag, start) = (self.tag.wrapping_add(1), Instant::now());
        for size in sizes {
            self.tag = self.tag.wrapping_add(1);
            (0..PROBE_COPIES).for_each(|_| self.send(self.tag, *size));
        }
        let (mut largest, mut timeout, mut packet) = (None, REPLY_TIMEOUT, [0; 128]);
        while largest != sizes.first()
            && let Some(rest) = timeout.checked_sub(start.elapsed())
        {
            // A timeout of zero would mean none.
            self.socket.set_read_timeout(Some(rest + Duration::from_millis(1))).ok()?;
            // Errors are timeouts, or ICMP messages about a probe.
            let Ok(length) = (&self.socket).read(&mut packet) else { continue };
            let size = self
                .reply_tag(&packet[..length])
                .and_then(|tag| sizes.get(tag.wrapping_sub(first_tag) as usize));
            if size.is_some() && largest.is_none() {
                timeout = 2 * start.elapsed() + REORDERING_MARGIN;
            }
            largest = largest.max(size);
        }
        largest.copied()
    }

    /// Sends an echo request in an IP packet of this size. One that cannot be sent is just not answered.
    fn send(&self, tag: u32, size: u32) {
        let (kind, ip_header_bytes) = if self.is_ipv4 { (8, 20) } else { (128, 40) };
        let mut request = vec![0; (size.max(SMALL_BYTES) - ip_header_bytes) as usize];
        request[0] = kind;
        request[4..8].copy_from_slice(&tag.to_be_bytes());
        // The payload is zero and adds nothing. For IPv6, the kernel replaces the checksum.
        let sum = (u32::from(kind) << 8) + (tag >> 16) + (tag & 0xffff);
        let sum = (sum & 0xffff) + (sum >> 16);
        request[2..4].copy_from_slice(&(!((sum + (sum >> 16)) as u16)).to_be_bytes());
        let send = || self.socket.send_with_flags(&request, self.send_flags);
        // The first attempt may fail with the ICMP error of an earlier packet.
        let _ = send().or_else(|_| send());
    }

    /// Returns the identifier and sequence number of an echo reply. Only IPv4 packets come with their IP header.
    fn reply_tag(&self, packet: &[u8]) -> Option<u32> {
        let (kind, start) =
            if self.is_ipv4 { (0, 4 * usize::from(packet.first()? & 0x0f)) } else { (129, 0) };
        let header = packet.get(start..start + 8).filter(|header| header[0] == kind)?;
        Some(u32::from_be_bytes(header[4..].try_into().ok()?))
    }
}
