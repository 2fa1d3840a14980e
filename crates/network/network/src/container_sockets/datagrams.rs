//! Evidence that a container answers UDP clients.
//!
//! The kernel has no counters per UDP socket, so packet(7) sockets sample the headers of datagrams. They are read once per
//! probe, and the kernel drops what does not fit into their buffers.

use std::collections::BTreeSet;
use std::io::{self, Read};
use std::net::IpAddr;

use socket2::{Domain, Protocol, SockFilter, Socket, Type};

/// The longest IPv4 header, and the ports.
const HEADER_BYTES: usize = 64;
/// More datagrams than the default buffer of a socket holds.
const READS_MAX: usize = 1024;
/// The number of observed ports, which the memory for a socket's filter limits.
const PORTS_MAX: usize = 256;
/// More responses than a probe causes, so that they show clients on the same host.
const LOCAL_RESPONSES_MIN: usize = 16;

#[derive(Debug, Clone, Copy)]
enum Direction {
    Inbound,
    Outbound,
}

#[derive(Debug, Clone, Copy)]
struct Datagram {
    source_port: u16,
    destination_port: u16,
    is_internal: bool,
}

/// Samples the datagrams of a container's UDP servers. Each direction has its own buffer, since requests may flood one.
#[derive(Debug)]
pub(super) struct DatagramMonitor {
    inbound: Socket,
    outbound: Socket,
}

impl DatagramMonitor {
    /// Begins to observe the unconnected UDP sockets among `inodes` in the calling thread's namespace, if there are any.
    pub fn open(inodes: &BTreeSet<u64>) -> io::Result<Option<Self>> {
        // A kernel without IPv6 lacks the second table.
        let tables = ["udp", "udp6"]
            .map(|name| std::fs::read_to_string(format!("/proc/thread-self/net/{name}")).unwrap_or_default());
        let servers = tables.iter().flat_map(|table| table.lines()).filter_map(unconnected_socket);
        let ports: BTreeSet<u16> =
            servers.filter(|(_, inode)| inodes.contains(inode)).map(|(port, _)| port).collect();
        if ports.is_empty() {
            return Ok(None);
        }
        Ok(Some(Self {
            inbound: capture(Direction::Inbound, &ports)?,
            outbound: capture(Direction::Outbound, &ports)?,
        }))
    }

    /// Returns `true` if a server has answered clients since the last call.
    pub fn has_answered(&self) -> bool {
        has_answered(&take(&self.inbound), &take(&self.outbound))
    }
}

/// A port that only sends, as for metrics, answers nobody.
fn has_answered(inbound: &[Datagram], outbound: &[Datagram]) -> bool {
    let requested: BTreeSet<u16> = inbound.iter().map(|datagram| datagram.destination_port).collect();
    let responses = || outbound.iter().filter(|datagram| requested.contains(&datagram.source_port));
    responses().any(|datagram| !datagram.is_internal) || responses().count() >= LOCAL_RESPONSES_MIN
}

/// Returns the port and the inode in a line of `/proc/net/udp`, unless the socket has a peer.
fn unconnected_socket(line: &str) -> Option<(u16, u64)> {
    let fields: Vec<&str> = line.split_whitespace().collect();
    let port = |column: usize| u16::from_str_radix(fields.get(column)?.split_once(':')?.1, 16).ok();
    (port(2)? == 0).then_some((port(1)?, fields.get(9)?.parse().ok()?))
}

fn capture(direction: Direction, ports: &BTreeSet<u16>) -> io::Result<Socket> {
    let all_protocols = Protocol::from(i32::from((libc::ETH_P_ALL as u16).to_be()));
    let socket = Socket::new(Domain::PACKET, Type::DGRAM.nonblocking(), Some(all_protocols))?;
    socket.attach_filter(&filter(direction, ports))?;
    let _unfiltered = take(&socket);
    Ok(socket)
}

