//! The protocols of systemd: socket activation, and `sd_notify(3)`, so that later units start when the Engine API answers.

use std::ffi::OsStr;
use std::io;
use std::os::fd::OwnedFd;
use std::os::linux::net::SocketAddrExt;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::{SocketAddr, UnixDatagram};

/// Reports that the daemon is ready, if a service manager has asked for it.
pub fn notify_ready() {
    if let Some(socket) = std::env::var_os("NOTIFY_SOCKET")
        && let Err(error) = notify(&socket, "READY=1")
    {
        tracing::warn!(%error, "cannot notify systemd");
    }
}

fn notify(socket: &OsStr, state: &str) -> io::Result<()> {
    let address = match socket.as_bytes() {
        [b'@', name @ ..] => SocketAddr::from_abstract_name(name)?,
        _ => SocketAddr::from_pathname(socket)?,
    };
    UnixDatagram::unbound()?.send_to_addr(state.as_bytes(), &address).map(drop)
}

/// Returns the descriptors that systemd opened for this daemon.
pub fn passed_descriptors() -> Vec<OwnedFd> {
    let [pid, count] = ["LISTEN_PID", "LISTEN_FDS"].map(|name| std::env::var(name).unwrap_or_default());
    network::inherited_sockets(listen_fds(&pid, &count, std::process::id()))
}

/// Returns how many sockets are for the process with this id, and not for the one that started it.
fn listen_fds(pid: &str, count: &str, own_pid: u32) -> u16 {
    if pid.parse() == Ok(own_pid) { count.parse().unwrap_or(0) } else { 0 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn abstract_sockets_are_notified() {
        let name = format!("drover-notify-test-{}", std::process::id());
        let manager = UnixDatagram::bind_addr(&SocketAddr::from_abstract_name(&name).unwrap()).unwrap();

        notify(OsStr::new(&format!("@{name}")), "READY=1").unwrap();

        let mut message = [0; 16];
        let length = manager.recv(&mut message).unwrap();
        assert_eq!(&message[..length], b"READY=1");
    }

    #[test]
    fn sockets_of_systemd_are_for_the_process_that_it_started() {
        for (pid, count, expected) in [("7", "2", 2), ("8", "2", 0), ("", "", 0), ("7", "x", 0)] {
            assert_eq!(listen_fds(pid, count, 7), expected, "{pid} {count}");
        }
    }
}
