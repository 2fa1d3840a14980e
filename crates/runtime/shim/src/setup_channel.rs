//! The channel between the shim and a process of the container that sets itself up.
//!
//! The process sends [`READY`] when only its program is left to be executed, or a [`Failure`] as JSON. `execve(2)`
//! closes its end: end of file after [`READY`] means that the program was executed. If the process has created another
//! one for the program, it also sends that one's PID.

use std::io::{self, Read, Write};
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, RawFd};
use std::os::unix::net::UnixStream;

use serde::Deserialize;

use crate::attached_client::is_retryable;
use crate::protocol::{Failure, setup_failure};

/// White space, which may precede JSON.
const READY: u8 = b'\n';
const START: u8 = b'\n';

/// The end of the shim.
pub(crate) struct SetupMonitor {
    stream: UnixStream,
    received: Vec<u8>,
}

/// The end of the process.
pub(crate) struct SetupReporter(UnixStream);

#[derive(Deserialize)]
#[serde(untagged)]
enum Report {
    Pid(i32),
    Failure(Failure),
}

pub(crate) fn setup_channel() -> io::Result<(SetupMonitor, SetupReporter)> {
    let (monitor, reporter) = UnixStream::pair()?;
    Ok((SetupMonitor { stream: monitor, received: Vec::new() }, SetupReporter(reporter)))
}

impl SetupReporter {
    /// Reports that only the program is left to be executed.
    pub(crate) fn report_ready(&mut self) -> io::Result<()> {
        self.0.write_all(&[READY])
    }

    /// Reports the PID of the process that will execute the program. Its own reports may come earlier.
    pub(crate) fn report_pid(&mut self, pid: i32) -> io::Result<()> {
        self.0.write_all(format!("{pid} ").as_bytes())
    }

    /// Blocks until the shim requests the start of the program.
    pub(crate) fn wait_start(&mut self) -> io::Result<()> {
        self.0.read_exact(&mut [0])
    }

    pub(crate) fn report_failure(&mut self, failure: &Failure) {
        let text = serde_json::to_vec(failure).expect("strings and numbers always have a JSON form");
        // The write fails only if the shim has exited, and then nobody needs the report.
        let _ = self.0.write_all(&text);
    }
}

impl AsRawFd for SetupReporter {
    fn as_raw_fd(&self) -> RawFd {
        self.0.as_raw_fd()
    }
}

impl SetupMonitor {
    /// Blocks until the process is ready or has failed.
    pub(crate) fn wait_ready(&mut self) -> Result<(), Failure> {
        let mut first = [0];
        if self.stream.read_exact(&mut first).is_ok() {
            self.received.extend(first);
        }
        if self.received == [READY] { Ok(()) } else { self.wait_executed() }
    }

    /// Requests the start of the program, and blocks until it is executed or has failed.
    pub(crate) fn start(&mut self) -> Result<(), Failure> {
        // If the process has exited, its outcome says so.
        let _ = self.stream.write_all(&[START]);
        self.wait_executed()
    }

    fn wait_executed(&mut self) -> Result<(), Failure> {
        // A read error leaves an incomplete report, which is ignored.
        let _ = self.stream.read_to_end(&mut self.received);
        outcome(&self.received).map(drop)
    }

    pub(crate) fn set_nonblocking(&self) -> io::Result<()> {
        self.stream.set_nonblocking(true)
    }

    /// Reads what has arrived; returns the reported PID or the failure once the channel is closed, `None` before.
    pub(crate) fn poll_executed(&mut self) -> Option<Result<i32, Failure>> {
        match self.stream.read_to_end(&mut self.received) {
            Err(error) if is_retryable(&error) => None,
            Ok(_) | Err(_) => Some(outcome(&self.received).and_then(|pid| pid.ok_or_else(killed))),
        }
    }
}

impl AsFd for SetupMonitor {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.stream.as_fd()
    }
}

/// Interprets everything that was sent; returns the PID if there is one.
fn outcome(received: &[u8]) -> Result<Option<i32>, Failure> {
    let mut pid = None;
    for report in serde_json::Deserializer::from_slice(received).into_iter::<Report>() {
        match report.map_err(|_| killed())? {
            Report::Pid(reported) => pid = Some(reported),
            // With an init process there are two reporters; the first failure is the cause.
            Report::Failure(failure) => return Err(failure),
        }
    }
    if received.contains(&READY) { Ok(pid) } else { Err(killed()) }
}

fn killed() -> Failure {
    setup_failure("the process was killed before it executed its program")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn program_is_executed_if_nothing_follows_ready() {
        let failure = || setup_failure("no");
        let text = serde_json::to_string(&failure()).unwrap();

        assert_eq!(outcome(b"\n"), Ok(None));
        assert_eq!(outcome(text.as_bytes()), Err(failure()));
        assert_eq!(outcome(format!("\n{text}{text}").as_bytes()), Err(failure()));
        assert_eq!(outcome(b"7 \n"), Ok(Some(7)));
        assert_eq!(outcome(b"\n7 "), Ok(Some(7)));
        assert_eq!(outcome(format!("{text}7 ").as_bytes()), Err(failure()));
        assert_eq!(outcome(format!("7 \n{text}").as_bytes()), Err(failure()));
        assert!(outcome(b"").is_err());
        assert!(outcome(b"7 ").is_err());
        assert!(outcome(&text.as_bytes()[..5]).is_err());
    }

    #[test]
    fn process_waits_for_its_start() {
        let (mut monitor, mut reporter) = setup_channel().unwrap();
        let process = std::thread::spawn(move || {
            reporter.report_ready().unwrap();
            reporter.wait_start().unwrap();
        });

        assert_eq!(monitor.wait_ready(), Ok(()));
        assert!(!process.is_finished());
        assert_eq!(monitor.start(), Ok(()));
        process.join().unwrap();
    }
}
