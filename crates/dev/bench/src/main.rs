//! Benchmarks against Docker Swarm and Nomad (start of containers and replicas, memory), etcd (replicated writes), and HAProxy, nginx
//! and plain kernel networking (throughput and latency).
//!
//! They are run by hand, and measure the peer in the same run, since times depend on the machine. Docker and Drover each
//! get their own network and mount namespaces, data directory and cgroup, and serve the same image and the same API
//! requests.

mod api;
mod backup;
mod binary;
mod build;
mod cgroup;
mod chart;
mod cluster;
mod container;
mod deploy;
mod distribution;
mod drover;
mod engine_client;
mod failover;
mod idle_memory;
mod import;
mod lab_hosts;
mod memory;
mod monitoring;
mod net;
mod nomad;
mod raft;
mod remote;
mod report;
mod routes;
mod scale;
mod scaling;
mod side;
mod simulated_nodes;
mod spike;
mod stack;
mod storm;
mod swarm;
mod work_dir;

use std::io::Read;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

use anyhow::{Context, Result, bail};
use clap::Parser;

use scaling::ScalingOptions;
use work_dir::WorkDir;
use xtask::demo::require_root;
use xtask::{program, workspace};

/// `true` once the parent process has ended.
static HAS_PARENT_EXITED: AtomicBool = AtomicBool::new(false);

/// Run benchmarks, mostly against other software on this machine
#[derive(Debug, Parser)]
#[command(bin_name = "cargo xtask bench")]
struct Arguments {
    /// A drover binary to measure; by default one is built
    #[arg(long, global = true, value_name = "FILE")]
    drover: Option<PathBuf>,
    #[command(subcommand)]
    bench: Bench,
}

#[derive(Debug, clap::Subcommand)]
enum Bench {
    /// Start and stop many replicas on one node
    Start(Start),
    /// Run containers from the command line, and pull an image
    Container(container::Arguments),
    /// Build an image of ten steps, cold and cached
    Build(build::Arguments),
    /// Load the Engine API: writes beside disk I/O, 5,000 event streams, a list of 100,000 tasks
    Api(api::Arguments),
    /// Compare replicated writes and failover of three managers with etcd
    Raft(raft::Arguments),
    /// Deploy stacks from compose files
    Stack(stack::Arguments),
    /// Build and deploy a changed application over SSH from a distant client, and scale it to nodes that lack its image
    Deploy(deploy::Arguments),
    /// Compare published ports with HAProxy and nginx, virtual IPs and overlays with plain kernel networking
    Net(net::Arguments),
    /// Measure autoscaling under a traffic spike and from zero, and compare outlier detection with HAProxy
    Spike(spike::Arguments),
    /// Measure how fast a new replica becomes known to all nodes of a large cluster
    Cluster(cluster::Arguments),
    /// Measure three managers with up to 5,000 simulated nodes and 100,000 tasks
    Scale(scale::Arguments),
    /// Let real agents reconnect to managers that are short of CPU time
    Storm(storm::Arguments),
    /// The time to add a service with a route or a port to a cluster with 10 and with 5,000
    Routes(routes::Arguments),
    /// Start a large image on five nodes, each for itself and as a cluster
    Distribution(distribution::Arguments),
    /// Access containers of other nodes, and list those of a hundred
    Remote(remote::Arguments),
    /// Measure the cost of metrics and of the web interface, with 100 containers and with 10,000 tasks
    Monitoring(monitoring::Arguments),
    /// Import from Docker Swarm: the outage of a database, and the plan for 1,000 services
    Import(import::Arguments),
    /// Compare the backup of a volume with restic, and measure the pause of a database
    Backup(backup::Arguments),
    /// Measure the cost of a standby, and what PostgreSQL loses in a drain and in a power cut
    Failover(failover::Arguments),
    /// Measure planning in a cluster of ten thousand nodes and a million tasks
    Plan,
    /// Run a helper process of another benchmark
    #[command(subcommand, hide = true)]
    Role(net::Role),
}

/// The scale of the benchmark.
#[derive(Debug, clap::Args)]
pub struct Start {
    /// How many replicas to start
    #[arg(long, default_value_t = 50)]
    replicas: usize,
    /// Number of rounds; medians are printed
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    /// How many services without replicas to create
    #[arg(long, default_value_t = 200)]
    creates: usize,
    /// Draw the results into an SVG file
    #[arg(long, value_name = "FILE")]
    chart: Option<PathBuf>,
    #[command(flatten)]
    setting: CommonArguments,
}

/// Flags that all benchmarks against Docker share.
#[derive(Debug, Clone, clap::Args)]
pub struct CommonArguments {
    /// Measure Drover only
    #[arg(long)]
    alone: bool,
    /// The working directory, set by the parent process
    #[arg(long = "work-dir", hide = true)]
    work_dir: Option<PathBuf>,
}

