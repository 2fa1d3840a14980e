//! The deterministic simulation, run as `cargo xtask sim`.
//!
//! A seed determines a run completely. There are two models: `raft` drives replicas and their storage
//! (`consensus::simulation`), and `cluster` runs whole nodes as the daemon does, in one thread, on simulated time
//! ([`clock`], [`interpose`]), a simulated [`network`] and simulated disks. [`scenario`] is the place to start reading.
//!
//! It runs no real containers, kernel networks or Engine API: those have tests on the real kernel.

mod backups;
mod batch;
mod capacity;
mod clock;
mod cluster;
mod controllers;
mod convergence;
mod endpoints;
mod engine_api;
mod fake_runtime;
mod faults;
mod history;
mod host;
mod images;
mod interpose;
mod invariants;
mod maintenance;
mod network;
mod operator;
mod probes;
mod quorum_loss;
mod releases;
mod scenario;
mod schedules;
mod tunnel;
mod volume;
mod wan;
mod workload;

use std::num::NonZeroU64;
use std::process::ExitCode;

use anyhow::{Result, anyhow};
use clap::{Parser, ValueEnum};
use tracing_subscriber::filter::Targets;
use tracing_subscriber::fmt::format::Writer;
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;

#[derive(Debug, Parser)]
#[command(name = "cargo xtask sim", about = "Simulates clusters with faults, and checks their invariants")]
struct Arguments {
    /// Run this seed alone
    #[arg(long, conflicts_with_all = ["seeds", "first_seed"])]
    seed: Option<u64>,
    /// The number of seeds to run
    #[arg(long, default_value_t = 1000)]
    seeds: u64,
    /// The first of these seeds
    #[arg(long, default_value_t = 0)]
    first_seed: u64,
    /// Run one model instead of both
    #[arg(long)]
    model: Option<Model>,
    /// Of several seeds, every Nth runs both models, and the others only `raft`, which is much faster
    #[arg(long, value_name = "N", default_value = "5", conflicts_with = "model")]
    cluster_every: NonZeroU64,
    /// What users do in the cluster model [default: volumes for every third seed, controllers for every sixth]
    #[arg(long)]
    workload: Option<Workload>,
    /// The number of operations and faults in a run of the cluster model
    #[arg(long, default_value_t = 24)]
    operations: u32,
    /// Print the logs of the simulated nodes: a level, or a list such as `info,consensus=debug`
    #[arg(long, requires = "seed")]
    log: Option<Targets>,
}

/// What a run simulates.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Model {
    /// Raft replicas on their real storage code
    Raft,
    /// Managers, agents and users
    Cluster,
}

impl Model {
    fn name(self) -> &'static str {
        match self {
            Self::Raft => "raft",
            Self::Cluster => "cluster",
        }
    }
}

/// What users do in the cluster model.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Workload {
    /// Services with networks, published ports and secrets
    Services,
    /// Services and jobs with volumes
    Volumes,
    /// The same, with moves of running replicas
    Moves,
    /// A replica that writes to a host directory, with drains, late disks and removed nodes
    HostDirectory,
    /// Restores of files and dumps, while commands and daemons are killed
    Restores,
    /// Routes with certificates, backups, and rare operations such as the rotation of the CA
    Controllers,
    /// Backups to a failing target while leaders are killed, a rehearsal, and a takeover of the target
    Backups,
    /// Scheduled jobs, with one due time per operation, while leaders are killed
    Schedules,
    /// Joins, reads, writes, updates and a failover on links with 300 ms in each direction, jitter and loss
    Wan,
    /// Drains, reboots and silent nodes, one per three operations, while a job runs
    Maintenance,
    /// Scaling, an update, a failed health check and overload of a service that listens late
    Endpoints,
    /// Crashes of replicas while the quorum is lost or a node is cut off, and the return of the managers
    QuorumLoss,
    /// Crashes, updates and reboots while a service is scaled beyond the capacity of the cluster
    Capacity,
    /// Overlapping and failing releases of a stack, a round per six operations, while clients and leaders are killed
    Releases,
    /// Builds, updates and rollbacks, while leaders, nodes, images and the access to a registry are lost
    Images,
    /// By seed, the loss of a build, of a node, or of a registry before an update
    ImageLoss,
}

