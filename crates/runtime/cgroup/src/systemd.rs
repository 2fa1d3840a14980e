//! Calls to systemd over its private socket, which works without a D-Bus daemon.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::unix::net::UnixStream;
use std::time::Duration;

use nix::sys::socket::{getsockopt, sockopt::PeerCredentials};

use crate::dbus::{self, Message, Value};

const SOCKET: &str = "/run/systemd/private";
/// The default timeout of D-Bus calls.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(25);
const UNIT_EXISTS: &str = "org.freedesktop.systemd1.UnitExists";

/// A method call of systemd's manager whose reply has not been read yet.
pub(crate) struct PendingCall(BufReader<UnixStream>);

/// Returns `true` if systemd is PID 1 of this process's PID namespace, and has the same cgroup namespace.
pub(crate) fn is_init() -> bool {
    let peer = UnixStream::connect(SOCKET).and_then(|stream| Ok(getsockopt(&stream, PeerCredentials)?));
    let namespace = |process: &str| std::fs::read_link(format!("/proc/{process}/ns/cgroup")).ok();
    peer.is_ok_and(|peer| peer.pid() == 1) && namespace("1") == namespace("self")
}

/// Returns `true` if a call may succeed when it is repeated: systemd is being executed again, or has not yet noticed
/// that the previous unit of the same name is empty.
pub(crate) fn is_transient(error: &io::Error) -> bool {
    use io::ErrorKind::{
        AlreadyExists, BrokenPipe, ConnectionRefused, ConnectionReset, NotFound, UnexpectedEof,
    };
    matches!(
        error.kind(),
        AlreadyExists | BrokenPipe | ConnectionRefused | ConnectionReset | NotFound | UnexpectedEof
    )
}

impl PendingCall {
    /// Connects as root, and sends the call.
    pub(crate) fn send(method: &str, arguments: &[Value]) -> io::Result<PendingCall> {
        let stream = UnixStream::connect(SOCKET)?;
        stream.set_read_timeout(Some(TIMEOUT))?;
        let mut stream = BufReader::new(stream);
        // The user ID is in hexadecimal ASCII. systemd would overlook a call that arrives together with `BEGIN`.
        stream.get_mut().write_all(b"\0AUTH EXTERNAL 30\r\nBEGIN\r\n")?;
        let mut answer = String::new();
        if stream.by_ref().take(256).read_line(&mut answer).map_err(name_timeout)? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        if !answer.starts_with("OK ") {
            return Err(io::Error::other(format!("authentication failed: {}", answer.trim())));
        }
        let (path, interface) = ("/org/freedesktop/systemd1", "org.freedesktop.systemd1.Manager");
        stream.get_mut().write_all(&dbus::method_call(path, interface, method, arguments))?;
        Ok(PendingCall(stream))
    }

    /// Waits for the reply, and returns its strings.
    pub(crate) fn wait_reply(&mut self) -> io::Result<Vec<String>> {
        loop {
            match dbus::read_message(&mut self.0).map_err(name_timeout)? {
                Message::Return { texts } => return Ok(texts),
                Message::Error { name, texts } => {
                    let kind =
                        if name == UNIT_EXISTS { io::ErrorKind::AlreadyExists } else { io::ErrorKind::Other };
                    return Err(io::Error::new(kind, texts.into_iter().next().unwrap_or(name)));
                }
                Message::Signal { .. } | Message::Other => {}
            }
        }
    }

    /// Waits for the end of the job that the call has created. The private socket gets all signals without a
    /// subscription.
    pub(crate) fn wait_job(mut self) -> io::Result<()> {
        let reply = self.wait_reply()?;
        loop {
            if let Message::Signal { member, texts } =
                dbus::read_message(&mut self.0).map_err(name_timeout)?
                && let ("JobRemoved", [job, _unit, result]) = (member.as_str(), texts.as_slice())
                && reply.contains(job)
            {
                let failed =
                    || io::Error::other(format!("its job has the result {result:?}; see journalctl"));
                return (result == "done").then_some(()).ok_or_else(failed);
            }
        }
    }
}

fn name_timeout(error: io::Error) -> io::Error {
    if error.kind() != io::ErrorKind::WouldBlock {
        return error;
    }
    io::Error::new(io::ErrorKind::TimedOut, format!("systemd has not answered for {} s", TIMEOUT.as_secs()))
}
