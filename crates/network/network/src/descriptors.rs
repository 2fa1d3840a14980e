//! The sockets that the processes of a container have open, from `/proc`.

use std::collections::BTreeSet;
use std::fs::{self, DirEntry};
use std::path::Path;
use std::sync::Arc;

use rustix::process::Pid;

/// A function that returns the present PIDs of a container. It may block.
pub type ProcessList = Arc<dyn Fn() -> Vec<i32> + Send + Sync>;

/// A file descriptor of a socket.
pub(crate) struct Descriptor {
    pub pid: Pid,
    pub fd: i32,
    pub inode: u64,
}

/// Returns the sockets of a container.
pub(crate) fn sockets(processes: &ProcessList) -> impl Iterator<Item = Descriptor> {
    processes().into_iter().flat_map(|pid| {
        numbered_entries(Path::new(&format!("/proc/{pid}/fd"))).filter_map(move |(fd, link)| {
            Some(Descriptor { pid: Pid::from_raw(pid)?, fd, inode: socket_inode(&link.path())? })
        })
    })
}

/// Returns the inodes of the sockets of a container.
pub(crate) fn inodes(processes: &ProcessList) -> BTreeSet<u64> {
    sockets(processes).map(|socket| socket.inode).collect()
}

fn numbered_entries(dir: &Path) -> impl Iterator<Item = (i32, DirEntry)> + use<> {
    let entries = fs::read_dir(dir).into_iter().flatten().flatten();
    entries.filter_map(|entry| Some((entry.file_name().to_str()?.parse().ok()?, entry)))
}

/// Parses a link such as `socket:[4711]`. Following it instead could block on a file of a network file system.
fn socket_inode(link: &Path) -> Option<u64> {
    let target = fs::read_link(link).ok()?;
    target.to_str()?.strip_prefix("socket:[")?.strip_suffix(']')?.parse().ok()
}
