//! The sockets that the processes of a container have open, from `/proc`.

use std::collections::BTreeSet;
use std::fs::{self, DirEntry};
use std::path::Path;

use rustix::process::Pid;

/// A file descriptor of a socket.
pub(crate) struct Descriptor {
    pub pid: Pid,
    pub fd: i32,
    pub inode: u64,
}

/// Returns the sockets of the processes in the namespace with this kind and inode.
pub(crate) fn sockets(kind: &str, namespace: u64) -> impl Iterator<Item = Descriptor> {
    numbered_entries(Path::new("/proc"))
        .filter(move |(pid, _)| namespace_of(*pid, kind) == Some(namespace))
        .flat_map(|(pid, process)| numbered_entries(&process.path().join("fd")).map(move |fd| (pid, fd)))
        .filter_map(|(pid, (fd, link))| {
            Some(Descriptor { pid: Pid::from_raw(pid)?, fd, inode: linked_inode(&link.path(), "socket")? })
        })
}

/// Returns the inodes of the sockets of the container with this process. No container shares its mount namespace.
pub(crate) fn container_inodes(pid: i32) -> BTreeSet<u64> {
    let namespace = namespace_of(pid, "mnt").into_iter();
    namespace.flat_map(|namespace| sockets("mnt", namespace)).map(|socket| socket.inode).collect()
}

fn namespace_of(pid: i32, kind: &str) -> Option<u64> {
    linked_inode(Path::new(&format!("/proc/{pid}/ns/{kind}")), kind)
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
