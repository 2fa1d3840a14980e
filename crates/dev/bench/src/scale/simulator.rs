//! The process of the simulated nodes. Its commands are described in the crate `node-simulator`.

use std::fmt;
use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde::Deserialize;
use serde::de::DeserializeOwned;

use crate::lab_hosts::LabHosts;
use crate::net::processes::InteractiveProcess;

const LOG_INTERVAL: Duration = Duration::from_secs(10);

pub struct Simulator(InteractiveProcess);

/// The state of the nodes that are not frozen, and counters since the start.
#[derive(Deserialize)]
pub struct Progress {
    pub pid: u32,
    pub connected: usize,
    /// The running tasks whose status the managers have stored.
    pub running_tasks: usize,
    /// The lowest number of serving endpoints of the watched service that a node knows.
    pub endpoints_min: usize,
    pub assignments: u64,
    items: u64,
    bytes: u64,
    retries: u64,
    invalid_messages: u64,
    unanswered_calls: u64,
    heartbeat_delay_max_ms: u64,
}

impl Simulator {
    pub fn start(hosts: &LabHosts, host: &str, program: &Path) -> Result<Self> {
        // Each node has two connections.
        let script = r#"ulimit -n "$(ulimit -Hn)" && exec "$0""#;
        let mut command = hosts.cluster.lab_command("exec");
        InteractiveProcess::start(command.args([host, "--", "sh", "-c", script]).arg(program)).map(Self)
    }

    pub fn request<T: DeserializeOwned>(&mut self, command: &str) -> Result<T> {
        serde_json::from_str(&self.0.request(command)?).context("read a response of the simulator")
    }

    pub fn progress(&mut self) -> Result<Progress> {
        let progress: Progress = self.request("progress")?;
        ensure!(progress.invalid_messages == 0, "nodes have received invalid messages");
        Ok(progress)
    }

    /// Polls the progress, which costs the managers nothing.
    pub fn wait_until(
        &mut self,
        condition: &str,
        interval: Duration,
        is_met: impl Fn(&Progress) -> bool,
    ) -> Result<()> {
        let mut logged_at = Instant::now();
        super::wait_until(condition, interval, || {
            let progress = self.progress()?;
            if logged_at.elapsed() >= LOG_INTERVAL {
                super::log(&format!("  {progress}"));
                logged_at = Instant::now();
            }
            Ok(is_met(&progress))
        })
    }
}

impl fmt::Display for Progress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} connected, {} tasks; so far ", self.connected, self.running_tasks)?;
        write!(f, "{} assignments, {} items, {} MiB, ", self.assignments, self.items, self.bytes >> 20)?;
        write!(f, "{} retries, {} unanswered calls, ", self.retries, self.unanswered_calls)?;
        write!(f, "heartbeats sent up to {} ms late", self.heartbeat_delay_max_ms)
    }
}
