//! Notifications about deleted nftables tables, as by `nft flush ruleset`.

use std::io;
use std::os::fd::{AsRawFd, OwnedFd, RawFd};

use nix::errno::Errno;
use nix::sys::socket::{MsgFlags, SockProtocol, recv};

use crate::reader::Messages;
use crate::socket;

const NFNLGRP_NFTABLES: u32 = 7;
const NFNL_SUBSYS_NFTABLES: u16 = 10;
const DELETE_TABLE: u16 = NFNL_SUBSYS_NFTABLES << 8 | 2;
/// The kernel joins notifications up to this size.
const RECEIVE_BYTES: usize = 8192;

/// A non-blocking subscription to the changes of nftables in the network namespace it was opened in.
#[derive(Debug)]
pub struct TableMonitor(OwnedFd);

impl TableMonitor {
    /// Subscribes in the calling thread's namespace.
    pub fn open() -> io::Result<TableMonitor> {
        socket::subscribe(SockProtocol::NetlinkNetFilter, 1 << (NFNLGRP_NFTABLES - 1)).map(Self)
    }

    /// Reads all notifications. Fails with `WouldBlock` unless a table may have been deleted.
    pub fn read_deletions(&self) -> io::Result<()> {
        let (mut buffer, mut has_deletion) = ([0; RECEIVE_BYTES], false);
        loop {
            has_deletion |= match recv(self.0.as_raw_fd(), &mut buffer, MsgFlags::empty()) {
                Ok(length) => Messages::new(&buffer[..length]).any(|message| message.kind == DELETE_TABLE),
                // Notifications were lost.
                Err(Errno::ENOBUFS) => true,
                Err(Errno::EAGAIN) if has_deletion => return Ok(()),
                Err(errno) => return Err(errno.into()),
            };
        }
    }
}

impl AsRawFd for TableMonitor {
    fn as_raw_fd(&self) -> RawFd {
        self.0.as_raw_fd()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[ignore = "needs root"]
    fn only_the_deletion_of_a_table_is_reported() {
        let test = || {
            nix::sched::unshare(nix::sched::CloneFlags::CLONE_NEWNET).unwrap();
            let monitor = TableMonitor::open().unwrap();
            ["add table ip a", "flush ruleset", "list ruleset"].map(|command| {
                assert!(std::process::Command::new("nft").arg(command).status().unwrap().success());
                monitor.read_deletions().is_ok()
            })
        };

        assert_eq!(std::thread::spawn(test).join().unwrap(), [false, true, false]);
    }
}
