//! Memory of the idle daemons of a lab with one manager and one worker.

use std::path::Path;
use std::process::Command;
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result};

use crate::lab_hosts::LabHosts;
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
    let hosts = LabHosts::up(drover.to_owned(), LAB, &["--managers", "1", "--workers", "1"])?;
    thread::sleep(JOIN_TIME);
    let manager = memory::process_memory(hosts.daemon_pid("m1")?);
    let worker = memory::process_memory(hosts.daemon_pid("w1")?);
    let binary = std::fs::metadata(drover).with_context(|| format!("look at {}", drover.display()))?.len();
    Ok(IdleMemory { manager, worker, binary })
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
