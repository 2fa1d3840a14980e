//! Memory of the idle daemons of a lab with one manager and one worker.

use std::path::Path;
use std::process::Command;
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result};

use crate::memory::{self, MemoryUsage};
use xtask::program;

const LAB: &str = "bench-idle";
/// Long enough for the nodes to finish joining.
const JOIN_TIME: Duration = Duration::from_secs(5);

/// Memory usage of idle daemons, and the size of the binary in bytes.
pub struct IdleMemory {
    pub manager: MemoryUsage,
    pub worker: MemoryUsage,
    pub binary: u64,
}

/// Starts a lab, measures its daemons, and takes it down.
pub fn measure(drover: &Path) -> Result<IdleMemory> {
    eprintln!("measuring idle daemons …");
    let startup = program::output(lab_command(drover, "up").args([
        "--managers",
        "1",
        "--workers",
        "1",
        "--production",
    ]));
    let result = startup.and_then(|_| {
        thread::sleep(JOIN_TIME);
        let hosts = program::output(&mut lab_command(drover, "ps"))?;
        let measure_daemon = |host: &str| -> Result<MemoryUsage> {
            let line = hosts.lines().find(|line| line.starts_with(host));
            let pid = line.and_then(|line| line.split_whitespace().nth(3)?.parse().ok());
            Ok(memory::process_memory(
                pid.with_context(|| format!("`drover lab ps` shows no daemon of {host}:\n{hosts}"))?,
            ))
        };
        let binary =
            std::fs::metadata(drover).with_context(|| format!("look at {}", drover.display()))?.len();
        Ok(IdleMemory { manager: measure_daemon("m1")?, worker: measure_daemon("w1")?, binary })
    });
    program::output(&mut lab_command(drover, "down"))?;
    result
}

/// Takes the lab down if it exists.
pub fn clean_up(drover: &Path) {
    let is_up = program::output(&mut lab_command(drover, "ps")).is_ok();
    if is_up && let Err(error) = program::output(&mut lab_command(drover, "down")) {
        eprintln!("error: {error:#}");
    }
}

fn lab_command(drover: &Path, verb: &str) -> Command {
    let mut command = Command::new(drover);
    command.args(["lab", verb, "--name", LAB]);
    command
}