impl Workload {
    /// The number of seeds after which the default workloads repeat.
    const CYCLE: u64 = 6;

    fn of_seed(seed: u64) -> Self {
        match seed % Self::CYCLE {
            2 | 5 => Self::Volumes,
            4 => Self::Controllers,
            _ => Self::Services,
        }
    }

    fn name(self) -> &'static str {
        match self {
            Self::Services => "services",
            Self::Volumes => "volumes",
            Self::Moves => "moves",
            Self::HostDirectory => "host-directory",
            Self::Restores => "restores",
            Self::Controllers => "controllers",
            Self::Backups => "backups",
            Self::Schedules => "schedules",
            Self::Wan => "wan",
            Self::Maintenance => "maintenance",
            Self::Capacity => "capacity",
            Self::Releases => "releases",
            Self::Endpoints => "endpoints",
            Self::QuorumLoss => "quorum-loss",
            Self::Images => "images",
            Self::ImageLoss => "image-loss",
        }
    }
}

fn main() -> ExitCode {
    match run(Arguments::parse()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("{error:#}");
            ExitCode::FAILURE
        }
    }
}

fn run(arguments: Arguments) -> Result<()> {
    let Arguments { seed, seeds, first_seed, model, cluster_every, workload, operations, log } = arguments;
    let Some(seed) = seed else {
        let arguments = |seed| {
            let model = model.or((seed % cluster_every != 0).then_some(Model::Raft));
            let model = model.map(|model| format!("--model={}", model.name()));
            let workload = workload.map(|workload| format!("--workload={}", workload.name()));
            [format!("--operations={operations}")].into_iter().chain(model).chain(workload).collect()
        };
        return batch::run_seeds(first_seed..first_seed.saturating_add(seeds), &arguments);
    };
    if let Some(targets) = log {
        let timer: fn(&mut Writer<'_>) -> std::fmt::Result = write_time_and_host;
        let layer = tracing_subscriber::fmt::layer().with_timer(timer).with_ansi(false);
        tracing_subscriber::registry().with(layer).with(targets).init();
    }
    if model != Some(Model::Cluster) {
        let statistics = in_new_thread(seed, move || consensus::simulation::run(seed));
        println!("raft: {:?}", statistics.map_err(|violation| anyhow!("raft: {violation}"))?);
    }
    if model != Some(Model::Raft) {
        std::panic::set_hook(Box::new(exit_with_violation));
        // The seeds of one default workload are not consecutive, and would skip procedures.
        let turn = if workload.is_some() { seed } else { seed.div_ceil(Workload::CYCLE) };
        let procedure = controllers::Procedure::of_turn(turn);
        let workload = workload.unwrap_or(Workload::of_seed(seed));
        println!(
            "cluster: {}",
            in_new_thread(seed, move || scenario::run(seed, workload, procedure, operations))
        );
    }
    Ok(())
}

/// Runs a model in a thread whose random state does not depend on what ran before.
fn in_new_thread<T: Send + 'static>(seed: u64, model: impl FnOnce() -> T + Send + 'static) -> T {
    let thread = std::thread::Builder::new().stack_size(64 << 20).spawn(move || {
        interpose::activate(seed);
        let _already_set = identity::tcp::simulation::NETWORK.set(Box::new(network::SocketApi));
        model()
    });
    thread.expect("a thread can be started").join().expect("a panic ends the process")
}

/// Ends the run at the first panic: a violated invariant, or a bug that tokio would otherwise confine to its task.
fn exit_with_violation(panic: &std::panic::PanicHookInfo<'_>) {
    let message = panic.payload_as_str().unwrap_or("a panic").replace('\n', " ");
    eprintln!("cluster, at {:.3?}: {message}", clock::now());
    eprintln!("in {}", panic.location().map(ToString::to_string).unwrap_or_default());
    std::process::exit(1);
}

fn write_time_and_host(writer: &mut Writer<'_>) -> std::fmt::Result {
    let host = host::try_current().map_or("--".to_owned(), |host| host.to_string());
    write!(writer, "{:9.4} {host}", clock::now().as_secs_f64())
}
