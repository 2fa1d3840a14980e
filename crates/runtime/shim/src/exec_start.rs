//! Starts an exec process in a running container.
//!
//! The shim plans it and creates a process in the container's cgroups. That one joins the namespaces and creates the
//! exec process there, while the shim continues to serve its clients.

use std::fs::{File, OpenOptions};
use std::io;
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::fs::OpenOptionsExt;
use std::path::Path;
use std::time::Instant;

use cgroup::{JoinableCgroups, Pidfd};
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use nix::sched::CloneFlags;
use privilege::capability::CapabilitySet;

use crate::paths::LaunchConfig;
use crate::plan::{ProcessCapabilities, ProcessPlan};
use crate::protocol::{Failure, setup_failure};
use crate::setup_channel::SetupMonitor;
use crate::spawn::{Destination, spawn};
use crate::stdio::{ParentStdio, create_pipes, create_terminal};
use crate::{Process, Spec, kernel, setup, user};

/// Docker's exit code for a process that could not be started for an unspecified reason.
const CODE_NOT_STARTED: i32 = 126;
const CODE_NOT_FOUND: i32 = 127;

/// The container that an exec process joins.
pub(crate) struct ExecTarget<'a> {
    pub launch: &'a LaunchConfig,
    /// The container's init process.
    pub pid: i32,
    pub process: &'a Pidfd,
    pub joinable: &'a JoinableCgroups,
}

/// An exec process that is being started.
pub(crate) struct PendingExec {
    monitor: SetupMonitor,
    /// The shim's ends of the standard streams.
    pub stdio: ParentStdio,
}

impl PendingExec {
    /// Starts an exec process in the background.
    pub(crate) fn begin(target: &ExecTarget<'_>, process: &Process) -> Result<PendingExec, Failure> {
        let ExecTarget { launch, pid, process: init, joinable } = target;
        let failed = |doing: &'static str| move |error: io::Error| setup_failure(format!("{doing}: {error}"));
        let root = open_root(*pid).map_err(failed("open the container's root directory"))?;
        let name = if process.user.is_empty() { &launch.spec.user } else { &process.user };
        let user = user::look_up(&root, name, &process.groups).map_err(|error| Failure::Command {
            message: format::error_chain(&error),
            code: CODE_NOT_STARTED,
            defect: None,
        })?;
        let spec = exec_spec(&launch.spec, process);
        check_cwd(&root, &spec.cwd)?;
        let mut plan = ProcessPlan::new(&spec, user)?;
        if process.privileged {
            // As in Docker, the seccomp filter of the container remains.
            let all = CapabilitySet::all();
            plan.capabilities = ProcessCapabilities { bounding: all, effective: all };
        }
        let (stdio, child_stdio) = if process.tty {
            create_terminal(&root, &plan.user, process.size).map_err(failed("create a terminal"))?
        } else {
            create_pipes(process.streams.stdin, &plan.user).map_err(failed("create a pipe"))?
        };
        let nested_cgroup =
            joinable.nested_version_2(*pid).map_err(failed("open the cgroup of the init process"))?;
        let destination = Destination {
            new_namespaces: CloneFlags::empty(),
            pid_namespace: None,
            cgroup: nested_cgroup.as_ref().map(File::as_fd).or_else(|| joinable.version_2()),
        };
        let (_, monitor) =
            spawn(&destination, |reporter| setup::run_exec(init, &plan, joinable, child_stdio, reporter))
                .map_err(failed("create a process"))?;
        monitor.set_nonblocking().map_err(failed("make a socket non-blocking"))?;
        Ok(PendingExec { monitor, stdio })
    }

    /// Returns the PID, or the reason of the failure, once the program is executed or cannot be; `None` before.
    pub(crate) fn poll_result(&mut self) -> Option<Result<i32, Failure>> {
        Some(self.monitor.poll_executed()?.map_err(docker_failure))
    }

