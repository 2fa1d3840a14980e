//! The signals that the shim handles, through `signalfd(2)`: exits of its children, and requests to stop.

use std::io;
use std::os::fd::{AsFd, BorrowedFd};

use cgroup::Scope;
use nix::errno::Errno;
use nix::sys::signal::{SigSet, Signal};
use nix::sys::signalfd::{SfdFlags, SignalFd};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};

/// The PID and the exit code of a child; the code is 128 + n after signal n.
pub(crate) type ExitedChild = (i32, i32);

/// A signalfd that becomes readable when a child exits, or the container is to stop.
pub(crate) struct SignalWatch(SignalFd);

impl SignalWatch {
    pub(crate) fn new() -> io::Result<SignalWatch> {
        let mask =
            SigSet::from_iter([Signal::SIGCHLD, Signal::SIGTERM, Signal::try_from(Scope::STOP_SIGNAL)?]);
        mask.thread_block()?;
        Ok(SignalWatch(SignalFd::with_flags(&mask, SfdFlags::SFD_NONBLOCK | SfdFlags::SFD_CLOEXEC)?))
    }

    /// Consumes the pending signals; returns `true` if the container is to stop, as when the host shuts down.
    ///
    /// Must be called before [`reap_children`]: a child that exits later raises its signal again.
    pub(crate) fn take_stop_request(&self) -> bool {
        let mut is_requested = false;
        while let Ok(Some(signal)) = self.0.read_signal() {
            let number = signal.ssi_signo as i32;
            is_requested |= number == libc::SIGTERM || (number == Scope::STOP_SIGNAL && signal.ssi_pid == 1);
        }
        is_requested
    }
}

impl AsFd for SignalWatch {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }
}

/// Reaps all children that have exited.
pub(crate) fn reap_children() -> Vec<ExitedChild> {
    std::iter::from_fn(reap_one).collect()
}

fn reap_one() -> Option<ExitedChild> {
    loop {
        match waitpid(None, Some(WaitPidFlag::WNOHANG)) {
            Ok(WaitStatus::Exited(pid, code)) => return Some((pid.as_raw(), code)),
            Ok(WaitStatus::Signaled(pid, signal, _)) => return Some((pid.as_raw(), 128 + signal as i32)),
            Ok(WaitStatus::StillAlive) => return None,
            Ok(_) | Err(Errno::EINTR) => {}
            // There are no children.
            Err(_) => return None,
        }
    }
}
