//! Measurement of the path MTU to other nodes, with ICMP echo requests that must not be fragmented.
//!
//! It does not rely on "fragmentation needed" messages, which switches never send and firewalls often drop. Each probe
//! is followed by a small request. If that one is answered first, the probe was too large, so no timeout is waited for.

use std::collections::BTreeMap;
use std::io::{self, Read};
use std::net::{IpAddr, SocketAddr};
use std::os::fd::AsRawFd;
use std::time::{Duration, Instant};

use socket2::{Domain, Protocol, Socket, Type};

use crate::Difference;
use crate::controller::NetworkController;
use crate::drift::Subject;
use crate::underlay::header_bytes;

/// The maximum number of nodes that one report measures, each on a thread.
const NODES_MAX: usize = 32;
/// The time after which a node counts as not answering echo requests.
const REPLY_TIMEOUT: Duration = Duration::from_millis(750);
/// The time after which a measurement ends with the largest size that has passed.
const SEARCH_TIMEOUT: Duration = Duration::from_secs(3);
/// The packet size that every IPv4 link carries (RFC 791).
const SMALL_BYTES: u32 = 68;
/// A probe is sent more than once, so that a lost packet does not count as too large.
const PROBE_COPIES: usize = 2;

impl NetworkController {
    /// Returns the overlays whose packets are too large for the path to another node.
    pub(crate) fn oversized_overlays(&self) -> Vec<(Subject, Difference)> {
        let (underlay, overlays) = {
            let state = self.state();
            (state.underlay, state.overlays.values().cloned().collect::<Vec<_>>())
        };
        let Some(local) = underlay.map(|underlay| underlay.address) else { return Vec::new() };
        let overhead = header_bytes(local);
        let tunnels: Vec<_> =
            overlays.iter().filter_map(|overlay| Some((overlay.id(), overlay.tunnels()?))).collect();
        let mut sizes: BTreeMap<IpAddr, u32> = BTreeMap::new();
        for (_, (device, nodes)) in &tunnels {
            for node in nodes {
                let size = sizes.entry(*node).or_default();
                *size = (*size).max(device.mtu + overhead);
            }
        }
        let paths = measure_all(local, &sizes);
        let oversized = tunnels.iter().filter_map(|(id, (device, nodes))| {
            let (path_mtu, node) = nodes.iter().filter_map(|node| Some((*paths.get(node)?, *node))).min()?;
            let mtu = path_mtu.saturating_sub(overhead);
            let remedy = format!(
                "at most {mtu}, since the path to {node} carries {path_mtu} bytes: create the network with \
                 `--opt com.docker.network.driver.mtu={mtu}`, or give the links of all nodes the MTU {path_mtu} and \
                 restart their daemons"
            );
            let difference =
                Difference { item: "the MTU".to_owned(), desired: Some(remedy), found: Some(device.mtu.to_string()) };
            (mtu < device.mtu).then(|| (Subject::Network((*id).to_owned()), difference))
        });
        oversized.collect()
    }
}

/// Returns the path MTU to the nodes that answer, up to the given size each. Of many nodes, it takes a sample from
/// all address ranges.
fn measure_all(local: IpAddr, sizes: &BTreeMap<IpAddr, u32>) -> BTreeMap<IpAddr, u32> {
    let measure = |node: IpAddr, size: u32| {
        let measured = measure(Some(local), node, size);
        Some((
            node,
            measured
                .inspect_err(|error| tracing::debug!(%node, %error, "cannot measure the path MTU"))
                .ok()??,
        ))
    };
    let sample = sizes.iter().step_by(sizes.len().div_ceil(NODES_MAX).max(1));
    std::thread::scope(|scope| {
        let threads: Vec<_> = sample.map(|(node, size)| scope.spawn(|| measure(*node, *size))).collect();
        threads.into_iter().filter_map(|thread| thread.join().ok()?).collect()
    })
}

/// Returns the path MTU up to `max`, or `None` if the address does not answer. `local` is the underlay address of
/// this host, or `None` inside an overlay.
pub(crate) fn measure(local: Option<IpAddr>, address: IpAddr, max: u32) -> io::Result<Option<u32>> {
    let (mut pinger, deadline) = (Pinger::open(local, address)?, Instant::now() + SEARCH_TIMEOUT);
    Ok(search(max, |size| (Instant::now() < deadline).then(|| pinger.passes(size))?))
}

