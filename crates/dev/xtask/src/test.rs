//! `cargo xtask test`: builds and runs a suite of tests, and prints what each of them costs.
//!
//! Test programs run in parallel, and then the end-to-end tests do. A failure does not stop the others.

mod cpu_usage;
mod memory_limit;
mod pool;
mod programs;
mod suite;
mod summary;

use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::path::Path;
use std::process::{Command, Stdio};
use std::time::Instant;
use std::{fs, thread};

use anyhow::{Context, Result, bail, ensure};

use crate::{program, sudo, workspace};
use memory_limit::LimitTests;
use pool::Job;
use programs::{END_TO_END, Program};
use suite::Suite;
use summary::Stage;

/// More than one, because most tests wait for processes, elections and timeouts.
const JOBS_PER_CPU_MAX: usize = 3;
/// The file with the duration of each job, by which the longest are started first.
const DURATIONS: &str = "durations.json";

/// Flags of the test run.
#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// The tests to run; the targets of the Makefile provide their programs
    #[arg(long, value_enum, default_value_t = Suite::Basic)]
    suite: Suite,
    /// Run only the end-to-end tests whose names contain one of these words
    #[arg(long, value_name = "WORD", num_args = 1..)]
    only: Vec<String>,
    /// Fail if labs do not work here, instead of leaving out the end-to-end tests
    #[arg(long)]
    require_labs: bool,
    /// Number of parallel jobs; by default one to three per CPU, by their load
    #[arg(long, value_name = "COUNT")]
    jobs: Option<NonZeroUsize>,
}

/// Runs the selected tests. Returns an error if any of them fails.
pub fn run(arguments: &Arguments) -> Result<()> {
    let started = Instant::now();
    let logs = workspace::target_dir()?.join("test-logs");
    let is_whole_basic_suite = arguments.suite == Suite::Basic && arguments.only.is_empty();
    let lab_error = check_labs().err();
    match &lab_error {
        None => sudo::keep_authenticated(),
        Some(error) if is_whole_basic_suite && !arguments.require_labs => {
            println!("The end-to-end tests will be left out: {error}")
        }
        Some(error) => bail!("{error}"),
    }

    // Labs come last and by themselves, because their daemons miss deadlines beside programs that only compute.
    let mut phases = Vec::new();
    if arguments.only.is_empty() {
        phases.push(program_jobs(arguments.suite)?);
    }
    if lab_error.is_none() {
        phases.push(end_to_end_jobs(arguments, &logs)?);
    }
    let cpus = thread::available_parallelism().map_or(1, usize::from);
    let parallel = match arguments.jobs {
        Some(count) => count.get()..=count.get(),
        None => cpus..=JOBS_PER_CPU_MAX * cpus,
    };
    let mut stages = Vec::new();
    for mut jobs in phases {
        sort_by_duration(&mut jobs, &logs);
        stages.extend(pool::run(jobs, &parallel, &logs)?);
    }
    save_durations(&stages, &logs)?;

    print!("{}", summary::report(&mut stages, started.elapsed()));
    if is_whole_basic_suite {
        println!("Left out: the tests with kernel features or outside programs, which `make test-all` adds.");
    }
    if let Some(error) = lab_error {
        println!("Left out: the end-to-end tests, because {error}");
    }
    match stages.iter().filter(|stage| stage.is_failed()).count() {
        0 => Ok(()),
        count => bail!("{count} of {} jobs failed", stages.len()),
    }
}

/// Returns an error with the cause and the remedy if labs do not work here.
fn check_labs() -> Result<()> {
    let script = workspace::root().join("deploy/check-requirements.sh");
    let output = Command::new(&script).arg("lab").output();
    let output = output.with_context(|| format!("start {}", script.display()))?;
    let stderr = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{}", stderr.trim().trim_start_matches("error: "));
    Ok(())
}

/// Builds the test programs of a suite, and returns a job for each.
fn program_jobs(suite: Suite) -> Result<Vec<Job>> {
    let limit_tests = LimitTests::read(&workspace::root())?;
    let job = |program: &Program, args: &[&str]| {
        let mut job = Job::new(&program.name, program.command());
        job.command.args(args);
        job.memory_limit_bytes = limit_tests.memory_limit_bytes(&program.source_prefix());
        job.needs_root = suite != Suite::Basic;
        job
    };
    let mut jobs = Vec::new();
    if matches!(suite, Suite::Basic | Suite::System) {
        // The programs of `cargo test`, which ignores their few tests that need root.
        for program in programs::build(&["--tests"])?.programs {
            if suite == Suite::Basic {
                jobs.push(job(&program, &[]));
            } else if !program.tests(&["--ignored"])?.is_empty() {
                jobs.push(job(&program, &["--ignored"]));
            }
        }
    }
    if matches!(suite, Suite::System | Suite::Clients) {
        for program in programs::build(&["--test", "*"])?.programs {
            let is_end_to_end = program.name == format!("tests/{END_TO_END}");
            if !program.is_default && !is_end_to_end && Suite::of(&program.name) == suite {
                jobs.push(job(&program, &["--include-ignored"]));
            }
        }
    }
    Ok(jobs)
}

/// Builds the binary, the end-to-end tests and their images, and returns a job for each selected test.
fn end_to_end_jobs(arguments: &Arguments, logs: &Path) -> Result<Vec<Job>> {
    let built = programs::build(&["--bin", "drover", "--test", END_TO_END])?;
    let drover = built.drover.context("cargo built no binary")?;
    let program = built.programs.first().context("cargo built no end-to-end tests")?;
    let mut tests = program.tests(&[])?;
    tests.retain(|test| arguments.suite.selects(test, &arguments.only));
    ensure!(!tests.is_empty(), "no end-to-end test has {} in its name", arguments.only.join(" or "));
    if tests.iter().any(|test| Suite::of(test) != Suite::Basic) {
        program::run(sudo::xtask().arg("image").stdout(Stdio::null()))?;
    }

    let limit_tests = LimitTests::read(&workspace::root())?;
    let mut jobs = Vec::new();
    for test in tests {
        let mut job = Job::new(format!("{END_TO_END}/{test}"), program.command());
        job.command
            .args(["--include-ignored", "--exact", &test])
            .env("DROVER_BIN", &drover)
            .env("TEST_LOGS_DIR", logs);
        let (module, _name) = test.rsplit_once("::").unwrap_or_default();
        let source = workspace::root().join("tests/e2e").join(module.replace("::", "/"));
        job.memory_limit_bytes = limit_tests.memory_limit_bytes(&source);
        job.needs_root = true;
        jobs.push(job);
    }
    Ok(jobs)
}

fn read_durations(logs: &Path) -> BTreeMap<String, u64> {
    let json = fs::read(logs.join(DURATIONS)).unwrap_or_default();
    serde_json::from_slice(&json).unwrap_or_default()
}

/// Sorts jobs by their last duration, longest first. Jobs without a known duration come before all others.
fn sort_by_duration(jobs: &mut [Job], logs: &Path) {
    let durations = read_durations(logs);
    jobs.sort_by_key(|job| std::cmp::Reverse(durations.get(&job.name).copied().unwrap_or(u64::MAX)));
}

fn save_durations(stages: &[Stage], logs: &Path) -> Result<()> {
    let mut durations = read_durations(logs);
    durations.extend(stages.iter().map(|stage| (stage.name.clone(), stage.duration.as_millis() as u64)));
    let file = logs.join(DURATIONS);
    fs::write(&file, serde_json::to_vec(&durations)?).with_context(|| format!("write {}", file.display()))
}
