//! Access to containers of other nodes: `exec` and `cp` through a manager compared with the node itself, and the list of
//! the containers of a hundred simulated nodes.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::Result;

use crate::lab_hosts::LabHosts;
use crate::report;
use crate::simulated_nodes::{self, ProgramArguments, Programs};
use xtask::demo::{require_root, wait_for};
use xtask::image;

/// The scale of the benchmark.
#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// Number of commands; medians are printed
    #[arg(long, default_value_t = 50)]
    rounds: usize,
    /// Size of the copied file in megabytes
    #[arg(long, default_value_t = 1000)]
    megabytes: usize,
    /// Rate of the link between the nodes in Mbit/s
    #[arg(long, default_value_t = 1000)]
    link: u32,
    /// Number of simulated nodes, each with a hundred containers
    #[arg(long, default_value_t = 100)]
    nodes: u8,
    #[command(flatten)]
    programs: ProgramArguments,
}

const LAB: &str = "bench-remote";
const SERVICE: &str = "busy";
const TIMEOUT: Duration = Duration::from_secs(60);

/// Runs the benchmark.
pub fn run(arguments: &Arguments) -> Result<()> {
    require_root()?;
    let Programs { drover, simulator } = arguments.programs.build()?;
    let base = image::build("busybox", false)?;
    report::warn_about_load();
    let hosts = LabHosts::up(drover, LAB, &["--managers", "1", "--workers", "1"])?;
    let lab = Lab { hosts };
    lab.start_service(&base)?;

    let exec = format!("docker exec {SERVICE}.1 true");
    let local_name = lab.hosts.sh("w1", "docker ps --quiet")?;
    let on_node =
        lab.median_time("w1", &format!("docker exec {} true", local_name.trim()), arguments.rounds)?;
    let on_manager = lab.median_time("m1", &exec, arguments.rounds)?;
    println!("docker exec on the node {on_node:?}, on a manager {on_manager:?}");

    lab.hosts.limit_link("w1", arguments.link)?;
    let megabytes = arguments.megabytes;
    lab.hosts
        .sh("m1", &format!("docker exec {SERVICE}.1 dd if=/dev/urandom of=/large bs=1M count={megabytes}"))?;
    let copied = lab.median_time("m1", &format!("docker cp {SERVICE}.1:/large - > /dev/null"), 1)?;
    let megabits = (megabytes << 20) as f64 * 8.0 / 1e6 / copied.as_secs_f64();
    let share = megabits / f64::from(arguments.link);
    println!(
        "docker cp of {megabytes} MB through {} Mbit/s: {megabits:.0} Mbit/s, {share:.2} of the link",
        arguments.link
    );

    let _nodes = simulated_nodes::start(&lab.hosts, &simulator, arguments.nodes)?;
    let socket = "${DOCKER_HOST#unix://}";
    let list = "curl -sS --unix-socket ${socket%.sock}-cluster.sock http://localhost/containers/json";
    let count = lab.hosts.sh("m1", &format!("socket={socket}; {list} | grep -o '\"Id\"' | wc -l"))?;
    let listed = lab.median_time("m1", &format!("socket={socket}; {list} > /dev/null"), arguments.rounds)?;
    println!(
        "list of the {} containers of {} nodes {listed:?}",
        count.trim(),
        usize::from(arguments.nodes) + 2
    );
    Ok(())
}

/// A manager and a worker.
struct Lab {
    hosts: LabHosts,
}

impl Lab {
    fn start_service(&self, base: &Path) -> Result<()> {
        self.hosts.sh("m1", &format!("docker load -i {}", base.display()))?;
        let create = format!(
            "docker service create --detach --name {SERVICE} --constraint node.role==worker busybox sleep 100000"
        );
        self.hosts.sh("m1", &create)?;
        wait_for("the service runs", TIMEOUT, || {
            Ok((self.hosts.cluster.running_replicas("m1", SERVICE)?.len() == 1).then_some(()))
        })
        .map(drop)
    }

    /// Runs a command of a host many times, and returns the median of its duration.
    fn median_time(&self, host: &str, line: &str, rounds: usize) -> Result<Duration> {
        let mut times = Vec::with_capacity(rounds);
        for _ in 0..rounds.max(1) {
            let started = Instant::now();
            self.hosts.sh(host, line)?;
            times.push(started.elapsed());
        }
        times.sort_unstable();
        Ok(times[times.len() / 2])
    }
}
