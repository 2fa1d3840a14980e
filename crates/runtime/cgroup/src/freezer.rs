//! The cgroup freezer: suspends and resumes all processes of a container.

use std::fs::{self, File};
use std::io::{self, Read, Seek, Write};
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use nix::errno::Errno;
use nix::poll::PollFlags;

use crate::Cgroups;
use crate::kernel::wait_event;

/// A process in uninterruptible sleep can keep its cgroup from freezing.
const FREEZE_TIMEOUT: Duration = Duration::from_secs(10);
/// Version 1 does not notify when a cgroup has frozen, and may need to be told again.
const RETRY_INTERVAL: Duration = Duration::from_millis(1);

/// The control files of the freezer.
enum Freezer {
    Version1 { state: PathBuf },
    Version2 { freeze: PathBuf, events: PathBuf },
}

impl Cgroups {
    /// Freezes all processes and waits until the kernel reports them frozen. Thaws them again if that takes too long.
    pub fn freeze(&self) -> io::Result<()> {
        self.freeze_within(FREEZE_TIMEOUT)
    }

    /// Like [`Cgroups::freeze`], with a shorter timeout.
    pub fn freeze_within(&self, timeout: Duration) -> io::Result<()> {
        let freezer = self.freezer()?;
        freezer.freeze(timeout.min(FREEZE_TIMEOUT)).inspect_err(|_| {
            // The first error is the one to report.
            let _ = freezer.thaw();
        })
    }

    /// Thaws all processes. Idempotent; succeeds if the cgroup is gone.
    pub fn thaw(&self) -> io::Result<()> {
        match self.freezer().and_then(|freezer| freezer.thaw()) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            other => other,
        }
    }

    /// Returns `true` if the cgroups are frozen or being frozen.
    pub fn is_frozen(&self) -> bool {
        self.freezer().is_ok_and(|freezer| match freezer {
            Freezer::Version1 { state } => read(&state).is_ok_and(|state| state != "THAWED"),
            Freezer::Version2 { freeze, .. } => read(&freeze).is_ok_and(|state| state == "1"),
        })
    }

    /// Returns the freezer; version 2 is preferred, since processes that it has frozen can still be killed.
    fn freezer(&self) -> io::Result<Freezer> {
        let of_version_2 = self.version_2().map(|cgroup| cgroup.dir);
        if let Some(dir) = of_version_2.filter(|dir| dir.join("cgroup.freeze").exists()) {
            return Ok(Freezer::Version2 {
                freeze: dir.join("cgroup.freeze"),
                events: dir.join("cgroup.events"),
            });
        }
        match self.controller_dir("freezer") {
            Some(dir) => Ok(Freezer::Version1 { state: dir.join("freezer.state") }),
            None if !self.exist() => Err(io::ErrorKind::NotFound.into()),
            None => Err(io::Error::new(io::ErrorKind::Unsupported, "this host has no cgroup freezer")),
        }
    }
}

impl Freezer {
    fn freeze(&self, timeout: Duration) -> io::Result<()> {
        let end = Instant::now() + timeout;
        match self {
            Freezer::Version1 { state } => loop {
                write(state, "FROZEN")?;
                if read(state)? == "FROZEN" {
                    return Ok(());
                }
                if Instant::now() >= end {
                    return Err(timeout_error(state, timeout));
                }
                std::thread::sleep(RETRY_INTERVAL);
            },
            Freezer::Version2 { freeze, events } => {
                let file = File::open(events)?;
                write(freeze, "1")?;
                await_event(file, "frozen 1", end)?
                    .then_some(())
                    .ok_or_else(|| timeout_error(events, timeout))
            }
        }
    }

    fn thaw(&self) -> io::Result<()> {
        match self {
            Freezer::Version1 { state } => write(state, "THAWED"),
            Freezer::Version2 { freeze, .. } => write(freeze, "0"),
        }
    }
}

/// Waits until a file such as `cgroup.events` has a line; returns `false` on timeout.
fn await_event(mut file: File, line: &str, end: Instant) -> io::Result<bool> {
    loop {
        let mut text = String::new();
        file.rewind()?;
        file.read_to_string(&mut text)?;
        if text.lines().any(|found| found == line) {
            return Ok(true);
        }
        if Instant::now() >= end {
            return Ok(false);
        }
        wait_event(file.as_fd(), PollFlags::POLLPRI, end)?;
    }
}

fn timeout_error(file: &Path, timeout: Duration) -> io::Error {
    let seconds = timeout.as_secs_f64().ceil();
    io::Error::new(
        io::ErrorKind::TimedOut,
        format!("{} does not report a frozen cgroup after {seconds} s", file.display()),
    )
}

fn write(path: &Path, value: &str) -> io::Result<()> {
    fs::OpenOptions::new().write(true).open(path)?.write_all(value.as_bytes()).map_err(removed)
}

fn read(path: &Path) -> io::Result<String> {
    Ok(fs::read_to_string(path).map_err(removed)?.trim().to_owned())
}

/// Maps `ENODEV`, which a file of a removed cgroup returns if it was opened before, to `NotFound`.
fn removed(error: io::Error) -> io::Error {
    if error.raw_os_error() == Some(Errno::ENODEV as i32) { io::ErrorKind::NotFound.into() } else { error }
}
