//! Memory and CPU time of processes.

use std::fs;
use std::time::Duration;

use anyhow::{Context, Result};

/// Memory usage in bytes.
#[derive(Debug, Clone, Copy, Default)]
pub struct MemoryUsage {
    /// Memory that no other process maps (USS).
    pub uss: u64,
    /// Private memory, and the proportional share of shared memory (PSS).
    pub pss: u64,
    /// Resident set size (RSS).
    pub rss: u64,
}

impl std::ops::AddAssign for MemoryUsage {
    fn add_assign(&mut self, other: Self) {
        self.uss += other.uss;
        self.pss += other.pss;
        self.rss += other.rss;
    }
}

/// The memory usage of one side, by kind of process.
#[derive(Debug, Clone, Copy, Default)]
pub struct SideMemory {
    pub daemons: MemoryUsage,
    pub shims: MemoryUsage,
    pub shim_count: u64,
    /// The programs in the containers, which are the same on both sides.
    pub programs: MemoryUsage,
}

impl SideMemory {
    /// Adds up the memory of processes. A shim is recognized by `shim` in its command line.
    pub fn measure(pids: &[u32], shim: &str) -> Self {
        let host_namespace = pid_namespace(std::process::id());
        let mut sum = Self::default();
        for pid in pids {
            let memory = process_memory(*pid);
            let command = fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default();
            if pid_namespace(*pid) != host_namespace {
                sum.programs += memory;
            } else if String::from_utf8_lossy(&command).contains(shim) {
                sum.shims += memory;
                sum.shim_count += 1;
            } else {
                sum.daemons += memory;
            }
        }
        sum
    }

    /// Returns the memory of daemons and shims, without that of the programs in containers.
    pub fn overhead(&self) -> MemoryUsage {
        let mut sum = self.daemons;
        sum += self.shims;
        sum
    }
}

/// Returns the memory usage of a process, or zeros if it has ended.
pub fn process_memory(pid: u32) -> MemoryUsage {
    let text = fs::read_to_string(format!("/proc/{pid}/smaps_rollup")).unwrap_or_default();
    let field = |name: &str| {
        let value = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(':'));
        let kibibytes = value.and_then(|value| value.trim().trim_end_matches(" kB").parse::<u64>().ok());
        kibibytes.unwrap_or(0) * 1024
    };
    MemoryUsage { uss: field("Private_Clean") + field("Private_Dirty"), pss: field("Pss"), rss: field("Rss") }
}

/// Returns the highest resident set size of a process since [`reset_peak_rss`], in bytes.
pub fn peak_rss(pid: u32) -> Result<u64> {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).context("read the status of a process")?;
    let value = status.lines().find_map(|line| line.strip_prefix("VmHWM:")?.trim().strip_suffix(" kB"));
    Ok(value.and_then(|value| value.parse::<u64>().ok()).context("the status has no VmHWM")? * 1024)
}

pub fn reset_peak_rss(pid: u32) -> Result<()> {
    fs::write(format!("/proc/{pid}/clear_refs"), "5").context("reset the peak memory of a process")
}

/// Returns the PID namespace of a process. Programs in containers have one of their own.
fn pid_namespace(pid: u32) -> Option<std::path::PathBuf> {
    fs::read_link(format!("/proc/{pid}/ns/pid")).ok()
}

/// Returns the proportional set size of a process and its descendants, in bytes.
pub fn process_tree_pss(pid: u32) -> u64 {
    process_memory(pid).pss + children(pid).into_iter().map(process_tree_pss).sum::<u64>()
}

/// Returns the CPU time of a process, including its threads that have ended.
pub fn process_cpu_time(pid: u32) -> Result<Duration> {
    const TICK: Duration = Duration::from_millis(10);
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).context("read the CPU time of a process")?;
    // The name in brackets may contain anything. After it come the state and ten numbers, then `utime` and `stime`.
    let times = stat.rsplit(')').next().unwrap_or_default().split_whitespace().skip(11).take(2);
    Ok(TICK * times.filter_map(|ticks| ticks.parse::<u32>().ok()).sum::<u32>())
}

/// Returns the CPU time of a process and its descendants over all threads, in microseconds.
pub fn process_tree_cpu_us(pid: u32) -> f64 {
    let threads = fs::read_dir(format!("/proc/{pid}/task")).into_iter().flatten().flatten();
    let thread_times = threads.map(|thread| {
        let schedstat = fs::read_to_string(thread.path().join("schedstat")).unwrap_or_default();
        schedstat.split(' ').next().and_then(|nanoseconds| nanoseconds.parse::<f64>().ok()).unwrap_or(0.0)
            / 1000.0
    });
    thread_times.sum::<f64>() + children(pid).into_iter().map(process_tree_cpu_us).sum::<f64>()
}

fn children(pid: u32) -> Vec<u32> {
    let text = fs::read_to_string(format!("/proc/{pid}/task/{pid}/children")).unwrap_or_default();
    text.split_whitespace().filter_map(|child| child.parse().ok()).collect()
}
