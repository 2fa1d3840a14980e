//! What the benchmark needs of Drover and of etcd.

use std::collections::HashSet;
use std::fs;
use std::time::Duration;

use anyhow::{Context, Result};

/// The hosts of the lab. Each runs one member of each system; members are numbered in this order.
pub const HOSTS: [&str; 3] = ["m1", "m2", "m3"];
/// The value of every write. Its size is that of etcd's own benchmarks.
pub const VALUE: [u8; 256] = [b'x'; 256];

/// A Raft group of three processes.
pub trait System: Sync {
    fn name(&self) -> &'static str;
    /// Opens a connection to a member.
    fn connect(&self, member: usize) -> Result<Box<dyn Client>>;
    /// Returns the leader, or `None` until all members take part and agree on one.
    fn leader(&self) -> Result<Option<usize>>;
    fn pid(&self, member: usize) -> Result<u32>;
    /// Starts a member that was killed.
    fn restart(&self, member: usize) -> Result<()>;
    /// Returns the keys that have [`VALUE`], from a linearizable read on a member.
    fn keys(&self, member: usize) -> Result<HashSet<String>>;
}

/// A connection with one request at a time.
pub trait Client: Send {
    /// Creates a key with [`VALUE`], and waits for the acknowledgement.
    fn write(&mut self, key: &str) -> Result<()>;
}

/// Returns the CPU time that the members have used.
pub fn cpu_time(system: &dyn System) -> Result<Duration> {
    (0..HOSTS.len()).map(|member| process_cpu_time(system.pid(member)?)).sum()
}

/// Returns the user and system time of a process.
pub fn process_cpu_time(pid: u32) -> Result<Duration> {
    const CLOCK_TICK: Duration = Duration::from_millis(10);
    let path = format!("/proc/{pid}/stat");
    let stat = fs::read_to_string(&path).with_context(|| format!("read {path}"))?;
    let (_, fields) = stat.rsplit_once(") ").with_context(|| format!("{path} is malformed"))?;
    let ticks: Result<u32, _> = fields.split(' ').skip(11).take(2).map(str::parse::<u32>).sum();
    Ok(CLOCK_TICK * ticks.with_context(|| format!("{path} is malformed"))?)
}
