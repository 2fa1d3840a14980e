//! The cost of monitoring for the daemon: the checks for problems on idle nodes,
//! scrapes with a hundred containers compared with node-exporter, which reads the
//! host alone, and the web interface in Chromium with ten thousand tasks.

mod browser;

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result};

use crate::lab_hosts::LabHosts;
use crate::net::processes::{BackgroundProcess, InteractiveProcess};
use crate::report;
use crate::simulated_nodes::{self, ProgramArguments, Programs};
use browser::Browser;
use xtask::demo::{require_root, wait_for};
use xtask::program;

/// The scale of the benchmark.
#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// Number of scrapes
    #[arg(long, default_value_t = 200)]
    scrapes: u32,
    /// Number of simulated nodes, each with a hundred tasks
    #[arg(long, default_value_t = 100)]
    nodes: u8,
    /// Number of changes whose time until they are visible is measured
    #[arg(long, default_value_t = 100)]
    changes: u32,
    #[command(flatten)]
    programs: ProgramArguments,
}

const LAB: &str = "bench-monitoring";
const CONTAINERS: u32 = 100;
const TIMEOUT: Duration = Duration::from_secs(300);
/// The time over which the load of the daemon is measured.
const LOAD_SECONDS: u32 = 30;
/// The clock ticks per second in `/proc/PID/stat`.
const TICKS_PER_SECOND: f64 = 100.0;

/// Runs the benchmark.
pub fn run(arguments: &Arguments) -> Result<()> {
    require_root()?;
    for name in ["docker", "curl", "pgrep", "prometheus-node-exporter", "chromedriver"] {
        program::output(Command::new(name).arg("--version"))
            .with_context(|| format!("this benchmark needs the program `{name}`"))?;
    }
    let Programs { drover, simulator } = arguments.programs.build()?;
    report::warn_about_load();
    idle(drover.clone())?;
    scrape(drover.clone(), arguments.scrapes)?;
    open_interface(drover, &simulator, arguments)
}

/// Measures the whole load of an idle leader and worker, which bounds that of the checks for problems. The tasks have a network and
/// a port, so that paths are probed and sockets watched.
fn idle(drover: PathBuf) -> Result<()> {
    let hosts = LabHosts::up(drover, LAB, &["--managers", "1", "--workers", "1"])?;
    hosts.run_on("m1", &["network", "create", "--driver", "overlay", "app"])?;
    run_tasks(&hosts, 2 * CONTAINERS, "--network app --publish 8080:8080")?;
    for (host, role) in [("m1", "leader"), ("w1", "worker")] {
        let load = load_percent(daemon_pid(&hosts, host)?)?;
        println!("idle {role} with {CONTAINERS} containers: {load:.2} % of a core, including all checks");
    }
    hosts.run_on("m1", &["why"]).map(drop).context("the idle cluster is not known to be healthy")
}

/// Returns the share of a core that a process uses.
fn load_percent(pid: u32) -> Result<f64> {
    let wait = || {
        thread::sleep(Duration::from_secs(LOAD_SECONDS.into()));
        Ok(())
    };
    Ok(cpu_seconds(pid, wait)? / f64::from(LOAD_SECONDS) * 100.0)
}

/// Measures the CPU time of a scrape.
fn scrape(drover: PathBuf, scrapes: u32) -> Result<()> {
    let hosts = LabHosts::up(drover, LAB, &["--managers", "1", "--workers", "0"])?;
    run_tasks(&hosts, CONTAINERS, "")?;
    let address = hosts.address("m1")?;
    let get = |url: &str| {
        let line = format!("for i in $(seq {scrapes}); do curl -sS -f -o /dev/null {url}; done");
        hosts.sh("m1", &line).map(drop)
    };
    let own = cpu_seconds(daemon_pid(&hosts, "m1")?, || get(&format!("http://{address}:9323/metrics")))?;
    let exporter = "127.0.0.1:9100";
    let mut command = hosts.cluster.lab_command("exec");
    command.args(["m1", "--", "prometheus-node-exporter", &format!("--web.listen-address={exporter}")]);
    let _exporter = BackgroundProcess::start(&mut command)?;
    let ready = || Ok(get_once(&hosts, exporter).ok());
    wait_for("node-exporter answers", TIMEOUT, ready)?;
    let pid = program::output(Command::new("pgrep").args(["-f", "-n", exporter]))?;
    let other = cpu_seconds(pid.trim().parse()?, || get(&format!("http://{exporter}/metrics")))?;
    let per_scrape = |seconds: f64| seconds * 1000.0 / f64::from(scrapes);
    println!(
        "scrape: {:.1} ms of CPU time with {CONTAINERS} containers; node-exporter, without containers: {:.1} ms",
        per_scrape(own),
        per_scrape(other)
    );
    Ok(())
}

