//! How often a container has reached its limits of CPU time and of processes.

use cgroup::Hierarchies;

use crate::Containers;

/// Counters since the start of a container. Those of a limit that it does not have are 0.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LimitCounters {
    /// The number of periods in which the CPU quota was exhausted.
    pub throttled_periods: u64,
    /// The number of processes and threads that the kernel has refused.
    pub refused_pids: u64,
    /// Read only after a refusal.
    pub pids: crate::Pids,
}

/// Reads the counters, which have the same names in both versions of cgroups.
#[derive(Default)]
pub struct LimitReader {
    /// Kept, since the table of mounts grows with the number of containers.
    hierarchies: Option<Hierarchies>,
}

impl LimitReader {
    /// Returns `None` for an unknown container. One without limits costs no system call.
    pub fn read(&mut self, containers: &Containers, id: &str) -> Option<LimitCounters> {
        let entry = containers.entry(id).ok()?;
        let (spec, mut counters) = (entry.spec(), LimitCounters::default());
        if self.hierarchies.is_none() {
            self.hierarchies = Hierarchies::read().ok();
        }
        let hierarchies = self.hierarchies.as_ref()?;
        let read = |controller: &str, file: &str, prefix: &str| -> Option<u64> {
            let cgroups = hierarchies.cgroups(&entry.cgroup);
            let directory = cgroups.controller_dir(controller).or(cgroups.unified_dir())?;
            let text = std::fs::read_to_string(directory.join(file)).ok()?;
            text.lines().find_map(|line| line.strip_prefix(prefix))?.parse().ok()
        };
        if spec.resources.nano_cpus.is_some() {
            counters.throttled_periods = read("cpu", "cpu.stat", "nr_throttled ").unwrap_or(0);
        }
        if spec.resources.pids.is_some() {
            counters.refused_pids = read("pids", "pids.events", "max ").unwrap_or(0);
        }
        if counters.refused_pids > 0 {
            counters.pids.current = read("pids", "pids.current", "").unwrap_or(0);
            counters.pids.limit = read("pids", "pids.max", "");
        }
        Some(counters)
    }
}
