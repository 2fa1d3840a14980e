//! A reconnection storm: real agents lose their sessions, while the managers are short of CPU time.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use serde_json::{Value, json};

use crate::engine_client::{EngineClient, filter};
use crate::lab_hosts::LabHosts;
use crate::{binary, report};
use xtask::demo::require_root;
use xtask::program;

const MANAGERS: [&str; 3] = ["m1", "m2", "m3"];
/// The worker that is killed with the leader.
const DEAD_WORKER: &str = "w1";
const NODE_DOWN: &str = "node is down";
/// The most workers that a lab can have.
const AGENTS_MAX: u64 = 150;
/// The memory of a host with two containers, with a margin.
const AGENT_KIB: u64 = 100 << 10;
const CPU_PERIOD_MICROSECONDS: u32 = 100_000;
/// Twice the time that nodes have after an outage.
const OBSERVATION_TIME: Duration = Duration::from_secs(30);
/// Longer than overloaded managers wait for a node.
const TIMEOUT: Duration = Duration::from_secs(360);
/// It is long, since requests use the CPU time of the managers.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// The scale of the benchmark.
#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// The number of workers; by default as many as the available memory holds, up to 150
    #[arg(long, value_parser = clap::value_parser!(u64).range(2..=AGENTS_MAX))]
    agents: Option<u64>,
    /// The share of a core that each manager gets
    #[arg(long, default_value_t = 10, value_parser = clap::value_parser!(u32).range(1..=1000))]
    cpu_percent: u32,
}

/// Runs the benchmark, and fails if a healthy node is marked down, or a dead one is not.
pub fn run(arguments: &Arguments) -> Result<()> {
    require_root()?;
    let (drover, percent) = (binary::path()?, arguments.cpu_percent);
    let agents = arguments.agents.map_or_else(agents_that_fit, Ok)?;
    report::warn_about_load();
    let hosts = LabHosts::up(drover, "bench-storm", &["--managers", "3", "--workers", &agents.to_string()])?;
    println!("{agents} agents, 3 managers with {percent} % of a core each");
    let leader = leader(&hosts)?;
    let survivors: Vec<_> = MANAGERS.into_iter().filter(|host| *host != leader).collect();
    let lab = |verb, arguments: &[&str]| program::output(hosts.cluster.lab_command(verb).args(arguments));
    let limit_managers = || MANAGERS.iter().try_for_each(|host| limit_cpu(hosts.daemon_pid(host)?, percent));

    let after_kill = measure(&hosts, "leader-killed", &survivors, &[leader.as_str(), DEAD_WORKER], || {
        limit_managers()?;
        lab("kill", &[leader.as_str(), DEAD_WORKER]).map(drop)
    })?;
    let after_restart = measure(&hosts, "managers-restarted", &MANAGERS, &[], || {
        lab("kill", &[&["--daemon"], &survivors[..]].concat())?;
        lab("start", &MANAGERS)?;
        limit_managers()
    })?;
    println!("{} warnings of overloaded managers", log_lines(&hosts, "manager is overloaded")?.len());
    let down = &after_kill | &after_restart;
    ensure!(down.is_empty(), "healthy nodes were marked down: {down:?}");
    Ok(())
}

/// Causes a fault after which these managers run, and returns the healthy nodes that are marked down.
fn measure(
    hosts: &LabHosts,
    name: &str,
    managers: &[&str],
    killed: &[&str],
    fault: impl FnOnce() -> Result<()>,
) -> Result<BTreeSet<String>> {
    let (earlier, start) = (log_lines(hosts, NODE_DOWN)?, Instant::now());
    fault()?;
    let (mut undetected, mut has_recovered) = (killed.to_vec(), false);
    while !has_recovered || !undetected.is_empty() {
        // `Ready` would not show that a node has a session.
        if !has_recovered {
            match run_on_all_workers(hosts, managers[0], name) {
                Ok(()) => {
                    println!("{name}: all agents run a new task after {} s", start.elapsed().as_secs());
                    has_recovered = true;
                }
                Err(error) => {
                    ensure!(start.elapsed() < TIMEOUT, "{name}: the cluster has not recovered: {error:#}")
                }
            }
        }
        let messages = &log_lines(hosts, NODE_DOWN)? - &earlier;
        for host in undetected.iter().filter(|host| is_named(&messages, host)) {
            println!("{name}: the dead node {host} is down after {} s", start.elapsed().as_secs());
        }
        undetected.retain(|host| !is_named(&messages, host));
        ensure!(
            undetected.is_empty() || start.elapsed() < TIMEOUT,
            "{name}: dead nodes are not down: {undetected:?}"
        );
        sleep(POLL_INTERVAL);
    }
    sleep(OBSERVATION_TIME);
    let messages = &log_lines(hosts, NODE_DOWN)? - &earlier;
    let healthy = healthy_workers(hosts).chain(managers.iter().copied());
    let down: BTreeSet<_> = healthy.filter(|host| is_named(&messages, host)).map(str::to_owned).collect();
    println!("{name}: {} healthy nodes marked down", down.len());
    Ok(down)
}

