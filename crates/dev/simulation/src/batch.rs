//! Runs many seeds, each in a process of its own, on all processors.
//!
//! Libraries keep counters and random state per process, which would make a run depend on those before it.

use std::collections::BTreeSet;
use std::ops::Range;
use std::process::Command;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use anyhow::{Context, Result, bail};

use crate::mutants;

/// The number of seeds within which each mutant must be detected.
const MUTANT_SEEDS: u64 = 1000;

/// A seed whose run has failed.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Failure {
    seed: u64,
    message: String,
}

/// Returns the arguments of the run of a seed.
type ArgumentsOf<'a> = &'a (dyn Fn(u64) -> Vec<String> + Sync);

/// What to do after a failure.
#[derive(Clone, Copy, PartialEq, Eq)]
enum OnFailure {
    Continue,
    Stop,
}

/// Runs the seeds with these arguments, and prints each that fails.
pub fn run_seeds(seeds: Range<u64>, arguments: ArgumentsOf<'_>) -> Result<()> {
    let (started_at, count) = (Instant::now(), seeds.end - seeds.start);
    let failures = run(seeds, arguments, OnFailure::Continue)?;
    println!("{count} seeds in {:.1?}", started_at.elapsed());
    match failures.first() {
        None => Ok(()),
        Some(Failure { seed, .. }) => bail!(
            "{} seeds have failed; repeat one with `cargo xtask sim --seed {seed} {} --log info`",
            failures.len(),
            arguments(*seed).join(" ")
        ),
    }
}

/// Prints the first seed that detects each mutant.
pub fn run_mutants() -> Result<()> {
    let (mutants, mut survivors) = (mutants::all(), Vec::new());
    let mut unmutated_runs = BTreeSet::new();
    for mutant in &mutants {
        let (model, workload) = (mutant.model.name(), mutant.workload.name());
        let arguments = ["--mutant", mutant.name, "--model", model, "--workload", workload].map(String::from);
        let Some(Failure { seed, message }) =
            run(0..MUTANT_SEEDS, &|_| arguments.to_vec(), OnFailure::Stop)?.into_iter().min()
        else {
            survivors.push(mutant.name);
            continue;
        };
        println!("{:<28} seed {seed:<4} {}\n{:<38} {message}", mutant.name, mutant.description, "");
        if unmutated_runs.insert((seed, model, workload)) && run_one(seed, &arguments[2..])?.is_some() {
            bail!("seed {seed} also fails without the mutant {}", mutant.name);
        }
    }
    if !survivors.is_empty() {
        bail!("none of {MUTANT_SEEDS} seeds detects: {}", survivors.join(", "));
    }
    println!("all {} mutants are detected", mutants.len());
    Ok(())
}

fn run(seeds: Range<u64>, arguments: ArgumentsOf<'_>, on_failure: OnFailure) -> Result<Vec<Failure>> {
    let (next_seed, failures) = (AtomicU64::new(seeds.start), Mutex::new(Vec::new()));
    let work = || -> Result<()> {
        loop {
            let seed = next_seed.fetch_add(1, Ordering::Relaxed);
            if seed >= seeds.end {
                return Ok(());
            }
            let Some(failure) = run_one(seed, &arguments(seed))? else { continue };
            match on_failure {
                OnFailure::Continue => println!("seed {seed}: {}", failure.message),
                OnFailure::Stop => next_seed.store(seeds.end, Ordering::Relaxed),
            }
            failures.lock().expect("no holder of the lock panics").push(failure);
        }
    };
    let thread_count = std::thread::available_parallelism().map_or(1, usize::from);
    std::thread::scope(|scope| {
        let threads: Vec<_> = (0..thread_count).map(|_| scope.spawn(work)).collect();
        threads.into_iter().try_for_each(|thread| thread.join().expect("the threads do not panic"))
    })?;
    Ok(failures.into_inner().expect("no holder of the lock panics"))
}

fn run_one(seed: u64, arguments: &[String]) -> Result<Option<Failure>> {
    let mut command = Command::new(std::env::current_exe().context("find this program")?);
    // Otherwise every error of a node records its stack.
    command.env_remove("RUST_BACKTRACE");
    let output =
        command.args(["--seed", &seed.to_string()]).args(arguments).output().context("start a run")?;
    let message = String::from_utf8_lossy(&output.stderr)
        .lines()
        .find(|line| !line.is_empty() && !line.starts_with("thread '"))
        .map_or(output.status.to_string(), str::to_owned);
    Ok((!output.status.success()).then_some(Failure { seed, message }))
}
