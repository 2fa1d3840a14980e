//! Reads `TCP_QUICKACK` of the sockets of a container, which tells who has sent last.
//!
//! The kernel clears the option when a socket sends right after it has received, and sets it again when received data
//! stays without a response until the delayed ACK is due. sock_diag(7) does not report it, so the descriptors are copied
//! from the processes that have them.

use std::collections::BTreeSet;
use std::fs::{self, DirEntry};
use std::path::Path;

use rustix::process::{Pid, PidfdFlags, PidfdGetfdFlags, pidfd_getfd, pidfd_open};

/// Returns those of the sockets that have the option. Sockets and their network namespace are given by their inodes.
/// A socket that cannot be read is left out; usually it has just been closed.
pub(crate) fn enabled_sockets(namespace: u64, sockets: &BTreeSet<u64>) -> BTreeSet<u64> {
    if sockets.is_empty() {
        return BTreeSet::new();
    }
    numbered_entries(Path::new("/proc"))
        .filter(|(_, process)| linked_inode(&process.path().join("ns/net"), "net") == Some(namespace))
        .flat_map(|(pid, process)| numbered_entries(&process.path().join("fd")).map(move |fd| (pid, fd)))
        .filter_map(|(pid, (fd, link))| {
            let inode = linked_inode(&link.path(), "socket").filter(|inode| sockets.contains(inode))?;
            is_enabled(Pid::from_raw(pid)?, fd).ok()?.then_some(inode)
        })
        .collect()
}

fn is_enabled(pid: Pid, fd: i32) -> rustix::io::Result<bool> {
    let socket = pidfd_getfd(pidfd_open(pid, PidfdFlags::empty())?, fd, PidfdGetfdFlags::empty())?;
    rustix::net::sockopt::tcp_quickack(socket)
}

fn numbered_entries(dir: &Path) -> impl Iterator<Item = (i32, DirEntry)> + use<> {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    entries.filter_map(|entry| Some((entry.file_name().to_str()?.parse().ok()?, entry)))
}

/// Parses a link such as `socket:[4711]`. Following it instead could block on a file of a network file system.
fn linked_inode(link: &Path, kind: &str) -> Option<u64> {
    let target = fs::read_link(link).ok()?;
    target.to_str()?.strip_prefix(kind)?.strip_prefix(":[")?.strip_suffix(']')?.parse().ok()
}
