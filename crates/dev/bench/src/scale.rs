//! The cost of large clusters: three real managers and a real worker, all drained, and thousands of simulated nodes with
//! real sessions (the crate `node-simulator`).

mod down_events;
mod faults;
mod lab;
mod phases;
mod simulator;
mod table;
mod verification;
mod workload;

use std::path::PathBuf;
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use clap::ValueEnum;

use crate::simulated_nodes::{ProgramArguments, Programs};
use crate::{binary, report};
use lab::Lab;
use table::{Column, Figure, Target};
use xtask::demo::require_root;

/// The time limit of each wait.
const TIMEOUT: Duration = Duration::from_secs(300);
/// The intervals at which the simulator and the managers are polled.
const SIMULATOR_INTERVAL: Duration = Duration::from_millis(50);
const API_INTERVAL: Duration = Duration::from_millis(300);

/// The scale of the benchmark.
#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// Numbers of simulated nodes, each in a new cluster; targets apply to the last, and ratios refer to the first
    #[arg(long, value_delimiter = ',', default_values_t = [250, 1000, 5000], value_parser = clap::value_parser!(u16).range(10..))]
    nodes: Vec<u16>,
    /// The last phase to run
    #[arg(long, value_name = "PHASE", default_value = "quorum")]
    until: Phase,
    /// Another drover binary, which is compared with the measured one at the last number of nodes
    #[arg(long, value_name = "FILE")]
    baseline: Option<PathBuf>,
    #[command(flatten)]
    programs: ProgramArguments,
}

#[derive(Debug, Clone, Copy, PartialEq, PartialOrd, ValueEnum)]
enum Phase {
    /// All nodes join
    Join,
    /// 20 tasks per node start, in services of 100 replicas with an overlay each
    Tasks,
    /// Single replicas are added to a published service
    Publish,
    /// Nothing changes
    Idle,
    /// The leader is killed, and a tenth of the nodes is lost at the same time
    Faults,
    /// A second manager is paused until all sessions have ended
    Quorum,
}

/// Runs the benchmark.
pub fn run(arguments: &Arguments) -> Result<()> {
    require_root()?;
    let baseline = arguments.baseline.as_deref().map(binary::absolute_path).transpose()?;
    let programs = arguments.programs.build_with(&["--package", "node-simulator"])?;
    report::warn_about_load();
    let mut columns = Vec::new();
    let result = arguments.nodes.iter().try_for_each(|&nodes| {
        let mut column = Column { nodes: nodes.into(), figures: Vec::new() };
        let result = measure(&programs, arguments.until, &mut column);
        columns.push(column);
        result.with_context(|| format!("measure {nodes} nodes"))
    });
    table::print(&columns);
    result?;
    let (Some(drover), Some(last)) = (baseline, columns.last()) else { return Ok(()) };
    let mut column = Column { nodes: last.nodes, figures: Vec::new() };
    let result = measure(&Programs { drover, ..programs }, arguments.until, &mut column);
    table::print_comparison(last, &column);
    result.context("measure the baseline")
}

fn measure(programs: &Programs, until: Phase, column: &mut Column) -> Result<()> {
    log(&format!("{} nodes: starting the lab", column.nodes));
    let mut lab = Lab::up(programs, column.nodes)?;
    run_phases(&mut lab, until, &mut column.figures).inspect_err(|_| lab.print_logs())
}

fn run_phases(lab: &mut Lab, until: Phase, all_figures: &mut Vec<Figure>) -> Result<()> {
    for phase in Phase::value_variants().iter().filter(|phase| **phase <= until) {
        let title = format!("{} nodes, {phase:?}", lab.nodes).to_lowercase();
        log(&format!("{title} starts: {}", lab.describe_processes()?));
        let figures = match phase {
            Phase::Join => phases::join(lab),
            Phase::Tasks => phases::start_tasks(lab),
            Phase::Publish => phases::publish(lab),
            Phase::Idle => phases::idle(lab),
            Phase::Faults => faults::run(lab),
            Phase::Quorum => faults::lose_quorum(lab),
        }?;
        let results: Vec<String> = figures.iter().map(Figure::to_string).collect();
        log(&format!("{title} ends: {}", results.join("; ")));
        log(&format!(
            "  {} healthy nodes marked down; {}",
            lab.down_events.healthy_nodes()?,
            lab.simulator.progress()?
        ));
        all_figures.extend(figures);
    }
    let verified = verification::check(lab);
    let marked_down = lab.down_events.healthy_nodes()? as f64;
    all_figures
        .push(Figure::new("healthy nodes ever marked down", marked_down, "").with(Target::AtMost(0.0)));
    verified
}

/// Prints a line of progress, with the seconds since the first one.
fn log(line: &str) {
    static START: LazyLock<Instant> = LazyLock::new(Instant::now);
    eprintln!("[{:6.1} s] {line}", START.elapsed().as_secs_f64());
}

/// Polls a condition until it holds.
fn wait_until(condition: &str, interval: Duration, mut is_met: impl FnMut() -> Result<bool>) -> Result<()> {
    let start = Instant::now();
    while !is_met().with_context(|| format!("wait until {condition}"))? {
        ensure!(start.elapsed() < TIMEOUT, "waited in vain for {} s until {condition}", TIMEOUT.as_secs());
        std::thread::sleep(interval);
    }
    Ok(())
}