fn get_once(hosts: &LabHosts, address: &str) -> Result<String> {
    hosts.sh("m1", &format!("curl -sS -f -o /dev/null http://{address}/metrics"))
}

/// Measures the load of a manager while a browser shows the cluster, and the time until changes are visible.
fn open_interface(drover: PathBuf, simulator: &Path, arguments: &Arguments) -> Result<()> {
    let hosts = LabHosts::up(drover.clone(), LAB, &["--managers", "1", "--workers", "0"])?;
    let tasks = u32::from(arguments.nodes) * CONTAINERS;
    hosts.run_on("m1", &["node", "update", "--availability", "drain", "m1"])?;
    let _nodes = simulated_nodes::start(&hosts, simulator, arguments.nodes)?;
    run_tasks(&hosts, tasks, "--network host")?;
    let measure = || load_percent(daemon_pid(&hosts, "m1")?);
    let closed = measure()?;
    let socket = hosts.directory().join("hosts/m1/drover.sock");
    let mut ui = Command::new(drover);
    let mut ui =
        InteractiveProcess::start(ui.arg("-H").arg(format!("unix://{}", socket.display())).arg("ui"))?;
    let browser = Browser::open(&ui.read_line()?)?;
    browser.wait_for(&format!("{} of", format_thousands(tasks)))?;
    let open = measure()?;
    println!("{tasks} tasks: {closed:.1} % of a core without, {open:.1} % with the web interface");

    // Its tasks wait for a node, so that only the number changes.
    let probe =
        "service create --detach --name probe --constraint node.labels.none==1 --replicas 1 drover/whoami";
    hosts.run_on("m1", &probe.split(' ').collect::<Vec<_>>())?;
    let mut times = browser.time_changes("probe", arguments.changes)?;
    times.sort_by(f64::total_cmp);
    let quantile = |share: f64| times[((times.len() - 1) as f64 * share).round() as usize];
    println!("a change is visible after {:.0} ms (median), {:.0} ms (p99)", quantile(0.5), quantile(0.99));
    Ok(())
}

/// Runs a service, and waits until all of its tasks run.
fn run_tasks(hosts: &LabHosts, count: u32, flags: &str) -> Result<()> {
    let create =
        format!("docker service create --detach --name busy --replicas {count} {flags} drover/whoami");
    hosts.sh("m1", &create)?;
    let expected = format!("{count}/{count}");
    wait_for("all tasks run", TIMEOUT, || {
        let replicas = hosts.run_on("m1", &["service", "ls", "--format", "{{.Replicas}}"])?;
        Ok((replicas.trim() == expected).then_some(()))
    })?;
    // Further changes follow the last start.
    thread::sleep(Duration::from_secs(5));
    Ok(())
}

fn daemon_pid(hosts: &LabHosts, host: &str) -> Result<u32> {
    let list = program::output(&mut hosts.cluster.lab_command("ps"))?;
    let line = list.lines().find(|line| line.starts_with(host));
    let pid = line.and_then(|line| line.split_whitespace().nth(3)?.parse().ok());
    pid.with_context(|| format!("`drover lab ps` shows no daemon of {host}:\n{list}"))
}

/// Returns the CPU time that a process uses while something is done.
fn cpu_seconds(pid: u32, action: impl FnOnce() -> Result<()>) -> Result<f64> {
    let read = || -> Result<f64> {
        let text = fs::read_to_string(format!("/proc/{pid}/stat"))?;
        // The name in parentheses may contain spaces. User and system time are the fields 14 and 15.
        let fields: Vec<&str> =
            text.rsplit(") ").next().unwrap_or_default().split_whitespace().skip(11).take(2).collect();
        let ticks: f64 = fields.iter().filter_map(|ticks| ticks.parse::<f64>().ok()).sum();
        Ok(ticks / TICKS_PER_SECOND)
    };
    let before = read()?;
    action()?;
    Ok(read()? - before)
}

/// Returns a number with commas, as the interface shows it.
fn format_thousands(number: u32) -> String {
    match number {
        0..1000 => number.to_string(),
        _ => format!("{},{:03}", number / 1000, number % 1000),
    }
}
