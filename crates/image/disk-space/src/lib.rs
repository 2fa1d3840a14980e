//! Disks that are full, or almost.
//!
//! * [`PressureMonitor`] tells whether a file system has too little space for new containers.
//! * [`replace_with_spare`] replaces a file atomically, also without free space unless the file grows.
//!
//! It frees no space, and runs nothing periodically.

mod pressure;
mod spare_file;

pub use pressure::{Capacity, PressureMonitor, headroom};
pub use spare_file::{replace_with_spare, reserve_spare};

/// Returns `true` for the error of a write for which the disk or the quota has no room.
pub fn is_full(error: &std::io::Error) -> bool {
    matches!(error.kind(), std::io::ErrorKind::StorageFull | std::io::ErrorKind::QuotaExceeded)
}
