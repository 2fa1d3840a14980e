//! The CPU time of a lab. Its daemons are no children of the test, so only its cgroups account for them.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Mutex;
use std::time::Duration;

/// The mount points of the unified hierarchy: alone, and beside those of cgroup v1. Labs need it in both cases, and it
/// accounts for CPU time without a controller.
const HIERARCHIES: [&str; 2] = ["/sys/fs/cgroup", "/sys/fs/cgroup/unified"];

/// The CPU time of all processes on the hosts: daemons, containers, and the commands of the test.
#[derive(Default)]
pub struct CpuTime {
    /// The last readings by the inode of the cgroup. A killed host starts again with a new one.
    readings: Mutex<BTreeMap<u64, Duration>>,
}

impl CpuTime {
    /// Reads the cgroup of a host, if it exists.
    pub fn record(&self, cgroup: &str) {
        for hierarchy in HIERARCHIES {
            if let Some((inode, time)) = read(&Path::new(hierarchy).join(cgroup)) {
                self.readings.lock().unwrap().insert(inode, time);
            }
        }
    }

    pub fn total(&self) -> Duration {
        self.readings.lock().unwrap().values().sum()
    }
}

fn read(cgroup: &Path) -> Option<(u64, Duration)> {
    let inode = fs::metadata(cgroup).ok()?.ino();
    let statistics = fs::read_to_string(cgroup.join("cpu.stat")).ok()?;
    let microseconds = statistics.lines().find_map(|line| line.strip_prefix("usage_usec "))?;
    Some((inode, Duration::from_micros(microseconds.parse().ok()?)))
}
