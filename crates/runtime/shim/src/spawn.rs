//! Creation of processes in the namespaces and cgroups of a container.

use std::convert::Infallible;
use std::fs::File;
use std::io;
use std::os::fd::BorrowedFd;

use nix::sched::{CloneFlags, setns};

use crate::kernel;
use crate::protocol::Failure;
use crate::setup_channel::{SetupMonitor, SetupReporter, setup_channel};

/// Where a process is created.
pub(crate) struct Destination<'a> {
    /// The namespaces that are created with it.
    pub new_namespaces: CloneFlags,
    /// An existing PID namespace.
    pub pid_namespace: Option<&'a File>,
    /// The directory of a version 2 cgroup.
    pub cgroup: Option<BorrowedFd<'a>>,
}

/// Exits this process when dropped, so that a child never continues as a second shim, even after a panic.
struct ExitGuard;

impl Drop for ExitGuard {
    fn drop(&mut self) {
        std::process::exit(1);
    }
}

/// Creates a child process, which calls `set_up` and is expected to execute a program there.
pub(crate) fn spawn(
    destination: &Destination<'_>,
    set_up: impl FnOnce(&mut SetupReporter) -> Result<Infallible, Failure>,
) -> io::Result<(i32, SetupMonitor)> {
    let (monitor, mut reporter) = setup_channel()?;
    // A process cannot change its own PID namespace, but that of its later children.
    let own_namespace = match destination.pid_namespace {
        Some(namespace) => {
            let original = File::open("/proc/self/ns/pid")?;
            setns(namespace, CloneFlags::CLONE_NEWPID)?;
            Some(original)
        }
        None => None,
    };
    // SAFETY: the shim has one thread.
    let cloned = unsafe { kernel::clone(destination.new_namespaces, destination.cgroup) };
    if let Ok(0) = cloned {
        let _guard = ExitGuard;
        // The process must notice when the shim exits.
        drop(monitor);
        let Err(failure) = set_up(&mut reporter);
        reporter.report_failure(&failure);
        std::process::exit(1);
    }
    if let Some(original) = own_namespace {
        setns(original, CloneFlags::CLONE_NEWPID)?;
    }
    Ok((cloned?, monitor))
}
