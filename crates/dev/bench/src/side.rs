//! One of the systems that are compared: a running daemon with its containers.

use std::fs::File;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};
use xtask::program;

use crate::cgroup::Cgroup;
use crate::engine_client::EngineClient;
use crate::work_dir::WorkDir;

/// The advertised address, reserved for documentation (RFC 5737) and assigned to no real host.
pub const ADDRESS: &str = "192.0.2.1";
const START_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// How a side is started and measured.
pub struct SideConfig {
    pub title: &'static str,
    /// The name in paths.
    pub path_name: &'static str,
    /// The command line of the daemon.
    pub daemon: Vec<String>,
    /// The command line that initializes a cluster, without its address.
    pub init: Vec<String>,
    /// The socket that the daemon listens on.
    pub socket: PathBuf,
    /// The installed programs, whose size on disk is measured.
    pub programs: Vec<PathBuf>,
    /// A part of the command line by which shims are recognized.
    pub shim: &'static str,
    pub cgroup: Cgroup,
}

/// A running side, which is killed when it is dropped.
pub struct Side {
    pub config: SideConfig,
    pub api: EngineClient,
    child: Child,
}

impl Side {
    /// Starts the daemon in its own network and mount namespaces, with one address that leads nowhere, and waits
    /// until it responds.
    pub fn start(config: SideConfig, work_dir: &WorkDir) -> Result<Self> {
        /// Sets up the new namespaces and executes the daemon. Arguments: the `cgroup.procs` file, the address, and
        /// the command line of the daemon.
        const SCRIPT: &str = "set -e; echo $$ > \"$1\"; shift; mount -t tmpfs none /run; ip link set lo up; \
            ip link add host0 type veth peer name void0; ip link set void0 up; ip addr add \"$1/24\" dev host0; ip link set host0 up; shift; exec \"$@\"";
        let log = work_dir.path().join(format!("{}.log", config.path_name));
        let log_file = File::create(&log).with_context(|| format!("create {}", log.display()))?;
        let errors = log_file.try_clone().context("open the log twice")?;
        let procs_file = config.cgroup.create()?;
        let mut command = Command::new("unshare");
        command
            .args(["--mount", "--net", "sh", "-c", SCRIPT, "sh"])
            .arg(procs_file)
            .arg(ADDRESS)
            .args(&config.daemon);
        let child =
            command.stdin(Stdio::null()).stdout(log_file).stderr(errors).spawn().context("start unshare")?;
        let api = EngineClient::new(config.socket.clone());
        let mut side = Self { config, api, child };
        side.wait_until_ready().with_context(|| {
            let text = std::fs::read_to_string(&log).unwrap_or_default();
            let last: Vec<&str> = text.lines().rev().take(8).collect();
            format!(
                "start {}; its log ends:\n{}",
                side.config.title,
                last.into_iter().rev().collect::<Vec<_>>().join("\n")
            )
        })?;
        Ok(side)
    }

    /// Initializes a cluster of one node.
    pub fn init_cluster(&self) -> Result<()> {
        let mut command = Command::new("env");
        command.args(&self.config.init).args(["--advertise-addr", ADDRESS]);
        program::output(&mut command).map(drop)
    }

    /// Returns the process id of the daemon.
    pub fn pid(&self) -> u32 {
        self.child.id()
    }

    /// Returns a command that runs in the network namespace of this side.
    pub fn command_in_network(&self, program: &str) -> Command {
        let mut command = Command::new("nsenter");
        command.arg(format!("--net=/proc/{}/ns/net", self.child.id())).arg("--").arg(program);
        command
    }

    fn wait_until_ready(&mut self) -> Result<()> {
        let started = Instant::now();
        while self.api.ping().is_err() {
            if let Some(status) = self.child.try_wait().context("check the daemon")? {
                bail!("the daemon ended: {status}");
            }
            if started.elapsed() > START_TIMEOUT {
                bail!("the daemon does not answer after {} s", START_TIMEOUT.as_secs());
            }
            thread::sleep(POLL_INTERVAL);
        }
        Ok(())
    }
}

impl Drop for Side {
    fn drop(&mut self) {
        if let Err(error) = self.config.cgroup.kill_and_remove() {
            eprintln!("error: {error:#}");
        }
        let _ended = self.child.wait();
    }
}
