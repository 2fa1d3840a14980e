//! Reads `TCP_QUICKACK` of the sockets of a container, which tells who has sent last.
//!
//! The kernel clears the option when a socket sends right after it has received, and sets it again when received data
//! stays without a response until the delayed ACK is due. sock_diag(7) does not report it, so the descriptors are copied
//! from the processes that have them.

use std::collections::BTreeSet;

use rustix::process::{Pid, PidfdFlags, PidfdGetfdFlags, pidfd_getfd, pidfd_open};

use crate::descriptors::{self, ProcessList};

/// Returns those of the sockets that have the option, by their inodes.
/// A socket that cannot be read is left out; usually it has just been closed.
pub(crate) fn enabled_sockets(processes: &ProcessList, sockets: &BTreeSet<u64>) -> BTreeSet<u64> {
    if sockets.is_empty() {
        return BTreeSet::new();
    }
    descriptors::sockets(processes)
        .filter(|it| sockets.contains(&it.inode) && is_enabled(it.pid, it.fd) == Ok(true))
        .map(|it| it.inode)
        .collect()
}

fn is_enabled(pid: Pid, fd: i32) -> rustix::io::Result<bool> {
    let socket = pidfd_getfd(pidfd_open(pid, PidfdFlags::empty())?, fd, PidfdGetfdFlags::empty())?;
    rustix::net::sockopt::tcp_quickack(socket)
}
