//! Detects changes of links, addresses, routes and neighbours in a namespace, by rtnetlink multicast groups.
//! A check costs one system call.

use std::io;
use std::os::fd::{AsRawFd, OwnedFd};

use nix::errno::Errno;
use nix::sys::socket::{
    AddressFamily, MsgFlags, NetlinkAddr, SockFlag, SockProtocol, SockType, recv, setsockopt, socket, sockopt,
};

/// A small receive buffer: only the presence of notifications counts, and an overflow is reported as one.
const BUFFER_BYTES: usize = 4096;

/// The objects to monitor.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum MonitorScope {
    /// Links, and addresses and routes of IPv4 and IPv6.
    Routing,
    /// Links, IPv4 addresses, routes, neighbours and FDB entries.
    Switching,
}

/// A subscription to changes in the network namespace it was opened in.
#[derive(Debug)]
pub struct ChangeMonitor {
    fd: OwnedFd,
    has_changes: bool,
}

impl ChangeMonitor {
    /// Subscribes in the calling thread's namespace.
    pub fn open(scope: MonitorScope) -> io::Result<ChangeMonitor> {
        const RTMGRP_LINK: u32 = 0x1;
        const RTMGRP_NEIGHBOURS: u32 = 0x4;
        const RTMGRP_IPV4_ADDRESSES: u32 = 0x10;
        const RTMGRP_IPV4_ROUTES: u32 = 0x40;
        const RTMGRP_IPV6_ADDRESSES: u32 = 0x100;
        const RTMGRP_IPV6_ROUTES: u32 = 0x400;
        let routing = RTMGRP_LINK | RTMGRP_IPV4_ADDRESSES | RTMGRP_IPV4_ROUTES;
        let groups = match scope {
            MonitorScope::Routing => routing | RTMGRP_IPV6_ADDRESSES | RTMGRP_IPV6_ROUTES,
            MonitorScope::Switching => routing | RTMGRP_NEIGHBOURS,
        };
        let flags = SockFlag::SOCK_CLOEXEC | SockFlag::SOCK_NONBLOCK;
        let fd = socket(AddressFamily::Netlink, SockType::Raw, flags, SockProtocol::NetlinkRoute)?;
        setsockopt(&fd, sockopt::RcvBuf, &BUFFER_BYTES)?;
        nix::sys::socket::bind(fd.as_raw_fd(), &NetlinkAddr::new(0, groups))?;
        Ok(ChangeMonitor { fd, has_changes: true })
    }

    /// Returns `true` if the namespace may have changed since [`ChangeMonitor::mark_checked`]; always at
    /// first.
    pub fn has_changes(&mut self) -> bool {
        self.has_changes |= self.has_notifications();
        self.has_changes
    }

    /// Marks the changes reported so far as checked.
    pub fn mark_checked(&mut self) {
        self.has_changes = false;
    }

    fn has_notifications(&self) -> bool {
        let mut has_news = false;
        let mut buffer = [0; 16];
        loop {
            match recv(self.fd.as_raw_fd(), &mut buffer, MsgFlags::empty()) {
                Err(Errno::EAGAIN) => return has_news,
                // ENOBUFS means that notifications were lost.
                Ok(_) | Err(Errno::EINTR | Errno::ENOBUFS) => has_news = true,
                // A needless check is better than a missed change.
                Err(_) => return true,
            }
        }
    }
}
