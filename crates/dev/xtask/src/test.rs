//! `cargo xtask test`: runs all checks and tests, and prints a table of their durations.
//!
//! clippy runs as part of the build. Test programs and end-to-end tests run in parallel. A failure does not stop the others.

mod dependents;
mod memory_limit;
mod pool;
mod programs;
mod suite;
mod summary;

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::process::Command;
use std::thread;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, bail};

use crate::{image, workspace};
use memory_limit::LimitTests;
use pool::Job;
use programs::BuildResult;
use suite::Suite;
use summary::{Counts, Outcome, Stage};

/// The crate of the end-to-end tests, each of which is a job of its own.
const END_TO_END: &str = "tests";
const SIMULATION: &str = "simulation";
/// The tests of the simulation that `make test-release` runs in an optimized build.
const LONG_SIMULATIONS: &str = "long_runs::";
/// More than one, because most tests wait for processes, elections and timeouts.
const JOBS_PER_CPU: usize = 2;
/// The file with the duration of each job, by which the longest are started first.
const DURATIONS: &str = "durations.json";

/// Flags of the test run.
#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// Run only the tests that a change in these crates can affect; no lints and no end-to-end tests
    #[arg(long, value_name = "CRATE", num_args = 1..)]
    affected_by: Vec<String>,
    /// Run only the test programs and end-to-end tests whose names contain one of these words
    #[arg(long, value_name = "WORD", num_args = 1.., conflicts_with = "affected_by")]
    only: Vec<String>,
    /// Run the tests with current docker, buildx and compose instead of the others; `make test-clients` installs these
    #[arg(long, conflicts_with = "affected_by")]
    clients: bool,
    /// Run the long tests and those with the previous release instead of the others; `make test-release` builds that
    #[arg(long, conflicts_with_all = ["affected_by", "clients"])]
    release: bool,
    /// Number of parallel jobs; by default two per CPU
    #[arg(long, value_name = "COUNT")]
    jobs: Option<usize>,
}

impl Arguments {
    fn suite(&self) -> Suite {
        match (self.clients, self.release) {
            (true, _) => Suite::Clients,
            (false, true) => Suite::Release,
            (false, false) => Suite::Default,
        }
    }
}

/// Runs the selected checks and tests. Returns an error if any of them fails.
pub fn run(arguments: &Arguments) -> Result<()> {
    let started = Instant::now();
    let logs = pool::logs_dir(&workspace::target_dir()?);
    let affected = match arguments.affected_by.as_slice() {
        [] => None,
        changed => Some(dependents::affected(changed)?),
    };

    let (mut stages, mut built) = build(affected.is_none())?;
    if let Some(affected) = &affected {
        built.programs.retain(|program| program.package != END_TO_END && affected.contains(&program.package));
    }
    let mut jobs = test_jobs(&built, arguments)?;
    sort_by_duration(&mut jobs, &logs);
    let warnings = String::from_iter(std::mem::take(&mut built.warnings));
    eprint!("{warnings}");
    if affected.is_none() && arguments.only.is_empty() && arguments.suite() == Suite::Default {
        stages.push(stage("clippy", Duration::ZERO, Some(warnings).filter(|text| !text.is_empty())));
        jobs.splice(..0, lints());
    }
    let cpus = thread::available_parallelism().map_or(1, usize::from);
    stages.extend(pool::run(jobs, arguments.jobs.unwrap_or(JOBS_PER_CPU * cpus).max(1), &logs)?);
    save_durations(&stages, &logs)?;

    print!("{}", summary::report(&mut stages, started.elapsed()));
    match stages.iter().filter(|stage| stage.is_failed()).count() {
        0 => Ok(()),
        count => bail!("{count} of {} stages failed", stages.len()),
    }
}

/// Builds the test programs and the binary, and on request the images of the end-to-end tests.
fn build(with_images: bool) -> Result<(Vec<Stage>, BuildResult)> {
    thread::scope(|scope| {
        // Building images downloads packages, which can happen while cargo compiles.
        let images = with_images.then(|| scope.spawn(|| timed("images", image::build_all)));
        let started = Instant::now();
        let built = programs::build()?;
        let mut stages = vec![stage("build", started.elapsed(), built.failure.clone())];
        if let Some(images) = images {
            stages.push(images.join().map_err(|_| anyhow::anyhow!("building the images panicked"))?);
        }
        Ok((stages, built))
    })
}

