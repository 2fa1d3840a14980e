//! Process file descriptors.

use std::io;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, FromRawFd, OwnedFd, RawFd};
use std::time::{Duration, Instant};

use libc::c_void;
use nix::poll::PollFlags;

use crate::kernel::{check, wait_event};

/// A process file descriptor (`pidfd_open(2)`), which stays valid when the PID is reused.
#[derive(Debug)]
pub struct Pidfd(OwnedFd);

impl Pidfd {
    /// Opens the process with this PID.
    pub fn open(pid: i32) -> io::Result<Pidfd> {
        // SAFETY: no memory is passed; a returned descriptor is new, and nothing else owns it.
        let fd = check(unsafe { libc::syscall(libc::SYS_pidfd_open, pid, 0) })?;
        // SAFETY: as above.
        Ok(Pidfd(unsafe { OwnedFd::from_raw_fd(fd as RawFd) }))
    }

    /// Sends a signal.
    pub fn signal(&self, signal: i32) -> io::Result<()> {
        let none = std::ptr::null::<c_void>();
        // SAFETY: a null `siginfo` is allowed, and the descriptor is open.
        check(unsafe { libc::syscall(libc::SYS_pidfd_send_signal, self.0.as_raw_fd(), signal, none, 0) })?;
        Ok(())
    }

    /// Waits until the process has exited or the timeout has passed; both are a success.
    pub fn wait_exit(&self, timeout: Duration) -> io::Result<()> {
        wait_event(self.0.as_fd(), PollFlags::POLLIN, Instant::now() + timeout)
    }
}

impl AsFd for Pidfd {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.0.as_fd()
    }
}

impl AsRawFd for Pidfd {
    fn as_raw_fd(&self) -> RawFd {
        self.0.as_raw_fd()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc;
    use std::thread;

    use super::*;

    extern "C" fn ignore(_: libc::c_int) {}

    #[test]
    fn signals_do_not_end_the_wait() {
        // SAFETY: the handler does nothing.
        unsafe { libc::signal(libc::SIGUSR1, ignore as *const () as libc::sighandler_t) };
        let process = Pidfd::open(std::process::id() as i32).unwrap();
        let (sender, receiver) = mpsc::channel();

        let waiting = thread::spawn(move || {
            // SAFETY: no memory is passed.
            sender.send(unsafe { libc::gettid() }).unwrap();
            process.wait_exit(Duration::from_millis(100))
        });
        let thread = receiver.recv().unwrap();
        while !waiting.is_finished() {
            // SAFETY: no memory is passed.
            unsafe { libc::syscall(libc::SYS_tgkill, std::process::id(), thread, libc::SIGUSR1) };
            thread::sleep(Duration::from_millis(1));
        }

        waiting.join().unwrap().unwrap();
    }
}
