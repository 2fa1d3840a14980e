//! Starts processes on a host, and tracks its daemon.

use std::ffi::OsString;
use std::fs::{self, OpenOptions};
use std::io::{self, BufRead, BufReader, Write};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use nix::sys::signal::{Signal, kill};
use nix::unistd::{Pid, setsid};
use serde::{Deserialize, Serialize};

use crate::cgroup::HostCgroups;
use crate::error::{Error, Result};
use crate::host::LabHost;
use crate::namespace::{NamespaceKind, PinnedNamespaces};

const POLL_INTERVAL: Duration = Duration::from_millis(2);
/// The output of a background process once it works.
pub(crate) const READY: &str = "ready\n";

/// The command line of a host's daemon, or of a background process of the lab.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct DaemonCommand {
    /// A path, or a name that is looked up in `PATH`.
    pub program: PathBuf,
    pub args: Vec<String>,
    /// Variables that are added to the inherited environment.
    pub env: Vec<(String, String)>,
}

/// A process, identified by its id and start time, since ids are reused.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Process {
    pid: i32,
    start_time: u64,
}

impl Process {
    /// Returns a running process, or `None` if all its threads have exited.
    fn of(pid: i32) -> Option<Self> {
        let stat = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
        // The name in brackets may contain spaces and brackets itself.
        let fields: Vec<&str> = stat.rsplit_once(") ")?.1.split(' ').collect();
        let (state, threads, start_time) =
            (*fields.first()?, *fields.get(17)?, fields.get(19)?.parse().ok()?);
        // The state is that of the main thread. Sockets and locks stay open until the last thread has exited.
        let has_exited = matches!(state, "Z" | "X") && matches!(threads, "0" | "1");
        (!has_exited).then_some(Self { pid, start_time })
    }

    /// Returns the process in a host's pid file, or `None` if it has exited.
    pub(crate) fn of_daemon(host: &LabHost) -> Option<Self> {
        let text = fs::read_to_string(host.pid_file()).ok()?;
        let (pid, start_time) = text.trim().split_once(' ')?;
        let recorded = Self { pid: pid.parse().ok()?, start_time: start_time.parse().ok()? };
        (Self::of(recorded.pid)? == recorded).then_some(recorded)
    }

    fn write_pid_file(self, host: &LabHost) -> Result<()> {
        let path = host.pid_file();
        fs::write(&path, format!("{} {}\n", self.pid, self.start_time)).map_err(Error::file("write", &path))
    }

    pub(crate) fn pid(self) -> i32 {
        self.pid
    }

    /// Kills the process, and waits until it has exited.
    pub(crate) fn kill(self) -> Result<()> {
        match kill(Pid::from_raw(self.pid), Signal::SIGKILL) {
            Ok(()) | Err(nix::errno::Errno::ESRCH) => {}
            Err(error) => return Err(Error::system(format!("kill process {}", self.pid))(error)),
        }
        wait_until(Duration::from_secs(10), &format!("process {} to end", self.pid), || {
            (Self::of(self.pid) != Some(self)).then_some(())
        })
    }
}

/// Starts processes in the namespaces and cgroups of hosts.
#[derive(Debug, Clone)]
pub(crate) struct HostSpawner {
    pub(crate) namespaces: PinnedNamespaces,
}

impl HostSpawner {
    /// Starts a host's daemon in a new session, with its output appended to the host's log.
    pub(crate) fn spawn_daemon(&self, host: &LabHost, daemon: &DaemonCommand) -> Result<i32> {
        let path = host.log_file();
        let log =
            OpenOptions::new().create(true).append(true).open(&path).map_err(Error::file("open", &path))?;
        let errors = log.try_clone().map_err(Error::file("open", &path))?;
        let mut command = Command::new(&daemon.program);
        command.args(&daemon.args).envs(daemon.env.iter().map(|(key, value)| (key, value)));
        command.stdin(Stdio::null()).stdout(log).stderr(errors).current_dir("/");
        let mut child = self.spawn(host, command, Session::New)?;
        let pid = i32::try_from(child.id()).expect("process ids fit");
        let process = Process::of(pid);
        // The daemon usually outlives this process. If it does not, this thread reaps it.
        thread::spawn(move || child.wait());
        if let Some(process) = process {
            process.write_pid_file(host)?;
        }
        Ok(pid)
    }