fn timed(name: &str, work: impl FnOnce() -> Result<()>) -> Stage {
    let started = Instant::now();
    let failure = work().err().map(|error| format!("{error:#}"));
    stage(name, started.elapsed(), failure)
}

fn stage(name: &str, duration: Duration, failure: Option<String>) -> Stage {
    let outcome = failure.map_or(Outcome::Passed, Outcome::Failed);
    let stage = Stage { name: name.to_owned(), duration, tests: Counts::default(), outcome };
    println!("{stage}");
    stage
}

fn lints() -> Vec<Job> {
    let mut fmt = workspace::cargo();
    fmt.args(["fmt", "--all", "--check"]);
    // The web interface is written in JavaScript, with types in its comments.
    let script = |program: &str, args: &[&str]| {
        let mut command = Command::new(program);
        command.current_dir(workspace::root().join("crates/daemon/web-ui")).args(args);
        command
    };
    let types = Job::new("web-ui/types", script("tsc", &["--project", "."]));
    let tests = script("node", &["--test"]);
    vec![Job::new("fmt", fmt), types, Job::new("web-ui/scripts", tests)]
}

/// Returns a job for each test program, and one for each end-to-end test.
fn test_jobs(built: &BuildResult, arguments: &Arguments) -> Result<Vec<Job>> {
    let root = workspace::root();
    let limit_tests = LimitTests::read(&root)?;
    let mut jobs = Vec::new();
    for program in &built.programs {
        if program.package == SIMULATION {
            // Each of its tests uses all processors, and shares them with the other jobs.
            let mut command = program.command();
            command.args(["--test-threads=1", "--skip", LONG_SIMULATIONS]);
            jobs.push(Job::new(&program.name, command));
            continue;
        }
        if program.package != END_TO_END {
            let memory_limit_bytes = limit_tests.memory_limit_bytes(&program.source_prefix());
            jobs.push(Job { memory_limit_bytes, ..Job::new(&program.name, program.command()) });
            continue;
        }
        // They run it. The stage of the build says why there is none.
        let Some(drover) = &built.drover else { continue };
        for test in program.tests()? {
            let mut command = program.command();
            command.args(["--exact", &test]).env("DROVER_BIN", drover);
            let module = test.split("::").next().unwrap_or_default();
            let memory_limit_bytes = limit_tests.memory_limit_bytes(&root.join("tests/e2e").join(module));
            jobs.push(Job { memory_limit_bytes, ..Job::new(format!("{END_TO_END}/{test}"), command) });
        }
    }
    let filters = &arguments.only;
    jobs.retain(|job| arguments.suite().selects(&job.name, filters));
    if !filters.is_empty() && jobs.is_empty() && built.failure.is_none() {
        bail!("no test program and no end-to-end test has {} in its name", filters.join(" or "));
    }
    Ok(jobs)
}

/// Sorts jobs by their last duration, longest first. Jobs without a known duration come before all others.
fn sort_by_duration(jobs: &mut [Job], logs: &Path) {
    let json = fs::read(logs.join(DURATIONS)).unwrap_or_default();
    let durations: BTreeMap<String, u64> = serde_json::from_slice(&json).unwrap_or_default();
    jobs.sort_by_key(|job| std::cmp::Reverse(durations.get(&job.name).copied().unwrap_or(u64::MAX)));
}

fn save_durations(stages: &[Stage], logs: &Path) -> Result<()> {
    let file = logs.join(DURATIONS);
    let json = fs::read(&file).unwrap_or_default();
    let mut durations: BTreeMap<String, u64> = serde_json::from_slice(&json).unwrap_or_default();
    let new_durations = stages.iter().map(|stage| (stage.name.clone(), stage.duration.as_millis() as u64));
    durations.extend(new_durations);
    fs::write(&file, serde_json::to_vec(&durations)?).with_context(|| format!("write {}", file.display()))
}
