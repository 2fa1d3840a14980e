//! Tells the queries of a health check from those of the container's program, by the process that has the socket.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::message::Transport;

/// The properties by which the processes of a container's health check are recognized.
#[derive(Clone, derive_more::Debug)]
#[debug("HealthCheck {{ variable: {variable:?}, .. }}")]
pub struct HealthCheck {
    /// Returns the PIDs of the container.
    pub processes: Arc<dyn Fn() -> Vec<i32> + Send + Sync>,
    /// An entry of their environment, as `NAME=VALUE`.
    pub variable: &'static str,
}

impl HealthCheck {
    /// Returns `true` if one of its processes has a socket with this local port. Blocks.
    pub(crate) fn has_port(&self, transport: Transport, port: u16) -> bool {
        let mut processes = (self.processes)().into_iter().map(|pid| PathBuf::from(format!("/proc/{pid}")));
        processes.any(|process| self.has_process(&process) && has_socket(&process, transport, port))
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

#[cfg(test)]
mod tests {
    use std::io::Read;
    use std::net::UdpSocket;
    use std::os::fd::OwnedFd;
    use std::process::{Command, Stdio};

    use super::*;

    #[test]
    fn only_the_processes_of_the_container_are_searched_for_a_socket() {
        let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
        let port = socket.local_addr().unwrap().port();
        let mut command = Command::new("sh");
        command.args(["-c", "echo; read line"]).env("PROBE", "1");
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(OwnedFd::from(socket));
        let mut process = command.spawn().unwrap();
        process.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
        let pid = i32::try_from(process.id()).unwrap();

        let found =
            [(vec![pid], "PROBE=1"), (vec![pid], "PROBE=2"), (vec![], "PROBE=1")].map(|(pids, variable)| {
                HealthCheck { processes: Arc::new(move || pids.clone()), variable }
                    .has_port(Transport::Udp, port)
            });

        process.wait().unwrap();
        assert_eq!(found, [true, false, false]);
    }
}
