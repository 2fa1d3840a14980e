//! Tells a poll whether a container has run since the last one. If not, it has not opened or closed a socket either.

use std::path::PathBuf;
use std::sync::OnceLock;

use cgroup::Hierarchies;

use crate::Containers;

/// The number of polls in a row that are skipped. A process of another cgroup may have joined the container's namespaces.
const SKIPPED_POLLS_MAX: u32 = 15;

/// Observes the CPU time of one container for one poll, with one system call.
#[derive(Debug, Default)]
pub struct CpuActivity {
    file: Option<PathBuf>,
    cpu_time: Option<u64>,
    skipped_polls: u32,
}

impl CpuActivity {
    /// Returns `false` if the result of the last poll still holds. Call it before the poll, so that no change is missed.
    pub fn needs_poll(&mut self, containers: &Containers, id: &str) -> bool {
        if self.file.is_none() {
            self.file = cpu_time_file(containers, id);
        }
        // The lock is held while the statistics of all containers are read, which takes longer than a poll.
        let files = containers.shared.control_files.try_lock().ok();
        let text = files.zip(self.file.as_deref()).map(|(mut files, path)| files.read(path));
        self.record(&text.unwrap_or_default())
    }

    fn record(&mut self, text: &str) -> bool {
        let number = text.lines().find_map(|line| line.strip_prefix("usage_usec ")).unwrap_or(text);
        let cpu_time = number.trim().parse::<u64>().ok().filter(|time| *time > 0);
        let is_skipped =
            cpu_time.is_some() && cpu_time == self.cpu_time && self.skipped_polls < SKIPPED_POLLS_MAX;
        self.cpu_time = cpu_time;
        self.skipped_polls = if is_skipped { self.skipped_polls + 1 } else { 0 };
        !is_skipped
    }
}

fn cpu_time_file(containers: &Containers, id: &str) -> Option<PathBuf> {
    // Kept, since the table of mounts grows with the number of containers.
    static HIERARCHIES: OnceLock<Option<Hierarchies>> = OnceLock::new();
    let entry = containers.entry(id).ok()?;
    let cgroups = HIERARCHIES.get_or_init(|| Hierarchies::read().ok()).as_ref()?.cgroups(&entry.cgroup);
    let of_v1 = cgroups.controller_dir("cpuacct").map(|directory| directory.join("cpuacct.usage"));
    of_v1.or_else(|| cgroups.unified_dir().map(|directory| directory.join("cpu.stat")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn poll_is_skipped_only_if_the_cpu_time_is_known_and_unchanged() {
        let unified = "usage_usec 7\nuser_usec 3\n";
        for (texts, expected) in [
            (["7\n", "7\n", "8\n"], [true, false, true]),
            ([unified, unified, "usage_usec 8\nuser_usec 3\n"], [true, false, true]),
            (["7\n", "2\n", "2\n"], [true, true, false]),
            (["7\n", "", ""], [true; 3]),
            (["0\n"; 3], [true; 3]),
        ] {
            let mut activity = CpuActivity::default();

            assert_eq!(texts.map(|text| activity.record(text)), expected, "{texts:?}");
        }
    }

    #[test]
    fn idle_container_gets_every_sixteenth_poll() {
        let mut activity = CpuActivity::default();

        assert!((0..40).filter(|_| activity.record("7\n")).eq([0, 16, 32]));
    }
}
