//! The shim's connection to its log forwarder, a child process that delivers lines to a collector.
//!
//! Name resolution, TLS and slow collectors would block the shim, which must not have threads. The forwarder's standard
//! input and output are a socket. It receives its configuration in a line of JSON, and then the entries of the log. It
//! replies with an empty line or an error, and then with notices for the log, one per line.

use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::net::Shutdown;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::process::{Child, Command};
use std::time::{Duration, Instant, SystemTime};

use crate::entry::encode;
use crate::{LineSink, LogStream, PART_BYTES};

/// The first argument of the forwarder.
pub const SUBCOMMAND: &str = "log-forwarder";
/// The second argument of a forwarder that replaces another one, and so must not fail without its collector.
pub const RESTARTED: &str = "restarted";
/// The exit status of a forwarder that cannot connect to its collector.
pub const EXIT_NOT_CONNECTED: u8 = 3;
/// The time that a forwarder has for the remaining lines after the container has exited.
pub const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);

/// Longer than the forwarder's attempts to connect.
const START_TIMEOUT: Duration = Duration::from_secs(30);
const RESTART_INTERVAL: Duration = Duration::from_secs(1);

/// A log forwarder, which is restarted if it exits.
pub struct Forwarder {
    config: Vec<u8>,
    process: Option<Process>,
    started_at: Instant,
    /// What the socket has not accepted yet.
    pending: Vec<u8>,
    /// Notices, the last of which may be incomplete.
    notices: Vec<u8>,
    /// The number of lines for which there was no forwarder.
    lost: usize,
}

struct Process {
    child: Child,
    socket: UnixStream,
}

impl Forwarder {
    /// Executes this binary as a forwarder, and waits until it is connected to its collector. If it cannot connect, the
    /// error has the kind `NotConnected`.
    pub fn start(config: &serde_json::Value) -> io::Result<Forwarder> {
        let config = format!("{config}\n").into_bytes();
        let mut process = Process::spawn(&[])?;
        process.socket.set_read_timeout(Some(START_TIMEOUT))?;
        process.socket.write_all(&config)?;
        let (mut reply, mut first) = (String::new(), [0]);
        let timed_out = |_| io::Error::other("the log forwarder did not answer");
        process.socket.read_exact(&mut first).map_err(timed_out)?;
        if first != *b"\n" {
            first.chain(&process.socket).read_to_string(&mut reply)?;
            let is_unreachable = process.child.wait()?.code() == Some(i32::from(EXIT_NOT_CONNECTED));
            let kind = if is_unreachable { io::ErrorKind::NotConnected } else { io::ErrorKind::Other };
            return Err(io::Error::new(kind, reply.trim_end()));
        }
        process.socket.set_nonblocking(true)?;
        let (pending, notices) = (Vec::new(), Vec::new());
        Ok(Forwarder {
            config,
            process: Some(process),
            started_at: Instant::now(),
            pending,
            notices,
            lost: 0,
        })
    }

    /// Returns the socket to poll.
    pub fn socket(&self) -> Option<BorrowedFd<'_>> {
        self.process.as_ref().map(|process| process.socket.as_fd())
    }

    /// Returns `true` if the forwarder is behind. No further output is to be read until the socket is writable.
    pub fn is_full(&self) -> bool {
        !self.pending.is_empty()
    }

    /// Sends pending lines and receives notices, without blocking.
    pub(crate) fn exchange(&mut self) {
        self.flush();
        let Some(process) = &mut self.process else { return };
        let result = process.socket.read_to_end(&mut self.notices);
        if !result.is_err_and(|error| error.kind() == io::ErrorKind::WouldBlock) {
            // The shim reaps it with its other children.
            self.process = None;
            self.pending = Vec::new();
            self.notices.extend(b"the log forwarder has exited; the lines in its buffer are lost\n");
        }
    }

    /// Takes the complete notices.
    pub(crate) fn take_notices(&mut self) -> Vec<String> {
        let end = self.notices.iter().rposition(|byte| *byte == b'\n').map_or(0, |end| end + 1);
        let text: Vec<u8> = self.notices.drain(..end).collect();
        String::from_utf8_lossy(&text).lines().filter(|line| !line.is_empty()).map(str::to_owned).collect()
    }

    /// Sends the remaining lines, and waits a limited time until the forwarder has delivered them.
    pub(crate) fn finish(&mut self) {
        self.report_lost();
        let Some(Process { mut child, mut socket }) = self.process.take() else { return };
        let mut drain = || {
            socket.set_nonblocking(false)?;
            // The forwarder itself gives up earlier, and reports what it has left.
            socket.set_read_timeout(Some(DRAIN_TIMEOUT + RESTART_INTERVAL))?;
            write_within(&mut socket, &self.pending, DRAIN_TIMEOUT)?;
            socket.shutdown(Shutdown::Write)?;
            socket.read_to_end(&mut self.notices)
        };
        if drain().is_err() {
            self.notices.extend(b"the last lines were not delivered to the log collector in time\n");
            // Fails only if it has exited.
            let _ = child.kill();
        }
        let _ = child.wait();
    }

    fn flush(&mut self) {
        let Some(process) = &mut self.process else { return };
        // After an error, the socket becomes writable again, or is closed.
        while !self.pending.is_empty() {
            let Ok(count @ 1..) = process.socket.write(&self.pending) else { return };
            self.pending.drain(..count);
        }
        self.pending = Vec::new();
    }

    fn restart(&mut self) {
        self.started_at = Instant::now();
        let process = Process::spawn(&[RESTARTED]);
        self.process = process.ok().filter(|process| process.socket.set_nonblocking(true).is_ok());
        if self.process.is_some() {
            self.pending.clone_from(&self.config);
            self.report_lost();
        }
    }

    fn report_lost(&mut self) {
        let lost = std::mem::take(&mut self.lost);
        if lost > 0 {
            self.notices.extend(format!("{lost} lines were dropped without a log forwarder\n").bytes());
        }
    }
}

impl LineSink for Forwarder {
    fn write<'a>(&mut self, stream: LogStream, lines: impl Iterator<Item = &'a [u8]> + Clone) {
        if self.process.is_none() && self.started_at.elapsed() >= RESTART_INTERVAL {
            self.restart();
        }
        if self.process.is_none() {
            self.lost += lines.count();
            return;
        }
        let at = SystemTime::now();
        lines.for_each(|line| encode(&mut self.pending, stream, at, line, &BTreeMap::new()));
        self.flush();
    }
}

impl Process {
    fn spawn(args: &[&str]) -> io::Result<Process> {
        let (socket, theirs) = UnixStream::pair()?;
        // The file of the shim, even after an upgrade, so that both have the same version.
        let mut command = Command::new("/proc/self/exe");
        command.arg0("drover").arg(SUBCOMMAND).args(args);
        command.stdin(OwnedFd::from(theirs.try_clone()?)).stdout(OwnedFd::from(theirs));
        Ok(Process { child: command.spawn()?, socket })
    }
}

/// Writes all bytes within a time. The timeout of a socket begins again whenever it accepts some.
fn write_within(socket: &mut UnixStream, mut bytes: &[u8], timeout: Duration) -> io::Result<()> {
    let started = Instant::now();
    while !bytes.is_empty() {
        // A timeout of zero is an error.
        socket.set_write_timeout(Some(timeout.saturating_sub(started.elapsed())))?;
        bytes = &bytes[socket.write(&bytes[..bytes.len().min(PART_BYTES)])?..];
    }
    Ok(())
}
