//! The time from a change of an application until a client has the answer of each new replica.

mod default_release;
mod scaling;
mod testbed;

use std::fs;
use std::time::{Duration, SystemTime};

use anyhow::{Context, Result};
use xtask::demo::{require_root, wait_for};

use crate::{binary, report};
use testbed::{CLIENT, MANAGER, Orchestrator, SPARE, Testbed, WORKERS};

/// The scale of the benchmark.
#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// Number of rounds; medians are printed
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    /// Size of the changed layer in megabytes
    #[arg(long, default_value_t = 200)]
    megabytes: usize,
    /// Rate at which each node sends, in Mbit/s
    #[arg(long, default_value_t = 1000)]
    link: u32,
    /// Measure Drover only, without Docker
    #[arg(long)]
    alone: bool,
    /// Measure only the releases with default settings, which have no counterpart in Docker
    #[arg(long)]
    defaults_only: bool,
}

const ROUND_TRIP: Duration = Duration::from_millis(50);
/// Added to count round trips: long enough that variations of CPU time do not change the result.
const ADDED_DELAY: Duration = Duration::from_millis(500);
const TIMEOUT: Duration = Duration::from_secs(120);
const REPLICAS: usize = 6;
/// As in the compose file.
const MONITOR_SECONDS: f64 = 1.0;
const DOCKERFILE: &str = "FROM python\nCOPY layer /layer\nCOPY app.py /\nCMD [\"python3\", \"/app.py\"]\n";

#[derive(Clone, Copy)]
enum Change {
    Line,
    Layer { megabytes: usize },
}

