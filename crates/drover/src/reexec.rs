//! The restart after an upgrade: the daemon executes the new binary in its own process.
//!
//! This needs no service manager, and is faster than one. The next program inherits the sockets of systemd, the child
//! processes, and the unlock key in a pipe on its standard input.

use std::convert::Infallible;
use std::ffi::{CString, NulError, OsStr, OsString};
use std::io::{self, PipeReader, Write};
use std::os::fd::OwnedFd;
use std::os::unix::ffi::OsStringExt;
use std::path::Path;
use std::time::Duration;

use anyhow::Context;
use daemon::Daemon;
use daemon::self_update::Updater;
use docker_api::LocalState;
use docker_api::backend::Swarm;
use nix::fcntl::{FcntlArg, FdFlag, fcntl};
use nix::sys::wait::{WaitPidFlag, WaitStatus, waitpid};
use nix::unistd::{Pid, dup2_stdin, execve};

use crate::config::Config;

/// The variable with the id of the process that has executed a new binary. Other processes that inherit it ignore it.
const PID_VARIABLE: &str = "DROVER_REEXEC_PID";
/// The time for the response to the request that has installed the binary, before all connections are closed.
const RESPONSE_DELAY: Duration = Duration::from_millis(250);
const REAP_INTERVAL: Duration = Duration::from_secs(1);

/// Returns the updater of this daemon's binary.
pub fn updater(config: &Config) -> anyhow::Result<Updater> {
    Ok(Updater::new(daemon::self_update::Config {
        path: std::env::current_exe().context("find this program")?,
        running: "/proc/self/exe".into(),
        args: std::env::args_os().skip(1).collect(),
        is_enabled: config.allows_remote_upgrade,
    }))
}

/// A pending execution of the new binary, with what the daemon passes to it.
pub struct Reexec {
    /// Empty without autolock. A locked manager could not be reached to unlock it.
    unlock_key: String,
}

impl Reexec {
    /// Waits until a new binary is installed.
    pub async fn wait(daemon: &Daemon) -> Self {
        daemon.updater.installed().await;
        tokio::time::sleep(RESPONSE_DELAY).await;
        let control = daemon.membership().control;
        let key = control.and_then(|control| Some(control.view().cluster()?.unlock_key.0.clone()));
        Self { unlock_key: key.unwrap_or_default() }
    }

    /// Executes a program with the arguments of this one. It returns only after an error.
    pub fn exec(self, program: &Path, activated_sockets: &[OwnedFd]) -> anyhow::Result<()> {
        let (reader, mut writer) = io::pipe().context("create a pipe")?;
        writer.write_all(self.unlock_key.as_bytes()).context("pass the unlock key")?;
        drop(writer);
        for socket in activated_sockets {
            fcntl(socket, FcntlArg::F_SETFD(FdFlag::empty())).context("pass a socket of systemd")?;
        }
        tracing::info!(program = %program.display(), "executing the new binary");
        let Err(error) = execute(program, std::env::args_os().skip(1), &reader);
        Err(error).with_context(|| format!("execute {}", program.display()))
    }
}

/// Replaces the program of this process, and keeps SIGPIPE ignored.
///
/// `CommandExt::exec` would restore its default action first. Other threads are still closing their connections, and a
/// write to one that the peer has closed would then end the process.
fn execute(
    program: &Path,
    args: impl Iterator<Item = OsString>,
    stdin: &PipeReader,
) -> io::Result<Infallible> {
    let inherited = std::env::vars_os().filter(|(name, _)| name != PID_VARIABLE);
    let variables = inherited.chain([(PID_VARIABLE.into(), std::process::id().to_string().into())]);
    let variables = c_strings(variables.map(|(name, value)| [name, value].join(OsStr::new("="))))?;
    let args = c_strings(std::iter::once(program.into()).chain(args))?;
    dup2_stdin(stdin)?;
    Ok(execve(&args[0], &args, &variables)?)
}

fn c_strings(texts: impl Iterator<Item = OsString>) -> Result<Vec<CString>, NulError> {
    texts.map(|text| CString::new(text.into_vec())).collect()
}

/// What this process has from the binary that it has executed before.
#[derive(Default)]
pub struct InheritedState {
    unlock_key: String,
    /// Shims and other processes, for which nothing in this program waits.
    children: Vec<Pid>,
}

impl InheritedState {
    /// Must be called before any process is started.
    pub fn take() -> Self {
        if std::env::var(PID_VARIABLE) != Ok(std::process::id().to_string()) {
            return Self::default();
        }
        Self { unlock_key: io::read_to_string(io::stdin()).unwrap_or_default(), children: children() }
    }

    /// Unlocks the manager with the inherited key, if it is locked. An error is logged.
    pub async fn unlock(&mut self, daemon: &Daemon) {
        let key = std::mem::take(&mut self.unlock_key);
        if !key.is_empty()
            && daemon.membership().state == LocalState::Locked
            && let Err(error) = daemon.swarm_unlock(&key).await
        {
            tracing::warn!(%error, "cannot unlock this manager after its upgrade");
        }
    }

    /// Reaps the inherited processes when they exit. Waiting for any child would take the statuses of new ones.
    pub async fn reap_children(mut self) {
        while !self.children.is_empty() {
            tokio::time::sleep(REAP_INTERVAL).await;
            self.children
                .retain(|pid| waitpid(*pid, Some(WaitPidFlag::WNOHANG)) == Ok(WaitStatus::StillAlive));
        }
    }
}

/// Returns the children of this process. Not all kernels have `/proc/PID/task/TID/children`.
fn children() -> Vec<Pid> {
    let own = std::process::id().to_string();
    let child = |entry: std::fs::DirEntry| {
        let pid = entry.file_name().to_str()?.parse().ok()?;
        let stat = std::fs::read(entry.path().join("stat")).ok()?;
        // The state and the parent follow the name, which may contain any bytes.
        let is_child = String::from_utf8_lossy(&stat).rsplit_once(") ")?.1.split(' ').nth(1)? == own;
        is_child.then(|| Pid::from_raw(pid))
    };
    std::fs::read_dir("/proc").into_iter().flatten().flatten().filter_map(child).collect()
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use super::*;

    /// Runs itself in a child process, which then executes a shell.
    #[test]
    fn sigpipe_does_not_end_the_process() {
        if std::env::var_os(PID_VARIABLE).is_some_and(|value| value == "child") {
            let (reader, mut writer) = io::pipe().unwrap();
            writer.write_all(b"unlock key").unwrap();
            let script = format!("kill -PIPE $$ && test ${PID_VARIABLE} = $$ && cat");
            let Err(error) = execute(Path::new("/bin/sh"), ["-c".into(), script.into()].into_iter(), &reader);
            panic!("{error}");
        }
        let mut child = Command::new(std::env::current_exe().unwrap());

        let output =
            child.arg("sigpipe_does_not_end_the_process").env(PID_VARIABLE, "child").output().unwrap();

        assert!(output.stdout.ends_with(b"unlock key"), "{output:?}");
    }
}
