//! The standard streams of a process: pipes or a terminal.

use std::fs::File;
use std::io;
use std::os::fd::{AsFd, OwnedFd};

use nix::errno::Errno;
use nix::fcntl::{AT_FDCWD, OFlag, OpenHow, ResolveFlag, openat2};
use nix::sys::stat::{fstat, makedev};
use nix::unistd::{Gid, Uid, fchown, pipe2};

use crate::terminal::Terminal;
use crate::user::User;
use crate::{TerminalSize, kernel};

/// The shim's ends of the standard streams.
pub(crate) struct ParentStdio {
    pub input: Option<OwnedFd>,
    /// Standard output, or the master side of the terminal.
    pub output: OwnedFd,
    /// Standard error; `None` for a terminal.
    pub errors: Option<OwnedFd>,
}

/// The process's ends of the standard streams.
pub(crate) enum ChildStdio {
    Pipes {
        /// `None` for `/dev/null`.
        input: Option<OwnedFd>,
        output: OwnedFd,
        errors: OwnedFd,
    },
    /// The slave side of a terminal.
    Terminal(OwnedFd),
}

/// Creates pipes for a process that will run as `user`.
pub(crate) fn create_pipes(with_input: bool, user: &User) -> io::Result<(ParentStdio, ChildStdio)> {
    let (output, output_in) = pipe2(OFlag::O_CLOEXEC)?;
    let (errors, errors_in) = pipe2(OFlag::O_CLOEXEC)?;
    let (input_in, input) = if with_input {
        let (inner, outer) = pipe2(OFlag::O_CLOEXEC)?;
        set_owner(&inner, user)?;
        (Some(inner), Some(outer))
    } else {
        (None, None)
    };
    set_owner(&output_in, user)?;
    set_owner(&errors_in, user)?;
    let child = ChildStdio::Pipes { input: input_in, output: output_in, errors: errors_in };
    Ok((ParentStdio { input, output, errors: Some(errors) }, child))
}

/// Creates a terminal in the container with this root directory, for a process that will run as `user`.
pub(crate) fn create_terminal(
    root: &File,
    user: &User,
    size: Option<TerminalSize>,
) -> io::Result<(ParentStdio, ChildStdio)> {
    let Terminal { master, slave } = Terminal::open(root, user.uid, size)?;
    Ok((ParentStdio { input: None, output: master, errors: None }, ChildStdio::Terminal(slave)))
}

impl ChildStdio {
    /// Makes these the standard streams of the calling process, which is in the container.
    pub(crate) fn connect(self) -> io::Result<()> {
        match self {
            ChildStdio::Pipes { input, output, errors } => {
                let input = match input {
                    Some(input) => input,
                    // If the container has removed or replaced the device, a pipe without a writer is as empty.
                    None => open_null().or_else(|_| pipe2(OFlag::O_CLOEXEC).map(|(reader, _)| reader))?,
                };
                kernel::dup2(&input, libc::STDIN_FILENO)?;
                kernel::dup2(&output, libc::STDOUT_FILENO)?;
                kernel::dup2(&errors, libc::STDERR_FILENO)
            }
            ChildStdio::Terminal(slave) => {
                let streams = [libc::STDIN_FILENO, libc::STDOUT_FILENO, libc::STDERR_FILENO];
                streams.into_iter().try_for_each(|stream| kernel::dup2(&slave, stream))
            }
        }
    }
}

/// Makes the user the owner of a pipe, without which programs cannot open `/dev/stdout`.
fn set_owner(end: &impl AsFd, user: &User) -> io::Result<()> {
    Ok(fchown(end, Some(Uid::from_raw(user.uid)), Some(Gid::from_raw(user.gid)))?)
}

/// Opens the container's `/dev/null`. Through the host's, the container could change the mode of the device.
fn open_null() -> nix::Result<OwnedFd> {
    let flags = OFlag::O_RDONLY | OFlag::O_NONBLOCK | OFlag::O_NOCTTY | OFlag::O_CLOEXEC;
    let how = OpenHow::new().flags(flags).resolve(ResolveFlag::RESOLVE_NO_SYMLINKS);
    let null = openat2(AT_FDCWD, "/dev/null", how)?;
    if fstat(&null)?.st_rdev == makedev(1, 3) { Ok(null) } else { Err(Errno::ENODEV) }
}