fn main() -> Result<()> {
    let Arguments { drover, bench } = Arguments::parse();
    if let Some(path) = drover {
        binary::SELECTED.get_or_init(|| path);
    }
    match bench {
        Bench::Start(arguments) => {
            run_in_child(&arguments.setting, |environment| start(&arguments, environment))
        }
        Bench::Container(arguments) => {
            run_in_child(&arguments.setting, |environment| container::run(&arguments, environment))
        }
        Bench::Build(arguments) => {
            run_in_child(&arguments.setting, |environment| build::run(&arguments, environment))
        }
        Bench::Api(arguments) => {
            run_in_child(&arguments.setting, |environment| api::run(&arguments, environment))
        }
        Bench::Stack(arguments) => {
            run_in_child(&arguments.setting, |environment| stack::run(&arguments, environment))
        }
        Bench::Raft(arguments) => raft::run(&arguments),
        Bench::Deploy(arguments) => deploy::run(&arguments),
        Bench::Net(arguments) => net::run(&arguments),
        Bench::Spike(arguments) => spike::run(&arguments),
        Bench::Cluster(arguments) => cluster::run(&arguments),
        Bench::Scale(arguments) => scale::run(&arguments),
        Bench::Storm(arguments) => storm::run(&arguments),
        Bench::Routes(arguments) => routes::run(&arguments),
        Bench::Distribution(arguments) => distribution::run(&arguments),
        Bench::Remote(arguments) => remote::run(&arguments),
        Bench::Monitoring(arguments) => monitoring::run(&arguments),
        Bench::Import(arguments) => import::run(&arguments),
        Bench::Backup(arguments) => backup::run(&arguments),
        Bench::Failover(arguments) => failover::run(&arguments),
        Bench::Plan => plan(),
        Bench::Role(role) => net::play(&role),
    }
}

/// Runs the benchmark `plan` of the crate `leader`.
fn plan() -> Result<()> {
    program::run(workspace::cargo().args(["bench", "--quiet", "--package", "leader", "--bench", "plan"]))
}

/// The environment of a benchmark.
pub struct Environment<'a> {
    work_dir: WorkDir,
    drover: &'a Path,
    is_drover_only: bool,
}

/// Runs a benchmark in a child process. The parent starts this program again with `--work-dir`.
fn run_in_child(
    arguments: &CommonArguments,
    bench: impl FnOnce(&Environment<'_>) -> Result<()>,
) -> Result<()> {
    let Some(dir) = &arguments.work_dir else { return start_child() };
    let drover = &binary::path()?;
    let environment =
        Environment { work_dir: WorkDir::at(dir.clone()), drover, is_drover_only: arguments.alone };
    clean_up_when_stdin_closes(&environment.work_dir, drover);
    report::warn_about_load();
    let result = bench(&environment);
    while HAS_PARENT_EXITED.load(Ordering::SeqCst) {
        // The cleanup thread ends the process.
        thread::park();
    }
    result
}

/// Runs this command again in a child process in its own process group, which ctrl-C on the terminal does not reach.
/// When this process ends, the child's stdin closes, and the child cleans up.
fn start_child() -> Result<()> {
    require_root()?;
    let drover = binary::path()?;
    let work_dir = WorkDir::new()?;
    let mut command = Command::new(std::env::current_exe().context("find this program")?);
    command.args(std::env::args_os().skip(1)).arg("--work-dir").arg(work_dir.path());
    if binary::SELECTED.get().is_none() {
        command.arg("--drover").arg(drover);
    }
    std::os::unix::process::CommandExt::process_group(&mut command, 0);
    let mut child = command.stdin(Stdio::piped()).spawn().context("start the benchmark's child process")?;
    // Kept open until the child has ended: `wait` would close it first.
    let input = child.stdin.take();
    let status = child.wait().context("wait for the benchmark")?;
    drop(input);
    work_dir.clean_up()?;
    if status.success() { Ok(()) } else { bail!("the benchmark failed; everything it created was removed") }
}

fn start(arguments: &Start, environment: &Environment<'_>) -> Result<()> {
    let Environment { work_dir, drover, is_drover_only } = environment;
    let plan = ScalingOptions {
        replicas: arguments.replicas,
        rounds: arguments.rounds.max(1),
        creates: arguments.creates.max(1),
    };
    let image = work_dir.image(drover)?;
    // Other processes of the same file would share its pages, which lowers the measured memory.
    let copy = work_dir.path().join("drover-copy");
    std::fs::copy(drover, &copy).with_context(|| format!("copy {}", drover.display()))?;
    let mut peers = Vec::new();
    if !is_drover_only {
        let swarm = swarm::start(work_dir)?;
        peers.push(scaling::measure_engine(swarm, &image, &plan).context("measure Docker Swarm")?);
        peers.push(nomad::measure(work_dir, &image, &plan).context("measure Nomad")?);
    }
    let drover_result =
        scaling::measure_engine(drover::start(work_dir, &copy)?, &image, &plan).context("measure Drover")?;
    let idle_memory = idle_memory::measure(drover).context("measure idle daemons")?;
    report::print(&plan, &peers, &drover_result, &idle_memory);
    if let Some(path) = &arguments.chart {
        let chart = chart::draw(plan.replicas, &peers, &drover_result)?;
        std::fs::write(path, chart).with_context(|| format!("write {}", path.display()))?;
    }
    Ok(())
}

/// Starts a thread that cleans up and ends this process when stdin closes.
fn clean_up_when_stdin_closes(work_dir: &WorkDir, drover: &Path) {
    let (work_dir, drover) = (work_dir.clone(), drover.to_owned());
    thread::spawn(move || {
        let _closed = std::io::stdin().read_to_end(&mut Vec::new());
        HAS_PARENT_EXITED.store(true, Ordering::SeqCst);
        eprintln!("\ninterrupted; cleaning up");
        idle_memory::clean_up(&drover);
        if let Err(error) = work_dir.clean_up() {
            eprintln!("error: {error:#}");
        }
        std::process::exit(130);
    });
}
