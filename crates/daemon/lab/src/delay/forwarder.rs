//! The process that forwards delayed frames between the ports of the bridge.

use std::collections::BTreeMap;
use std::fs::{File, TryLockError};
use std::io::{self, Write};
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::path::Path;
use std::time::{Duration, Instant};

use netlink::Mac;
use nix::libc;
use nix::poll::{PollFd, PollFlags, ppoll};
use nix::sys::socket::{self, AddressFamily, LinkAddr, MsgFlags, SockFlag, SockProtocol, SockType, sockopt};

use super::Delay;
use super::queue::Queue;
use crate::error::{Error, Result};
use crate::links::{SWITCH_NAMESPACE, mac_address};
use crate::namespace::{NAMESPACES_DIR, NamespaceKind, PinnedNamespaces};
use crate::partition::ETHERTYPE_ARP;
use crate::process::READY;
use crate::state::{Lock, State};

/// The interval at which delays, partitions and ports are read again.
const RELOAD_INTERVAL: Duration = Duration::from_millis(100);
/// The size of `struct virtio_net_hdr`, which precedes each frame. It passes on that a checksum is not computed yet.
const VNET_HEADER_BYTES: usize = 10;
const PACKET_VNET_HDR: libc::c_int = 15;
const RECEIVE_BUFFER_BYTES: usize = 8 << 20;

#[derive(Clone)]
struct VnetHeader;

nix::setsockopt_impl!(VnetHeader, libc::SOL_PACKET, PACKET_VNET_HDR, bool, sockopt::SetBool);

/// The delayed paths, by the index of the sender's port and the address of the receiver.
type Paths = BTreeMap<(usize, Mac), DelayedPath>;

struct DelayedPath {
    receiver_port: LinkAddr,
    delay: Delay,
    queue: Queue,
}

/// Forwards the delayed traffic of the lab in a directory until it has no delays, unless another process does so. It must
/// be called on the main thread of a process of its own, which [`down`](crate::down) kills.
pub fn run_forwarder(dir: &Path) -> Result<()> {
    let report_ready = || io::stdout().write_all(READY.as_bytes()).map_err(Error::Forwarder);
    let path = dir.join(NAMESPACES_DIR).join("forwarder.lock");
    let instance_lock = File::create(&path).map_err(Error::file("open", &path))?;
    match instance_lock.try_lock() {
        Ok(()) => {}
        Err(TryLockError::WouldBlock) => return report_ready(),
        Err(TryLockError::Error(error)) => return Err(Error::file("lock", &path)(error)),
    }
    PinnedNamespaces::of(dir).enter(SWITCH_NAMESPACE, NamespaceKind::Net)?;
    let socket = open_socket().map_err(Error::system("open a packet socket"))?;
    report_ready()?;
    let mut paths = Paths::new();
    loop {
        let state = State::load(dir)?;
        if state.delays.is_empty() {
            // A new delay must not rely on a process that is about to exit.
            let _lock = Lock::acquire(dir)?;
            if State::load(dir)?.delays.is_empty() {
                drop(instance_lock);
                return Ok(());
            }
        }
        paths = reload(&state, paths)?;
        forward_until(Instant::now() + RELOAD_INTERVAL, &socket, &mut paths);
    }
}

fn open_socket() -> nix::Result<OwnedFd> {
    let socket =
        socket::socket(AddressFamily::Packet, SockType::Raw, SockFlag::SOCK_NONBLOCK, SockProtocol::EthAll)?;
    socket::setsockopt(&socket, VnetHeader, &true)?;
    socket::setsockopt(&socket, sockopt::RcvBufForce, &RECEIVE_BUFFER_BYTES)?;
    Ok(socket)
}

/// Returns the paths between hosts that are up and not partitioned, with the frames that are on their way.
fn reload(state: &State, mut former: Paths) -> Result<Paths> {
    let links = nix::ifaddrs::getifaddrs().map_err(Error::system("list the ports of the bridge"))?;
    let ports: BTreeMap<String, LinkAddr> =
        links.filter_map(|link| Some((link.interface_name, *link.address?.as_link_addr()?))).collect();
    let paths = super::pairs(state).filter(|(pair, _)| !state.cuts.contains(pair)).filter_map(
        |((from, to), delay)| {
            let receiver = state.hosts.iter().find(|host| host.name == to)?;
            let key = (ports.get(&from)?.ifindex(), mac_address(receiver.address));
            let queue = former.remove(&key).map(|path| path.queue).unwrap_or_default();
            Some((key, DelayedPath { receiver_port: *ports.get(&to)?, delay, queue }))
        },
    );
    Ok(paths.collect())
}

fn forward_until(end: Instant, socket: &OwnedFd, paths: &mut Paths) {
    let mut buffer = vec![0; 1 << 16];
    while Instant::now() < end {
        match socket::recvfrom::<LinkAddr>(socket.as_raw_fd(), &mut buffer) {
            Ok((length, Some(port))) if port.pkttype() != libc::PACKET_OUTGOING => {
                enqueue(&buffer[..length], port.ifindex(), paths);
            }
            Ok(_) => {}
            Err(_) => {
                let due = paths.values().filter_map(|path| path.queue.next_due()).fold(end, Instant::min);
                let timeout = due.saturating_duration_since(Instant::now());
                let _interrupted =
                    ppoll(&mut [PollFd::new(socket.as_fd(), PollFlags::POLLIN)], Some(timeout.into()), None);
            }
        }
        let now = Instant::now();
        for path in paths.values_mut() {
            while let Some(frame) = path.queue.pop(now) {
                let _lost =
                    socket::sendto(socket.as_raw_fd(), &frame, &path.receiver_port, MsgFlags::empty());
            }
        }
    }
}

fn enqueue(frame: &[u8], port: usize, paths: &mut Paths) {
    let Some(header) = frame.get(VNET_HEADER_BYTES..).and_then(<[u8]>::first_chunk::<14>) else { return };
    // The bridge forwards ARP itself.
    if header.ends_with(&ETHERTYPE_ARP) {
        return;
    }
    let is_multicast = header[0] & 1 == 1;
    for ((_, receiver), path) in paths.range_mut((port, [0; 6])..=(port, [0xff; 6])) {
        if is_multicast || header.starts_with(receiver) {
            path.queue.push(frame, path.delay, Instant::now(), &mut rand::rng());
        }
    }
}