/// The labels and values of one round.
type Sample = Vec<(&'static str, f64)>;

/// Runs the benchmark.
pub fn run(arguments: &Arguments) -> Result<()> {
    require_root()?;
    let drover = binary::path()?;
    report::warn_about_load();
    let mut testbeds = vec![Testbed::start(&drover, Orchestrator::Drover)?];
    let (rounds, megabytes) = (arguments.rounds.max(1), arguments.megabytes);
    default_release::prepare(&testbeds[0])?;
    compare("Releases with default settings, in seconds", &testbeds, rounds, default_release::measure)?;
    default_release::remove(&testbeds[0])?;
    if arguments.defaults_only {
        return Ok(());
    }
    if !arguments.alone {
        testbeds.push(Testbed::start(&drover, Orchestrator::Swarm)?);
    }
    for testbed in &testbeds {
        prepare(testbed)?;
        testbed.limit_links(arguments.link)?;
    }
    compare("One changed line, in seconds", &testbeds, rounds, |it| measure(it, Change::Line))?;
    compare("No change, in seconds", &testbeds, rounds, |it| {
        Ok(vec![("until the command ends, with its waits", it.deploy(REPLICAS)?.as_secs_f64())])
    })?;
    compare("No change, in round trips", &testbeds, rounds, count_round_trips)?;
    let title = format!("A changed layer of {megabytes} MB, in seconds");
    compare(&title, &testbeds, rounds, |it| measure(it, Change::Layer { megabytes }))?;
    let title =
        format!("From 1 to {} replicas of {} MB, in seconds", scaling::REPLICAS, scaling::IMAGE_MEGABYTES);
    compare(&title, &testbeds, rounds, scaling::measure)
}

/// Measures the testbeds in alternation, and prints the medians.
fn compare(
    title: &str,
    testbeds: &[Testbed],
    rounds: usize,
    round: impl Fn(&Testbed) -> Result<Sample>,
) -> Result<()> {
    let mut sides = vec![Vec::new(); testbeds.len()];
    for _ in 0..rounds {
        for (testbed, samples) in testbeds.iter().zip(&mut sides) {
            samples.push(round(testbed)?);
        }
    }
    println!("\n{title:<46} {:>8} {:>8} {:>8}", "Drover", "Swarm", "ratio");
    for (row, (label, _)) in sides[0][0].iter().enumerate() {
        let median = |samples: &Vec<Sample>| {
            let mut values = Vec::from_iter(samples.iter().map(|sample| sample[row].1));
            values.sort_by(f64::total_cmp);
            values[values.len() / 2]
        };
        let drover = median(&sides[0]);
        let swarm = sides.get(1).map(median).map(|swarm| format!(" {swarm:>8.2} {:>7.1}×", swarm / drover));
        println!("  {label:<44} {drover:>8.2}{}", swarm.unwrap_or_default());
    }
    Ok(())
}

/// Creates the project of the client and a copy for the manager, and fills the caches of all nodes.
fn prepare(testbed: &Testbed) -> Result<()> {
    for project in ["client", "manager"] {
        testbed.sh(MANAGER, &format!("mkdir -p {project}/layer"))?;
        testbed.write(&format!("{project}/Dockerfile"), DOCKERFILE)?;
    }
    testbed.write("client/compose.yaml", include_str!("deploy/compose.yaml"))?;
    testbed.set_round_trip(ROUND_TRIP)?;
    // Deployments use three nodes.
    testbed.set_availability(&[WORKERS[2], SPARE], "drain")?;
    edit(testbed, "client", Change::Line)?;
    testbed.deploy(REPLICAS)?;
    testbed.start_visitor()?;
    measure(testbed, Change::Line)?;
    testbed.require_nodes(3)
}

/// Changes a project, and returns its new version.
fn edit(testbed: &Testbed, project: &str, change: Change) -> Result<String> {
    let version = SystemTime::UNIX_EPOCH.elapsed()?.as_nanos().to_string();
    testbed
        .write(&format!("{project}/app.py"), &include_str!("deploy/app.py").replace("{version}", &version))?;
    if let Change::Layer { megabytes } = change {
        let variables = format!("LAYER={project}/layer BYTES={megabytes}000000 VERSION={version}");
        testbed.sh(MANAGER, &format!("{variables}\n{}", include_str!("deploy/layer.sh")))?;
    }
    // All hosts share one disk, and should not wait for what was written before the measurement.
    testbed.sh(MANAGER, "sync -f .")?;
    Ok(version)
}

fn measure(testbed: &Testbed, change: Change) -> Result<Sample> {
    edit(testbed, "manager", change)?;
    let build = || testbed.time(MANAGER, "$CLI build -t baseline manager");
    let (changed, cached) = (build()?, build()?);
    let build_step = changed.saturating_sub(cached).as_secs_f64();

    let version = edit(testbed, "client", change)?;
    let started = SystemTime::UNIX_EPOCH.elapsed()?.as_secs_f64();
    let command = testbed.deploy(REPLICAS)?.as_secs_f64();
    let (answered, program_start) = last_answer(testbed, &version, REPLICAS)?;
    let serving = answered - started;
    // Docker's client can end before the update has begun.
    let ended = command.max(serving + MONITOR_SECONDS);
    Ok(vec![
        ("build step", build_step),
        ("start of the program, with its probe", program_start),
        ("until a client has reached all new replicas", serving),
        ("  overhead", serving - build_step - program_start),
        ("until the command and `monitor` end", ended),
        ("  overhead", ended - build_step - program_start - MONITOR_SECONDS),
    ])
}

/// Returns when the client has reached the last replica of a version, and the age of its process at its first probe.
fn last_answer(testbed: &Testbed, version: &str, replicas: usize) -> Result<(f64, f64)> {
    let path = testbed.path("answers").join(version);
    let (line, _) = wait_for("all replicas answer", TIMEOUT, || {
        Ok(fs::read_to_string(&path).unwrap_or_default().lines().nth(replicas - 1).map(str::to_owned))
    })?;
    let (time, age) = line.split_once(' ').context("a replica has recorded no times")?;
    Ok((time.parse()?, age.parse()?))
}

/// Counts the round trips that follow each other: each makes a command longer by the added delay.
fn count_round_trips(testbed: &Testbed) -> Result<Sample> {
    let times = |round_trip| {
        testbed.set_round_trip(round_trip)?;
        anyhow::Ok([testbed.time(CLIENT, "ssh $MANAGER true")?, testbed.deploy(REPLICAS)?])
    };
    let (far, near) = (times(ROUND_TRIP + ADDED_DELAY)?, times(ROUND_TRIP)?);
    let [session, all] = [0, 1].map(|at| far[at].saturating_sub(near[at]).div_duration_f64(ADDED_DELAY));
    Ok(vec![("with an open login", all), ("of these, to open the first session", session)])
}
