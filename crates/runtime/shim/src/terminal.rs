//! Pseudoterminals of a container's processes.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::fd::{AsFd, AsRawFd, OwnedFd};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;

use nix::sys::stat::fstat;
use nix::sys::statfs::{DEVPTS_SUPER_MAGIC, fstatfs};
use nix::unistd::{Uid, fchown};

use crate::kernel::{self, open_in_root};
use crate::{TerminalSize, detached_mount, prepared_mount};

const MULTIPLEXER: &str = "/dev/pts/ptmx";
const CONSOLE: &str = "/dev/console";

/// A new pseudoterminal.
pub(crate) struct Terminal {
    /// The master side, which belongs to the shim.
    pub master: OwnedFd,
    /// The slave side, which belongs to the process.
    pub slave: OwnedFd,
}

impl Terminal {
    /// Creates a pseudoterminal in the container with this root directory, for a process with this user ID.
    pub(crate) fn open(root: &File, uid: u32, size: Option<TerminalSize>) -> io::Result<Terminal> {
        let multiplexer = open_in_root(root, Path::new(MULTIPLEXER), libc::O_PATH)?;
        // The container may have replaced it, and opening another device could have side effects on the host.
        if fstatfs(&multiplexer)?.filesystem_type() != DEVPTS_SUPER_MAGIC {
            return Err(io::Error::other(format!("{MULTIPLEXER} of the container is not that of a devpts")));
        }
        let master = open_terminal(Path::new(&format!("/proc/self/fd/{}", multiplexer.as_raw_fd())))?;
        kernel::unlock_terminal(&master)?;
        let slave = kernel::open_pty_peer(&master)?;
        if uid != 0 {
            // Programs may open `/dev/stdout`, which requires access to the terminal device.
            fchown(&slave, Some(Uid::from_raw(uid)), None)?;
        }
        if let Some(size) = size {
            kernel::set_window_size(&master, size)?;
        }
        Ok(Terminal { master: master.into(), slave })
    }
}

/// Opens a slave side again in the mount namespace of this process, where `ttyname(3)` then finds it, and binds it to
/// `/dev/console`.
pub(crate) fn open_console(slave: &impl AsFd) -> io::Result<OwnedFd> {
    let number = libc::minor(fstat(slave)?.st_rdev);
    let console = open_terminal(Path::new(&format!("/dev/pts/{number}")))?;
    let tree = detached_mount::DetachedMount::of(&console, detached_mount::Depth::Top)?;
    let root = File::open("/")?;
    prepared_mount::attach(&root, Path::new(CONSOLE), prepared_mount::MountpointType::File, &tree)
        .map_err(io::Error::other)?;
    Ok(console.into())
}

fn open_terminal(path: &Path) -> io::Result<File> {
    OpenOptions::new().read(true).write(true).custom_flags(libc::O_NOCTTY).open(path)
}
