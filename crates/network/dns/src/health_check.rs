//! Tells the queries of a health check from those of the container's program, by the process that has the socket.

use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use crate::message::Transport;

/// The properties by which the processes of a container's health check are recognized.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HealthCheck {
    /// The network namespace of the container.
    pub namespace: PathBuf,
    /// An entry of their environment, as `NAME=VALUE`.
    pub variable: &'static str,
}

impl HealthCheck {
    /// Returns `true` if one of its processes has a socket with this local port. Blocks, for one `stat` per process of the host.
    pub(crate) fn has_port(&self, transport: Transport, port: u16) -> bool {
        let identity = |path: &Path| fs::metadata(path).ok().map(|it| (it.dev(), it.ino()));
        let Some(namespace) = identity(&self.namespace) else { return false };
        entries(Path::new("/proc")).any(|process| {
            identity(&process.join("ns/net")) == Some(namespace)
                && self.has_process(&process)
                && has_socket(&process, transport, port)
        })
    }

    fn has_process(&self, process: &Path) -> bool {
        let variables = fs::read(process.join("environ")).unwrap_or_default();
        variables.split(|byte| *byte == 0).any(|variable| variable == self.variable.as_bytes())
    }
}

fn has_socket(process: &Path, transport: Transport, port: u16) -> bool {
    let tables = match transport {
        Transport::Udp => ["net/udp", "net/udp6"],
        Transport::Tcp => ["net/tcp", "net/tcp6"],
    };
    let rows = tables.map(|table| fs::read_to_string(process.join(table)).unwrap_or_default()).concat();
    let sockets: Vec<PathBuf> = rows.lines().filter_map(|row| socket_link(row, port)).collect();
    entries(&process.join("fd")).any(|path| fs::read_link(path).is_ok_and(|link| sockets.contains(&link)))
}

/// Returns the link target of the descriptors of a socket in a table of `/proc/net`, if it has this local port.
fn socket_link(row: &str, port: u16) -> Option<PathBuf> {
    let columns: Vec<&str> = row.split_whitespace().collect();
    let ((_, local_port), inode) = (columns.get(1)?.split_once(':')?, columns.get(9)?);
    (u16::from_str_radix(local_port, 16) == Ok(port)).then(|| format!("socket:[{inode}]").into())
}

/// Lists a directory. That of a process which has exited is empty.
fn entries(directory: &Path) -> impl Iterator<Item = PathBuf> + use<> {
    fs::read_dir(directory).into_iter().flatten().map_while(Result::ok).map(|entry| entry.path())
}
