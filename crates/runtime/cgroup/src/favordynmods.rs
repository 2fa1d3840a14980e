//! The cgroup2 mount option `favordynmods`.

use std::fs;
use std::io;

use nix::mount::{MsFlags, mount};

/// Remounts the cgroup2 hierarchy with `favordynmods`, for the whole host and until it reboots.
///
/// Without the option, the first migration of a process waits for an RCU grace period: 3 ms on an idle host and 13 ms
/// on a busy one, which is longer than the rest of a container's start. With it, forks and exits are slightly slower.
/// Returns `false` if no cgroup2 hierarchy is mounted.
pub fn enable_favordynmods() -> io::Result<bool> {
    const OPTION: &str = "favordynmods";
    let mounts = fs::read_to_string("/proc/self/mounts")?;
    let mut rows = mounts.lines().map(|line| line.split(' ').collect::<Vec<_>>());
    let Some((path, options)) = rows.find_map(|row| match row.as_slice() {
        [_, path, "cgroup2", options, ..] => Some((*path, *options)),
        _ => None,
    }) else {
        return Ok(false);
    };
    if options.split(',').any(|option| option == OPTION) {
        return Ok(true);
    }
    let (flags, other_options) = remount_options(options);
    let data = other_options.into_iter().chain([OPTION]).collect::<Vec<_>>().join(",");
    mount(None::<&str>, path, None::<&str>, MsFlags::MS_REMOUNT | flags, Some(data.as_str()))?;
    Ok(true)
}

/// Splits mount options into flags and the file system's own options. A remount must repeat them all, since it resets
/// those that are missing.
fn remount_options(options: &str) -> (MsFlags, Vec<&str>) {
    const FLAGS: &[(&str, MsFlags)] = &[
        ("rw", MsFlags::empty()),
        ("ro", MsFlags::MS_RDONLY),
        ("nosuid", MsFlags::MS_NOSUID),
        ("nodev", MsFlags::MS_NODEV),
        ("noexec", MsFlags::MS_NOEXEC),
        ("relatime", MsFlags::MS_RELATIME),
        ("noatime", MsFlags::MS_NOATIME),
    ];
    let mut flags = MsFlags::empty();
    let mut other_options = Vec::new();
    for option in options.split(',') {
        match FLAGS.iter().find(|(name, _)| *name == option) {
            Some((_, flag)) => flags |= *flag,
            None => other_options.push(option),
        }
    }
    (flags, other_options)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn remount_keeps_flags_and_options() {
        let (flags, other_options) =
            remount_options("rw,nosuid,noexec,relatime,nsdelegate,memory_recursiveprot");

        assert_eq!(flags, MsFlags::MS_NOSUID | MsFlags::MS_NOEXEC | MsFlags::MS_RELATIME);
        assert_eq!(other_options, ["nsdelegate", "memory_recursiveprot"]);
    }
}
