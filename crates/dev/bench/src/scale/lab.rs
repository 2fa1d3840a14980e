//! The cluster of one measurement, and the CPU time of its processes.

use std::fs;
use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, Result};
use serde_json::Value;

use super::down_events::DownEvents;
use super::simulator::Simulator;
use crate::engine_client::{EngineClient, filter};
use crate::lab_hosts::LabHosts;
use crate::memory::process_cpu_time;
use crate::simulated_nodes::Programs;

pub const MANAGERS: [&str; 3] = ["m1", "m2", "m3"];
/// The real worker, whose host also runs the simulator.
const WORKER: &str = "w1";
const LOG_LINES: usize = 15;

pub struct Lab {
    /// Declared before the hosts, so that it ends first.
    pub simulator: Simulator,
    pub hosts: LabHosts,
    pub down_events: DownEvents,
    /// The number of simulated nodes.
    pub nodes: usize,
    /// The number of replicas of all services.
    pub replicas: usize,
    /// The manager that is asked about the state of the cluster.
    pub observer: &'static str,
    pub manager_pids: Vec<u32>,
    pub worker_pid: u32,
    simulator_pid: u32,
}

/// The CPU time of the daemons and the simulator.
pub struct CpuTimes {
    pub managers: Vec<Duration>,
    pub worker: Duration,
    pub simulator: Duration,
}

impl Lab {
    pub fn up(programs: &Programs, nodes: usize) -> Result<Self> {
        let hosts =
            LabHosts::up(programs.drover.clone(), "bench-scale", &["--managers", "3", "--workers", "1"])?;
        let observer = MANAGERS[1];
        for host in hosts.cluster.hosts.keys() {
            hosts.run_on(observer, &["node", "update", "--availability", "drain", host])?;
        }
        let mut simulator = Simulator::start(&hosts, WORKER, &programs.simulator)?;
        Ok(Self {
            down_events: DownEvents::subscribe(&[socket(&hosts, MANAGERS[1]), socket(&hosts, MANAGERS[2])])?,
            nodes,
            replicas: 0,
            observer,
            manager_pids: MANAGERS.iter().map(|host| hosts.daemon_pid(host)).collect::<Result<_>>()?,
            worker_pid: hosts.daemon_pid(WORKER)?,
            simulator_pid: simulator.progress()?.pid,
            simulator,
            hosts,
        })
    }

    pub fn client_of(&self, manager: &str) -> EngineClient {
        EngineClient::new(socket(&self.hosts, manager))
    }

    pub fn client(&self) -> EngineClient {
        self.client_of(self.observer)
    }

    /// Returns the host name of the leader.
    pub fn leader(&self) -> Result<String> {
        let managers: Vec<Value> =
            self.client().get(&format!("/nodes?filters={}", filter("role", "manager")))?;
        let leader = managers.iter().find(|node| node["ManagerStatus"]["Leader"] == true);
        let name = leader.and_then(|node| node["Description"]["Hostname"].as_str());
        name.map(str::to_owned).context("the cluster has no leader")
    }

    /// Returns the process ids, for a profiler.
    pub fn describe_processes(&self) -> Result<String> {
        let managers = MANAGERS.iter().zip(&self.manager_pids).map(|(host, pid)| format!("{host}={pid}"));
        let (leader, managers) = (self.leader()?, managers.collect::<Vec<_>>().join(" "));
        Ok(format!(
            "leader {leader}; pids {managers} {WORKER}={} simulator={}",
            self.worker_pid, self.simulator_pid
        ))
    }

    pub fn cpu_times(&self) -> Result<CpuTimes> {
        Ok(CpuTimes {
            managers: self.manager_pids.iter().copied().map(process_cpu_time).collect::<Result<_>>()?,
            worker: process_cpu_time(self.worker_pid)?,
            simulator: process_cpu_time(self.simulator_pid)?,
        })
    }

    /// Prints the ends of the managers' logs, which are removed with the lab.
    pub fn print_logs(&self) {
        for host in MANAGERS {
            let log = fs::read_to_string(self.hosts.host_file(host, "daemon.log")).unwrap_or_default();
            let skipped = log.lines().count().saturating_sub(LOG_LINES);
            log.lines().skip(skipped).for_each(|line| eprintln!("{host}: {line}"));
        }
    }
}

impl CpuTimes {
    pub fn since(&self, start: &Self) -> Self {
        Self {
            managers: self.managers.iter().zip(&start.managers).map(|(end, start)| *end - *start).collect(),
            worker: self.worker - start.worker,
            simulator: self.simulator - start.simulator,
        }
    }

    pub fn busiest_manager(&self) -> Duration {
        self.managers.iter().copied().max().unwrap_or_default()
    }
}

fn socket(hosts: &LabHosts, host: &str) -> PathBuf {
    hosts.host_file(host, "drover.sock")
}