/// Returns the largest size up to `max` that passes, by bisection. `passes` returns `None` if there is no answer; the
/// result is then the largest size that has passed, if any.
fn search(max: u32, mut passes: impl FnMut(u32) -> Option<bool>) -> Option<u32> {
    if passes(max)? {
        return Some(max);
    }
    let (mut passed, mut failed) = (SMALL_BYTES, max);
    while passed + 1 < failed {
        let size = passed.midpoint(failed);
        match passes(size) {
            Some(true) => passed = size,
            Some(false) => failed = size,
            None => break,
        }
    }
    Some(passed).filter(|passed| *passed > SMALL_BYTES)
}

/// A raw ICMP socket that is connected to one node.
struct Pinger {
    socket: Socket,
    is_ipv4: bool,
    send_flags: i32,
    /// The identifier and sequence number of the last request. It starts at a random value, since the socket also
    /// receives the replies to other programs.
    tag: u32,
}

impl Pinger {
    fn open(local: Option<IpAddr>, node: IpAddr) -> io::Result<Pinger> {
        let (domain, protocol, level, option, value) = match node {
            IpAddr::V4(_) => (
                Domain::IPV4,
                Protocol::ICMPV4,
                libc::IPPROTO_IP,
                libc::IP_MTU_DISCOVER,
                libc::IP_PMTUDISC_PROBE,
            ),
            IpAddr::V6(_) => (
                Domain::IPV6,
                Protocol::ICMPV6,
                libc::IPPROTO_IPV6,
                libc::IPV6_MTU_DISCOVER,
                libc::IPV6_PMTUDISC_PROBE,
            ),
        };
        let socket = Socket::new(domain, Type::from(libc::SOCK_RAW), Some(protocol))?;
        let length = size_of_val(&value) as libc::socklen_t;
        // SAFETY: the pointer and the length are those of `value`, which the kernel only reads during the call.
        if unsafe { libc::setsockopt(socket.as_raw_fd(), level, option, (&raw const value).cast(), length) }
            != 0
        {
            return Err(io::Error::last_os_error());
        }
        socket.set_write_timeout(Some(REPLY_TIMEOUT))?;
        if let Some(local) = local {
            socket.bind(&SocketAddr::new(local, 0).into())?;
        }
        socket.connect(&SocketAddr::new(node, 0).into())?;
        // In an overlay, MAC addresses are fixed, and each expiry of a neighbour entry would cause a reconciliation.
        let send_flags = if local.is_none() { libc::MSG_CONFIRM } else { 0 };
        Ok(Pinger { socket, send_flags, is_ipv4: node.is_ipv4(), tag: crate::adopt::any_number() })
    }

    /// Returns whether an IP packet of this size reaches the node; `None` if the node does not answer at all.
    fn passes(&mut self, size: u32) -> Option<bool> {
        let (probe, small) = (self.tag.wrapping_add(1), self.tag.wrapping_add(2));
        self.tag = small;
        (0..PROBE_COPIES).for_each(|_| self.send(probe, size));
        self.send(small, SMALL_BYTES);
        let deadline = Instant::now() + REPLY_TIMEOUT;
        let mut packet = [0; 128];
        loop {
            // A timeout of zero would mean none.
            let timeout = deadline.checked_duration_since(Instant::now())? + Duration::from_millis(1);
            self.socket.set_read_timeout(Some(timeout)).ok()?;
            // Errors are timeouts, or ICMP messages about the probe.
            let Ok(length) = (&self.socket).read(&mut packet) else { continue };
            if let Some(tag) = self.reply_tag(&packet[..length]).filter(|tag| [probe, small].contains(tag)) {
                return Some(tag == probe);
            }
        }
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::namespace::{run_command, run_in_new};

    #[test]
    fn search_finds_every_path_mtu() {
        for path_mtu in 576..=9100 {
            assert_eq!(search(9000, |size| Some(size <= path_mtu)), Some(path_mtu.min(9000)));
        }
    }

    #[test]
    fn search_without_answers_has_no_result() {
        assert_eq!(search(1500, |_| None), None);
        assert_eq!(search(1500, |size| (size == 1500).then_some(false)), None);
    }

    #[test]
    fn both_address_families_are_measured() {
        for address in ["127.0.0.1", "::1"] {
            let address: IpAddr = address.parse().unwrap();
            let measured = run_in_new(|| {
                run_command("ip link set lo mtu 1400 up");
                measure_all(address, &BTreeMap::from([(address, 1500)]))
            });

            assert_eq!(measured, BTreeMap::from([(address, 1400)]));
        }
    }
}
