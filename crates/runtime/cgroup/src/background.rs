//! The common parent of containers that yield CPU and memory to all others: the steps of builds.

use std::fs;
use std::path::{Path, PathBuf};

use crate::dbus::Value;
use crate::join::enable_controllers;
use crate::limits::cpu_weight;
use crate::scope::{ROOT_SLICE, set_unit_properties, slice_cgroup};
use crate::{Apply, Cgroups, Driver, Error, JoinableCgroups, Resources, is_slice};

/// A sixteenth of a container's default.
const CPU_SHARES: u64 = 64;
/// With less, no container would start.
const MEMORY_BYTES_MIN: u64 = 32 << 20;
const MEMINFO: &str = "/proc/meminfo";

/// The cgroup of all builds. It is a sibling of the other containers, since weights apply between siblings.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BackgroundCgroup {
    Path(String),
    /// systemd would overwrite the control files of a slice, and therefore gets the limits as properties.
    Slice(String),
}

impl BackgroundCgroup {
    /// Returns the cgroup below the parent of all containers.
    pub fn below(parent: &str, driver: Driver) -> Self {
        match driver {
            Driver::Systemd if parent == ROOT_SLICE => Self::Slice("drover_builds.slice".to_owned()),
            Driver::Systemd if is_slice(parent) => {
                Self::Slice(format!("{}-drover_builds.slice", parent.trim_end_matches(".slice")))
            }
            Driver::Systemd | Driver::Cgroupfs => {
                Self::Path(format!("{}/builds", parent.trim_end_matches('/')))
            }
        }
    }

    /// Returns the cgroup parent for its containers.
    pub fn name(&self) -> &str {
        match self {
            Self::Path(name) | Self::Slice(name) => name,
        }
    }

    /// Creates the cgroup, and adapts its limit to the memory that is available now. Blocks.
    pub fn prepare(&self) -> Result<(), Error> {
        let path = match self {
            Self::Path(path) => PathBuf::from(path),
            Self::Slice(slice) => slice_cgroup(slice),
        };
        let cgroups = Cgroups::find(&path).map_err(Error::file("find cgroup", &path))?;
        let meminfo = fs::read_to_string(MEMINFO).map_err(Error::file("read", Path::new(MEMINFO)))?;
        let directory = cgroups.controller_dir("memory").or(cgroups.unified_dir());
        let stat = directory.and_then(|directory| fs::read_to_string(directory.join("memory.stat")).ok());
        let memory_bytes = memory_limit(&meminfo, &stat.unwrap_or_default());
        if let Self::Slice(slice) = self {
            let properties = vec![
                ("CPUWeight", Value::U64(cpu_weight(CPU_SHARES))),
                ("MemoryMax", Value::U64(memory_bytes.unwrap_or(u64::MAX))),
            ];
            return set_unit_properties(slice, properties);
        }
        // Small servers have swap in order to build.
        let resources = Resources {
            memory_bytes,
            memory_swap_bytes: Some(-1),
            cpu_shares: Some(CPU_SHARES),
            ..Resources::default()
        };
        JoinableCgroups::create_directories(&cgroups)?;
        if let Some(cgroup) = cgroups.version_2() {
            enable_controllers(&cgroup, &resources)?;
        }
        cgroups.set_limits(&resources, Apply::Create)
    }
}

/// Returns 80 % of the memory that would be available without builds, and at least what they use. Their page cache
/// counts as available already.
fn memory_limit(meminfo: &str, stat: &str) -> Option<u64> {
    let keys =
        if number(stat, "total_rss").is_some() { ["total_rss", "total_shmem"] } else { ["anon", "shmem"] };
    let used: u64 = keys.into_iter().filter_map(|key| number(stat, key)).sum();
    let available = number(meminfo, "MemAvailable:")? * 1024;
    Some(((available + used) / 5 * 4).max(used).max(MEMORY_BYTES_MIN))
}

fn number(text: &str, key: &str) -> Option<u64> {
    text.split_whitespace().skip_while(|word| *word != key).nth(1)?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn limit_is_below_the_memory_that_other_processes_leave() {
        for (available_mib, stat, expected_mib) in [
            (1000, "", 800_u64),
            (900, "anon 104857600\nfile 999999999\nshmem 0", 800),
            (900, "rss 0\nshmem 0\ntotal_rss 52428800\ntotal_shmem 52428800", 800),
            (0, "anon 104857600", 100),
            (0, "", 32),
        ] {
            let meminfo = format!("MemFree: 1 kB\nMemAvailable:   {} kB", available_mib * 1024);

            assert_eq!(memory_limit(&meminfo, stat), Some(expected_mib << 20), "{stat}");
        }
    }

    #[test]
    fn builds_are_a_sibling_of_other_containers() {
        for (driver, parent, expected) in [
            (Driver::Cgroupfs, "drover", "/drover/builds"),
            (Driver::Systemd, "system.slice", "/system.slice/system-drover_builds.slice"),
            (Driver::Systemd, "-.slice", "/drover_builds.slice"),
        ] {
            let step = driver.cgroup(BackgroundCgroup::below(parent, driver).name(), "c1");

            assert!(step.starts_with(expected), "{step:?}");
        }
    }
}
