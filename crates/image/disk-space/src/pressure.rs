//! Disk pressure: so little free space, or so few free inodes, that new containers are likely to fail.
//!
//! The thresholds are absolute, as a tenth of a large disk is plenty. They are low, as a node with disk pressure gets
//! no new tasks.

use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};

use nix::sys::statvfs::statvfs;

const FREE_BYTES_MIN: u64 = 128 << 20;
const FREE_INODES_MIN: u64 = 2000;
/// The threshold of small file systems. It is above the 2 % that ext4 reports as free, but keeps even from root.
const FREE_PERCENT_MIN: u64 = 5;

/// The disk pressure of the file system of a directory.
#[derive(Debug)]
pub struct PressureMonitor {
    directory: PathBuf,
    had_pressure: AtomicBool,
}

/// Bytes or inodes. The total is 0 if the file system has no limit.
#[derive(Debug, Clone, Copy)]
struct Capacity {
    free: u64,
    total: u64,
}

impl PressureMonitor {
    pub fn new(directory: PathBuf) -> Self {
        Self { directory, had_pressure: AtomicBool::new(false) }
    }

    /// Returns `true` if the file system is almost full now. Space that is reserved for root counts as free.
    pub fn has_pressure(&self) -> bool {
        let Ok(status) = statvfs(&self.directory) else { return false };
        let to_bytes = |blocks: u64| blocks.saturating_mul(status.fragment_size());
        let bytes = Capacity { free: to_bytes(status.blocks_free()), total: to_bytes(status.blocks()) };
        self.update(bytes, Capacity { free: status.files_free(), total: status.files() })
    }

    /// The pressure ends at twice its threshold, so that it does not flap: each change is an entry in the cluster's log.
    fn update(&self, bytes: Capacity, inodes: Capacity) -> bool {
        let factor = if self.had_pressure.load(Ordering::Relaxed) { 2 } else { 1 };
        let is_low =
            |Capacity { free, total }, min: u64| free < factor * min.min(total / 100 * FREE_PERCENT_MIN);
        let has_pressure = is_low(bytes, FREE_BYTES_MIN) || is_low(inodes, FREE_INODES_MIN);
        self.had_pressure.store(has_pressure, Ordering::Relaxed);
        has_pressure
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const UNLIMITED: Capacity = Capacity { free: 0, total: 0 };

    #[test]
    fn pressure_depends_on_free_bytes_and_ends_with_hysteresis() {
        for (total_mib, free_mib) in [(20_000, [2000, 128, 127, 255, 256]), (100, [50, 5, 4, 9, 10])] {
            let monitor = PressureMonitor::new(PathBuf::new());

            let states = free_mib
                .map(|free| monitor.update(Capacity { free: free << 20, total: total_mib << 20 }, UNLIMITED));

            assert_eq!(states, [false, false, true, true, false], "{total_mib} MiB");
        }
    }

    #[test]
    fn lack_of_inodes_is_pressure() {
        let monitor = PressureMonitor::new(PathBuf::new());

        let states = [2000, 1999].map(|free| monitor.update(UNLIMITED, Capacity { free, total: 1 << 20 }));

        assert_eq!(states, [false, true]);
    }
}
