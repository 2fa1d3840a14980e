//! The file operations that differ between Linux and the other systems of the client.
//!
//! Linux confines paths in the kernel. Other systems use `portable`, which the tests compare with Linux.

#[cfg(target_os = "linux")]
mod linux;
#[cfg(any(test, not(target_os = "linux")))]
mod portable;

use nix::sys::stat::{FileStat, Mode};

#[cfg(target_os = "linux")]
pub use linux::*;
#[cfg(not(target_os = "linux"))]
pub use portable::*;

/// How a path is kept inside of a directory. An empty path is the directory itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Confinement {
    /// The directory is `/`, also for symbolic links.
    InRoot,
    /// The directory is `/`, and symbolic links fail with `ELOOP`.
    InRootWithoutSymlinks,
    /// Paths that leave the directory fail with `EXDEV`, and symbolic links with `ELOOP`.
    Beneath,
}

// The widths of `mode_t` and `dev_t` depend on the system.

/// Converts permission bits.
pub fn to_mode(permissions: u32) -> Mode {
    Mode::from_bits_truncate(permissions as _)
}

/// Returns the permission bits of a file, with the set-id and sticky bits.
pub fn permissions(stat: &FileStat) -> u32 {
    (stat.st_mode & 0o7777) as _
}

/// Returns the number of the device that a special file represents.
pub fn device(stat: &FileStat) -> u64 {
    stat.st_rdev as _
}

/// Returns the device and inode numbers, which identify a file.
pub fn file_id(stat: &FileStat) -> (u64, u64) {
    (stat.st_dev as _, stat.st_ino)
}

/// Combines the parts of a device number.
pub fn makedev(major: u64, minor: u64) -> u64 {
    libc::makedev(major as _, minor as _) as _
}

/// Returns the major part of a device number.
pub fn major(device: u64) -> u64 {
    libc::major(device as _) as _
}

/// Returns the minor part of a device number.
pub fn minor(device: u64) -> u64 {
    libc::minor(device as _) as _
}

#[cfg(test)]
mod tests;
