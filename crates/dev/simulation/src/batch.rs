//! Runs many seeds, each in a process of its own, on all processors.
//!
//! Libraries keep counters and random state per process, which would make a run depend on those before it.

use std::ops::Range;
use std::process::Command;
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Instant;

use anyhow::{Context, Result, bail};

/// A seed whose run has failed.
struct Failure {
    seed: u64,
    message: String,
}

/// Returns the arguments of the run of a seed.
type ArgumentsOf<'a> = &'a (dyn Fn(u64) -> Vec<String> + Sync);

/// Runs the seeds with these arguments, and prints each that fails.
pub fn run_seeds(seeds: Range<u64>, arguments: ArgumentsOf<'_>) -> Result<()> {
    let (started_at, count) = (Instant::now(), seeds.end - seeds.start);
    let failures = run(seeds, arguments)?;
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

fn run(seeds: Range<u64>, arguments: ArgumentsOf<'_>) -> Result<Vec<Failure>> {
    let (next_seed, failures) = (AtomicU64::new(seeds.start), Mutex::new(Vec::new()));
    let work = || -> Result<()> {
        loop {
            let seed = next_seed.fetch_add(1, Ordering::Relaxed);
            if seed >= seeds.end {
                return Ok(());
            }
            let Some(failure) = run_one(seed, &arguments(seed))? else { continue };
            println!("seed {seed}: {}", failure.message);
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