/// Returns a classic BPF program that accepts the UDP datagrams of these local ports.
fn filter(direction: Direction, ports: &BTreeSet<u16>) -> Vec<SockFilter> {
    use libc::{
        BPF_ABS, BPF_B, BPF_H, BPF_IMM, BPF_IND, BPF_JA, BPF_JEQ, BPF_JMP, BPF_LD, BPF_LDX, BPF_MSH, BPF_RET,
    };
    let statement = |code: u32, value: u32| SockFilter::new(code as u16, 0, 0, value);
    let metadata = |field: i32| statement(BPF_LD | BPF_ABS, (libc::SKF_AD_OFF + field) as u32);
    // Skips the first number of instructions if the accumulator has the value, and otherwise the second.
    let compare =
        |value: i32, equal, other| SockFilter::new((BPF_JMP | BPF_JEQ) as u16, equal, other, value as u32);
    let (accept, reject) = (|| statement(BPF_RET, HEADER_BYTES as u32), || statement(BPF_RET, 0));
    let require = |value| [compare(value, 1, 0), reject()];
    let (packet_type, port_offset) = match direction {
        Direction::Inbound => (libc::PACKET_HOST, 2),
        Direction::Outbound => (libc::PACKET_OUTGOING, 0),
    };
    // Both load the length of the IP header, and the protocol that follows it.
    let ipv4 = [statement(BPF_LDX | BPF_B | BPF_MSH, 0), statement(BPF_LD | BPF_B | BPF_ABS, 9)];
    let ipv6 = [statement(BPF_LDX | BPF_IMM, 40), statement(BPF_LD | BPF_B | BPF_ABS, 6)];

    let mut program = vec![metadata(libc::SKF_AD_PKTTYPE)];
    program.extend(require(packet_type.into()));
    program.extend([metadata(libc::SKF_AD_PROTOCOL), compare(libc::ETH_P_IP, 0, 3)]);
    program.extend(ipv4.into_iter().chain([statement(BPF_JMP | BPF_JA, 4)]));
    program.extend(require(libc::ETH_P_IPV6).into_iter().chain(ipv6));
    program.extend(require(libc::IPPROTO_UDP));
    program.push(statement(BPF_LD | BPF_H | BPF_IND, port_offset));
    program.extend(ports.iter().take(PORTS_MAX).flat_map(|port| [compare((*port).into(), 0, 1), accept()]));
    program.push(reject());
    program
}

fn take(mut socket: &Socket) -> Vec<Datagram> {
    let mut buffer = [0; HEADER_BYTES];
    let packets =
        (0..READS_MAX).map_while(|_| socket.read(&mut buffer).ok().map(|length| parse(&buffer[..length])));
    packets.flatten().collect()
}

fn parse(packet: &[u8]) -> Option<Datagram> {
    fn field<const N: usize>(packet: &[u8], offset: usize) -> Option<[u8; N]> {
        packet.get(offset..)?.first_chunk().copied()
    }
    let first = *packet.first()?;
    let (source, destination, header_bytes): (IpAddr, IpAddr, _) = match first >> 4 {
        4 => (field::<4>(packet, 12)?.into(), field::<4>(packet, 16)?.into(), usize::from(first & 0xf) * 4),
        _ => (field::<16>(packet, 8)?.into(), field::<16>(packet, 24)?.into(), 40),
    };
    Some(Datagram {
        source_port: u16::from_be_bytes(field(packet, header_bytes)?),
        destination_port: u16::from_be_bytes(field(packet, header_bytes + 2)?),
        is_internal: destination.is_loopback() || source == destination,
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn only_packets_without_their_ports_are_skipped(packet in prop::collection::vec(any::<u8>(), 0..=HEADER_BYTES)) {
            let lengths = if parse(&packet).is_some() { 20..HEADER_BYTES + 1 } else { 0..HEADER_BYTES };

            prop_assert!(lengths.contains(&packet.len()));
        }

        #[test]
        fn only_sockets_without_a_peer_are_servers(port: u16, peer in 0..3u16, inode: u64) {
            let line = format!(" 12: 00000000:{port:04X} 00000000:{peer:04X} 07 0:0 00:0 0 0 0 {inode} 2");

            prop_assert_eq!(unconnected_socket(&line), (peer == 0).then_some((port, inode)));
        }
    }
}
