//! Disk pressure: so little free space, or so few free inodes, that new containers are likely to fail.
//!
//! The thresholds are absolute, as a tenth of a large disk is plenty. They are low, as a node with disk pressure gets
//! no new tasks.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

use nix::sys::statvfs::statvfs;

const FREE_BYTES_MIN: u64 = 128 << 20;
const FREE_INODES_MIN: u64 = 2000;
/// The threshold of small file systems. It is above the 2 % that ext4 reports as free, but keeps even from root.
const FREE_PERCENT_MIN: u64 = 5;
/// The thresholds of the warning that precedes disk pressure.
const LOW_BYTES: u64 = 5 << 30;
const LOW_INODES: u64 = 100_000;
const LOW_PERCENT: u64 = 10;

/// The disk pressure of the file system of a directory.
#[derive(Debug)]
pub struct PressureMonitor {
    directory: PathBuf,
    had_pressure: AtomicBool,
    was_low: AtomicBool,
}

/// Bytes or inodes. The total is 0 if the file system has no limit.
#[derive(Debug, Clone, Copy)]
pub struct Capacity {
    pub free: u64,
    pub total: u64,
}

impl Capacity {
    pub fn used_percent(self) -> u64 {
        self.free.saturating_mul(100).checked_div(self.total).map_or(0, |free| 100_u64.saturating_sub(free))
    }
}

/// Returns the bytes and the inodes that can be used without causing disk pressure, or using those reserved for root.
pub fn headroom(directory: &Path) -> std::io::Result<(Capacity, Capacity)> {
    let status = statvfs(directory)?;
    let to_bytes = |blocks: u64| blocks.saturating_mul(status.fragment_size());
    let above = |min: u64, free: u64, total: u64| Capacity {
        free: free.saturating_sub(min.min(total / 100 * FREE_PERCENT_MIN)),
        total,
    };
    Ok((
        above(FREE_BYTES_MIN, to_bytes(status.blocks_available()), to_bytes(status.blocks())),
        above(FREE_INODES_MIN, status.files_available(), status.files()),
    ))
}

impl PressureMonitor {
    pub fn new(directory: PathBuf) -> Self {
        Self { directory, had_pressure: AtomicBool::new(false), was_low: AtomicBool::new(false) }
    }

    /// Returns `true` if the file system is almost full now. Space that is reserved for root counts as free.
    pub fn has_pressure(&self) -> bool {
        self.measure().is_some_and(|(bytes, inodes)| self.update(bytes, inodes))
    }

    /// Returns the bytes and the inodes if either run low.
    pub fn low_space(&self) -> Option<(Capacity, Capacity)> {
        self.measure().filter(|(bytes, inodes)| self.update_low(*bytes, *inodes))
    }

    pub fn directory(&self) -> &Path {
        &self.directory
    }

    fn measure(&self) -> Option<(Capacity, Capacity)> {
        let status = statvfs(&self.directory).ok()?;
        let to_bytes = |blocks: u64| blocks.saturating_mul(status.fragment_size());
        let bytes = Capacity { free: to_bytes(status.blocks_free()), total: to_bytes(status.blocks()) };
        Some((bytes, Capacity { free: status.files_free(), total: status.files() }))
    }

    /// The warning ends a fifth above its threshold.
    fn update_low(&self, bytes: Capacity, inodes: Capacity) -> bool {
        let fifths = if self.was_low.load(Ordering::Relaxed) { 6 } else { 5 };
        let is_below =
            |Capacity { free, total }, min: u64| free < min.min(total / 100 * LOW_PERCENT) * fifths / 5;
        let is_low = is_below(bytes, LOW_BYTES) || is_below(inodes, LOW_INODES);
        self.was_low.store(is_low, Ordering::Relaxed);
        is_low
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
    fn space_is_low_below_a_tenth_unless_that_is_plenty() {
        for (total_gib, free_gib) in [(1000, [50, 5, 4, 5, 6]), (20, [4, 2, 1, 2, 3])] {
            let monitor = PressureMonitor::new(PathBuf::new());

            let states = free_gib.map(|free| {
                monitor.update_low(Capacity { free: free << 30, total: total_gib << 30 }, UNLIMITED)
            });

            assert_eq!(states, [false, false, true, true, false], "{total_gib} GiB");
        }
    }

    #[test]
    fn lack_of_inodes_is_pressure() {
        let monitor = PressureMonitor::new(PathBuf::new());

        let states = [2000, 1999].map(|free| monitor.update(UNLIMITED, Capacity { free, total: 1 << 20 }));

        assert_eq!(states, [false, true]);
    }
}