fn healthy_workers(hosts: &LabHosts) -> impl Iterator<Item = &str> {
    hosts.workers().filter(|host| *host != DEAD_WORKER)
}

fn is_named(messages: &BTreeSet<String>, host: &str) -> bool {
    messages.iter().any(|line| line.contains(&format!("name={host:?}")))
}

/// Creates a global service unless it exists, and fails until all its tasks run.
fn run_on_all_workers(hosts: &LabHosts, manager: &str, name: &str) -> Result<()> {
    let mut client = client(hosts, manager);
    let services: Vec<Value> =
        client.get(&format!("/services?status=true&filters={}", filter("name", name)))?;
    if services.is_empty() {
        client.create_from(&json!({
            "Name": name,
            "TaskTemplate": {
                "ContainerSpec": { "Image": "drover/whoami" },
                "Placement": { "Constraints": ["node.role==worker"] },
            },
            "Mode": { "Global": {} },
        }))?;
    }
    let running = services.first().and_then(|it| it["ServiceStatus"]["RunningTasks"].as_u64()).unwrap_or(0);
    ensure!(running >= healthy_workers(hosts).count() as u64, "only {running} tasks run");
    Ok(())
}

/// Returns the lines in which managers have logged a message. Streams of events would end with a restart.
fn log_lines(hosts: &LabHosts, message: &str) -> Result<BTreeSet<String>> {
    let mut messages = BTreeSet::new();
    for host in MANAGERS {
        let log = read(&hosts.host_file(host, "daemon.log"))?;
        messages.extend(log.lines().filter(|line| line.contains(message)).map(str::to_owned));
    }
    Ok(messages)
}

fn leader(hosts: &LabHosts) -> Result<String> {
    let nodes: Vec<Value> = client(hosts, MANAGERS[0]).get("/nodes")?;
    let leader = nodes.iter().find(|node| node["ManagerStatus"]["Leader"] == true);
    let name = leader.and_then(|node| node["Description"]["Hostname"].as_str());
    name.map(str::to_owned).context("the cluster has no leader")
}

fn client(hosts: &LabHosts, host: &str) -> EngineClient {
    EngineClient::new(hosts.host_file(host, "drover.sock"))
}

/// Limits a daemon through the cgroup of its host, which the lab removes from all hierarchies.
fn limit_cpu(pid: u32, percent: u32) -> Result<()> {
    let cgroups = read(Path::new(&format!("/proc/{pid}/cgroup")))?;
    let host = cgroups.lines().find_map(|line| line.strip_prefix("0::/")?.strip_suffix("/host"));
    let host = host.context("the daemon is not in the cgroup of a lab host")?;
    let (mount, quota) = (Path::new("/sys/fs/cgroup"), CPU_PERIOD_MICROSECONDS / 100 * percent);
    let write = |path: &Path, text: String| {
        fs::write(path, text).with_context(|| format!("write {}", path.display()))
    };
    if mount.join("cgroup.controllers").exists() {
        return write(&mount.join(host).join("cpu.max"), format!("{quota} {CPU_PERIOD_MICROSECONDS}"));
    }
    let dir = mount.join("cpu").join(host);
    fs::create_dir_all(&dir).with_context(|| format!("create {}", dir.display()))?;
    [("cpu.cfs_period_us", CPU_PERIOD_MICROSECONDS), ("cpu.cfs_quota_us", quota), ("cgroup.procs", pid)]
        .into_iter()
        .try_for_each(|(file, value)| write(&dir.join(file), value.to_string()))
}

fn agents_that_fit() -> Result<u64> {
    let text = read(Path::new("/proc/meminfo"))?;
    let available =
        text.lines().find_map(|line| line.strip_prefix("MemAvailable:")?.split_whitespace().next());
    let kib: u64 = available.context("/proc/meminfo lacks MemAvailable")?.parse()?;
    Ok((kib / AGENT_KIB).clamp(2, AGENTS_MAX))
}

fn read(path: &Path) -> Result<String> {
    fs::read_to_string(path).with_context(|| format!("read {}", path.display()))
}
