//! `docker-init`: a minimal init process for containers with `--init`, which forwards signals and reaps zombies.
//!
//! It is this binary again, bound read-only into the container, so that the image needs no extra program. A mere copy
//! of the shim would do the same, but the kernel hides its `/proc/1/fd` from the container's other processes, which
//! write to the container's log through it.
//!
//! A dynamically linked binary cannot be executed there: the image may lack its loader and libraries, or have others.
//! The copy of the shim serves then, without that access to the log.

use std::convert::Infallible;
use std::ffi::{CString, OsStr, OsString};
use std::io;
use std::path::Path;
use std::process::ExitCode;

use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::{Pid, execve};

use crate::detached_mount::{Depth, DetachedMount, flags};
use crate::error::SetupError;
use crate::prepared_mount::{self, MountpointType, PreparedMount};
use crate::{diagnostic, kernel};

/// The path in the container, as in Docker.
pub(crate) const PATH: &str = "/sbin/docker-init";
const NAME: &str = "docker-init";
/// Whether this binary can be executed in any container.
const IS_STATIC: bool = cfg!(target_feature = "crt-static");

/// Returns `true` if this binary was executed as `docker-init`.
pub fn is_init(name: &OsStr) -> bool {
    Path::new(name).file_name() == Some(OsStr::new(NAME))
}

/// Runs the init process of a container until its program exits. Returns the exit code of the program, or 128 + n
/// after signal n.
///
/// Expects the arguments after the program name. Must be called before any thread is started, and before any large
/// allocation.
pub fn init_main(mut args: impl Iterator<Item = OsString>) -> ExitCode {
    // The container must not inherit any descriptor of the shim.
    kernel::close_all_but_standard();
    let child = args.next().and_then(|arg| arg.to_str()?.parse().ok());
    let Some(child) = child.filter(|child| *child > 1) else {
        diagnostic::warn(format_args!(
            "{NAME}: the PID of the program is missing; only a container's start can run this program"
        ));
        return ExitCode::FAILURE;
    };
    ExitCode::from(serve(Pid::from_raw(child)))
}

/// Prepares the mount of this binary in a container, if it can be executed there.
pub(crate) fn init_mount(binary: &Path) -> Result<Option<PreparedMount>, SetupError> {
    if !IS_STATIC {
        return Ok(None);
    }
    let failed = |error| SetupError::io(format!("mount {PATH}"), error);
    let tree =
        DetachedMount::of(&prepared_mount::open(binary).map_err(failed)?, Depth::Top).map_err(failed)?;
    tree.set_propagation(libc::MS_PRIVATE, Depth::Top).map_err(failed)?;
    tree.set_attributes(flags::READ_ONLY | flags::NO_SUID | flags::NO_DEV, Depth::Top).map_err(failed)?;
    Ok(Some(PreparedMount { target: PATH.into(), mountpoint_type: MountpointType::File, tree }))
}

/// The role of a process after the fork.
pub(crate) enum ForkRole {
    /// The process that executes the container's program.
    Program,
    /// PID 1 of the container, with the PID of its child.
    Init(i32),
}

/// Forks the process that will execute the program. Signals are blocked, so that none is lost before PID 1 forwards
/// them.
pub(crate) fn fork_program(has_terminal: bool) -> io::Result<ForkRole> {
    kernel::block_signals()?;
    // SAFETY: this is a copy of the shim, which has one thread.
    match unsafe { kernel::fork() }? {
        0 => {
            // The program gets its own process group in the foreground: signals from the terminal would otherwise
            // reach it twice, directly and through PID 1.
            kernel::lead_process_group(has_terminal)?;
            kernel::reset_signals();
            Ok(ForkRole::Program)
        }
        child => Ok(ForkRole::Init(child)),
    }
}

/// Executes `docker-init` as PID 1. Returns only on failure, after the program has been killed.
pub(crate) fn execute(child: i32, args: &[String], env: &[String]) -> io::Error {
    let result = kernel::die_with_parent().and_then(|()| {
        if !IS_STATIC {
            return serve_unexecuted(child);
        }
        let own_args = [PATH.to_owned(), child.to_string(), "--".to_owned()];
        let text = |text: &String| CString::new(text.as_bytes());
        let args: Vec<CString> = own_args.iter().chain(args).map(text).collect::<Result<_, _>>()?;
        let env: Vec<CString> = env.iter().map(text).collect::<Result<_, _>>()?;
        Ok(execve(&args[0], &args, &env)?)
    });
    // The PID cannot be reused, since the child has not been reaped.
    let _ = kernel::kill(child, libc::SIGKILL);
    result.map(|never: Infallible| match never {}).unwrap_or_else(|error| error)
}

/// Serves as the first process in the memory of the shim's copy; returns only what went wrong before.
fn serve_unexecuted(child: i32) -> io::Result<Infallible> {
    // The container must not read that memory, nor open the binary of the host as `/proc/1/exe`.
    kernel::forbid_tracing()?;
    // Among them is the pipe whose end tells the shim that all went well.
    kernel::close_all_but_standard();
    std::process::exit(serve(Pid::from_raw(child)).into())
}

/// Forwards signals and reaps orphans until the program ends; returns the exit code.
fn serve(child: Pid) -> u8 {
    if let Err(error) = kernel::block_signals() {
        diagnostic::warn(format_args!("{NAME}: block signals: {error}"));
        return 1;
    }
    loop {
        if let Some(code) = reap(child) {
            return code;
        }
        match kernel::wait_for_signal() {
            Ok(libc::SIGCHLD) | Err(_) => {}
            // The program may have just exited, which the next iteration handles.
            Ok(signal) => drop(kernel::kill(child.as_raw(), signal)),
        }
    }
}

/// Reaps all exited children; returns the exit code of the program if it is one of them.
fn reap(child: Pid) -> Option<u8> {
    loop {
        match waitpid(None, Some(WaitPidFlag::WNOHANG)) {
            Ok(WaitStatus::Exited(pid, code)) if pid == child => return Some(code as u8),
            Ok(WaitStatus::Signaled(pid, signal, _)) if pid == child => return Some(128 + signal as u8),
            Ok(WaitStatus::StillAlive) | Err(nix::errno::Errno::ECHILD) => return None,
            Ok(_) | Err(_) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn init_mode_is_selected_only_by_the_program_name() {
        for (name, expected) in [
            ("/sbin/docker-init", true),
            ("docker-init", true),
            ("drover", false),
            ("/docker-init/drover", false),
            ("", false),
        ] {
            assert_eq!(is_init(OsStr::new(name)), expected, "{name}");
        }
    }
}