    /// Starts a command on a host, with the environment of a client of its daemon.
    pub(crate) fn spawn_client(
        &self,
        host: &LabHost,
        mut command: Command,
        env: &[(OsString, OsString)],
    ) -> Result<Child> {
        command.env("DROVER_HOST", host.endpoint()).env("DOCKER_HOST", host.endpoint());
        // They take precedence, and lead to a cluster outside of the lab.
        command.env_remove("DROVER_CREDENTIALS").env_remove("DOCKER_CONTEXT");
        command.envs(env.iter().map(|(key, value)| (key, value)));
        self.spawn(host, command, Session::Inherited)
    }

    fn spawn(&self, host: &LabHost, mut command: Command, session: Session) -> Result<Child> {
        let procs_file = HostCgroups::find(&host.cgroup)?.open_procs_file()?;
        // SAFETY: between fork and exec only setsid(2) and write(2) are called, both async-signal-safe;
        // the closure owns the open file and allocates nothing.
        unsafe {
            command.pre_exec(move || {
                match session {
                    Session::New => drop(setsid()?),
                    Session::Inherited => {}
                }
                (&procs_file).write_all(b"0")
            });
        }
        self.namespaces.run_in_host(&host.name, || {
            command.spawn().map_err(|source| Error::Start {
                program: command.get_program().to_string_lossy().into_owned(),
                host: host.name.clone(),
                source,
            })
        })
    }
}

/// The session that a process belongs to.
#[derive(Debug, Clone, Copy)]
enum Session {
    New,
    Inherited,
}

/// Kills all processes in a host's network or mount namespace, whatever their cgroup is.
pub(crate) fn kill_by_namespace(namespaces: &PinnedNamespaces, host: &str) {
    let inodes: Vec<(&str, u64)> = [("net", NamespaceKind::Net), ("mnt", NamespaceKind::Mount)]
        .into_iter()
        .filter_map(|(name, kind)| Some((name, namespaces.inode(host, kind)?)))
        .collect();
    let Ok(entries) = fs::read_dir("/proc") else { return };
    let pids = entries.flatten().filter_map(|entry| entry.file_name().to_str()?.parse::<i32>().ok());
    for pid in pids {
        if inodes.iter().any(|(name, inode)| is_in_namespace(pid, name, *inode)) {
            let _ = kill(Pid::from_raw(pid), Signal::SIGKILL);
        }
    }
}

fn is_in_namespace(pid: i32, name: &str, inode: u64) -> bool {
    let link = fs::read_link(Path::new("/proc").join(pid.to_string()).join("ns").join(name));
    link.is_ok_and(|link| link.to_str() == Some(&format!("{name}:[{inode}]")))
}

/// Starts a background process of the lab, and waits until it prints [`READY`].
pub(crate) fn spawn_until_ready(DaemonCommand { program, args, env }: &DaemonCommand) -> io::Result<()> {
    let (output, writer) = io::pipe()?;
    let mut child = Command::new(program)
        .args(args)
        .envs(env.iter().cloned())
        .current_dir("/")
        .process_group(0)
        .stdin(Stdio::null())
        .stdout(writer.try_clone()?)
        .stderr(writer)
        .spawn()?;
    thread::spawn(move || child.wait());
    let mut line = String::new();
    BufReader::new(output).read_line(&mut line)?;
    if line == READY { Ok(()) } else { Err(io::Error::other(line.trim())) }
}

/// Polls until a value is available, or returns [`Error::Timeout`].
pub(crate) fn wait_until<T>(
    timeout: Duration,
    condition: &str,
    mut poll: impl FnMut() -> Option<T>,
) -> Result<T> {
    let deadline = Instant::now() + timeout;
    loop {
        if let Some(value) = poll() {
            return Ok(value);
        }
        if Instant::now() >= deadline {
            return Err(Error::Timeout { what: condition.to_owned(), seconds: timeout.as_secs() });
        }
        thread::sleep(POLL_INTERVAL);
    }
}
