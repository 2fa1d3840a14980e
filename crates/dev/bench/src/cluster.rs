//! Propagation delay in a large service: the time from a new replica being healthy until every node sends traffic to
//! it.
//!
//! The cluster is a lab with one manager and workers whose containers use the service. The replicas run on simulated
//! nodes: agents that hold real sessions with the manager, but start no containers, since a thousand containers would
//! load this machine and distort the measurement.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, Result};

use crate::lab_hosts::LabHosts;
use crate::memory::process_cpu_time;
use crate::report;
use crate::simulated_nodes::{self, ProgramArguments, Programs};
use xtask::demo::{require_root, wait_for};

/// The scale of the benchmark.
#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// Initial numbers of replicas, each measured in turn
    #[arg(long, value_delimiter = ',', default_values_t = [100, 1000])]
    replicas: Vec<usize>,
    /// Number of simulated nodes that run the replicas
    #[arg(long, default_value_t = 50)]
    nodes: u8,
    /// Number of replicas added to each, one at a time
    #[arg(long, default_value_t = 100)]
    changes: usize,
    #[command(flatten)]
    programs: ProgramArguments,
}

const LAB: &str = "bench-cluster";
const WORKERS: usize = 2;
/// Containers per worker that use the service.
const CLIENTS: usize = 10;
const TIMEOUT: Duration = Duration::from_secs(120);
/// How long the workers' idle CPU time is measured.
const IDLE_TIME: Duration = Duration::from_secs(3);

/// Runs the benchmark.
pub fn run(arguments: &Arguments) -> Result<()> {
    require_root()?;
    let Programs { drover, simulator } = arguments.programs.build()?;
    report::warn_about_load();
    let lab = Lab::up(drover)?;
    let mut simulated_nodes = simulated_nodes::start(&lab.hosts, &simulator, arguments.nodes)?;
    lab.create_services()?;
    let nodes = usize::from(arguments.nodes) + WORKERS + 1;
    println!(
        "one replica added: from healthy to applied on all {nodes} nodes; {} changes",
        arguments.changes
    );
    println!("  {:<24} {:>10} {:>10} {:>10} {:>28}", "", "median", "p99", "max", "CPU time of the workers");
    for replicas in &arguments.replicas {
        lab.scale(*replicas)?;
        wait_for("the replicas run", TIMEOUT, || Ok((lab.running_replicas()? == *replicas).then_some(())))?;
        let idle_cpu_start = lab.cpu_time_ms()?;
        std::thread::sleep(IDLE_TIME);
        let (cpu_start, started) = (lab.cpu_time_ms()?, Instant::now());
        let idle_cpu_rate = (cpu_start - idle_cpu_start) / IDLE_TIME.as_secs_f64();
        let mut times = Vec::new();
        for added in 1..=arguments.changes {
            simulated_nodes.request("next")?;
            lab.scale(replicas + added)?;
            let time = simulated_nodes.read_line()?;
            times.push(time.parse::<f64>().with_context(|| format!("read a time: {time}"))? / 1000.0);
        }
        let cpu_time = lab.cpu_time_ms()? - cpu_start - idle_cpu_rate * started.elapsed().as_secs_f64();
        times.sort_by(f64::total_cmp);
        let percentile =
            |percent: usize| format!("{:.1} ms", times[(times.len() * percent / 100).min(times.len() - 1)]);
        let cpu_time = format!("{:.1} ms each", cpu_time / (WORKERS * arguments.changes) as f64);
        let title = format!("service of {replicas}");
        println!(
            "  {title:<24} {:>10} {:>10} {:>10} {cpu_time:>28}",
            percentile(50),
            percentile(99),
            percentile(100)
        );
    }
    Ok(())
}

/// A lab in which many replicas run on simulated nodes.
struct Lab {
    hosts: LabHosts,
}

impl Lab {
    /// Starts a lab whose networks have enough addresses for all replicas.
    fn up(drover: PathBuf) -> Result<Self> {
        let workers = WORKERS.to_string();
        let hosts = LabHosts::up(drover, LAB, &["--managers", "1", "--workers", &workers, "--no-init"])?;
        let lab = Self { hosts };
        let address = lab.hosts.address("m1")?;
        let address_pool = ["--default-addr-pool", "10.0.0.0/10", "--default-addr-pool-mask-length", "16"];
        lab.hosts.run_on("m1", &[["swarm", "init", "--advertise-addr", &address], address_pool].concat())?;
        let token = lab.token()?;
        for host in lab.hosts.workers() {
            lab.hosts.run_on(host, &["swarm", "join", "--token", &token, &format!("{address}:2377")])?;
        }
        Ok(lab)
    }

    fn token(&self) -> Result<String> {
        Ok(self.hosts.run_on("m1", &["swarm", "join-token", "--quiet", "worker"])?.trim().to_owned())
    }

    /// Creates the service and the containers that use it.
    fn create_services(&self) -> Result<()> {
        self.hosts.run_on("m1", &["network", "create", "--driver", "overlay", "back"])?;
        let clients = (WORKERS * CLIENTS).to_string();
        let create = ["service", "create", "--network", "back"];
        let users = ["--name", "users", "--replicas", &clients, "--constraint", "node.role==worker"];
        let users = [&users[..], &["--constraint", "engine.labels.simulated!=yes", "drover/whoami"]].concat();
        self.hosts.run_on("m1", &[&create[..], &users].concat())?;
        let web = ["--detach", "--name", "web", "--replicas", "1", "--publish", "8080:8080"];
        let web = [&web[..], &["--constraint", "engine.labels.simulated==yes", "drover/whoami"]].concat();
        self.hosts.run_on("m1", &[&create[..], &web].concat())?;
        Ok(())
    }

    fn scale(&self, replicas: usize) -> Result<()> {
        self.hosts.run_on("m1", &["service", "scale", "--detach", &format!("web={replicas}")]).map(drop)
    }

    /// Returns the number of running replicas.
    fn running_replicas(&self) -> Result<usize> {
        let format = "{{.Replicas}}";
        let text = self.hosts.run_on("m1", &["service", "ls", "--filter", "name=web", "--format", format])?;
        let running = text.split('/').next().and_then(|count| count.trim().parse().ok());
        running.with_context(|| format!("read the number of running replicas: {text}"))
    }

    /// Returns the CPU time that the workers' daemons have used, in milliseconds.
    fn cpu_time_ms(&self) -> Result<f64> {
        let time = |host| process_cpu_time(self.hosts.daemon_pid(host)?);
        Ok(self.hosts.workers().map(time).sum::<Result<Duration>>()?.as_secs_f64() * 1e3)
    }
}