    /// Waits for the result of the start until the deadline.
    pub(crate) fn wait_result(&mut self, deadline: Instant) -> Option<Result<i32, Failure>> {
        loop {
            let result = self.poll_result();
            let remaining = deadline.saturating_duration_since(Instant::now());
            if result.is_some() || remaining.is_zero() {
                return result;
            }
            let timeout = PollTimeout::try_from(remaining).unwrap_or(PollTimeout::ZERO);
            // An interrupted call is repeated with the remaining time.
            let _ = poll(&mut [PollFd::new(self.as_fd(), PollFlags::POLLIN)], timeout);
        }
    }
}

impl AsFd for PendingExec {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.monitor.as_fd()
    }
}

/// Returns the container's spec with the settings of the exec process applied to it.
fn exec_spec(spec: &Spec, process: &Process) -> Spec {
    let name = |pair: &str| pair.split('=').next().unwrap_or_default().to_owned();
    let own_names: Vec<String> = process.env.iter().map(|pair| name(pair)).collect();
    let inherited = spec.env.iter().filter(|pair| !own_names.contains(&name(pair)));
    Spec {
        args: process.args.clone(),
        env: inherited.chain(&process.env).cloned().collect(),
        cwd: if process.cwd.is_empty() { spec.cwd.clone() } else { process.cwd.clone() },
        tty: process.tty,
        init: false,
        ..spec.clone()
    }
}

fn open_root(pid: i32) -> io::Result<File> {
    let flags = libc::O_PATH | libc::O_DIRECTORY;
    OpenOptions::new().read(true).custom_flags(flags).open(format!("/proc/{pid}/root"))
}

fn check_cwd(root: &File, cwd: &str) -> Result<(), Failure> {
    let path = Path::new(if cwd.is_empty() { "/" } else { cwd });
    if !path.is_absolute() {
        return Err(exec_failure("Cwd must be an absolute path", CODE_NOT_STARTED));
    }
    match kernel::open_in_root(root, path, libc::O_PATH | libc::O_DIRECTORY) {
        Ok(_) => Ok(()),
        Err(error) => {
            let is_missing = error.kind() == io::ErrorKind::NotFound;
            let cause = if is_missing { "no such file or directory" } else { "not a directory" };
            let code = if is_missing { CODE_NOT_FOUND } else { CODE_NOT_STARTED };
            let chdir = format!("chdir to cwd ({cwd:?}) set in config.json failed: {cause}");
            Err(docker_failure(Failure::Command { message: chdir, code, defect: None }))
        }
    }
}

/// Converts a failure into Docker's wording.
fn docker_failure(failure: Failure) -> Failure {
    let start = |cause: String| format!("unable to start container process: {cause}");
    match failure {
        Failure::Command { message, code, .. } => exec_failure(&start(message), code),
        Failure::Setup { reason } => exec_failure(&start(reason), CODE_NOT_STARTED),
        Failure::User { .. }
        | Failure::LogCollector { .. }
        | Failure::NotRunning
        | Failure::NoExec
        | Failure::ExecExists => failure,
    }
}

fn exec_failure(cause: &str, code: i32) -> Failure {
    Failure::Command {
        message: format!("OCI runtime exec failed: exec failed: {cause}: unknown"),
        code,
        defect: None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check(container_env: &[&str], process_env: &[&str], expected: &[&str]) {
        let texts = |list: &[&str]| list.iter().map(|text| text.to_string()).collect::<Vec<_>>();
        let spec = Spec { env: texts(container_env), ..Spec::default() };
        let process = Process { env: texts(process_env), ..Process::default() };
        assert_eq!(exec_spec(&spec, &process).env, texts(expected));
    }

    #[test]
    fn exec_environment_overrides_the_container_environment() {
        check(&["A=1", "B=2"], &[], &["A=1", "B=2"]);
        check(&["A=1", "B=2"], &["A=3", "C=4"], &["B=2", "A=3", "C=4"]);
        check(&["A=1"], &["A"], &["A"]);
    }
}
