//! The freeze guard: a process that freezes a container, and thaws it at a deadline or when its connection ends.
//!
//! The container's own shim holds the deadline too, but may be of an earlier release, or blocked by the disk of its log.

use std::io;
use std::os::fd::AsFd;
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::time::{Duration, Instant};

use cgroup::Cgroups;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};

use crate::entry::send_message;
use crate::protocol::Message;

/// Sends [`Message::Done`] once the cgroup is frozen. It is frozen only once, so that the daemon can tell afterwards
/// whether the freeze has lasted.
pub(crate) fn run(mut control: UnixStream, cgroup: &Path, milliseconds: &str) -> io::Result<()> {
    let limit = Duration::from_millis(milliseconds.parse::<u64>().map_err(io::Error::other)?);
    let (cgroups, start) = (Cgroups::find(cgroup)?, Instant::now());
    leave_unit()?;
    cgroups.freeze_within(limit.saturating_sub(start.elapsed()))?;
    if send_message(&mut control, &Message::Done).is_ok() {
        let remaining =
            PollTimeout::try_from(limit.saturating_sub(start.elapsed())).unwrap_or(PollTimeout::MAX);
        // An error also ends the freeze.
        let _ended = poll(&mut [PollFd::new(control.as_fd(), PollFlags::POLLIN)], remaining);
    }
    cgroups.thaw()
}

/// Moves this process to the root cgroup, so that it survives when systemd kills all processes of the daemon's unit.
fn leave_unit() -> io::Result<()> {
    let root = Cgroups::find(Path::new("/"))?;
    for directory in root.unified_dir().into_iter().chain(root.controller_dir("name=systemd")) {
        // The root of a cgroup namespace may accept no processes.
        let _refused = std::fs::write(directory.join("cgroup.procs"), "0");
    }
    Ok(())
}
