//! Resource limits of a container.

use serde::{Deserialize, Serialize};

use crate::BlockDeviceLimit;

/// Resource limits that cgroups enforce; `None` means unlimited.
///
/// As in Docker, limits that the host's cgroups do not support are ignored: swap without swap accounting, swappiness
/// and `oom_kill_disable` in version 2, and I/O weights without an I/O scheduler that has them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Resources {
    /// The memory limit.
    pub memory_bytes: Option<u64>,
    /// The soft limit, to which memory is reclaimed when the host runs short.
    pub memory_reservation_bytes: Option<u64>,
    /// The limit for memory and swap together, -1 for unlimited; `None` means twice the memory.
    pub memory_swap_bytes: Option<i64>,
    /// The kernel's preference for swapping the container's memory, from 0 to 100.
    pub memory_swappiness: Option<u64>,
    /// Disables the OOM killer: processes at the memory limit wait instead.
    pub oom_kill_disable: bool,
    /// The CPU limit in billionths of one CPU.
    pub nano_cpus: Option<u64>,
    /// The CPU quota per period, -1 for unlimited; ignored if `nano_cpus` is set.
    pub cpu_quota_us: Option<i64>,
    /// The period of the quota; `None` means 100 ms.
    pub cpu_period_us: Option<u64>,
    /// The relative weight under CPU contention; the default is 1024.
    pub cpu_shares: Option<u64>,
    /// The permitted CPUs, such as `0-2,4`.
    pub cpuset_cpus: Option<String>,
    /// The permitted NUMA memory nodes, such as `0,1`.
    pub cpuset_mems: Option<String>,
    /// The relative weight under I/O contention, from 10 to 1000.
    pub blkio_weight: Option<u16>,
    /// The I/O limits by device, which are never ignored.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub block_devices: Vec<BlockDeviceLimit>,
    /// The limit for processes and threads together.
    pub pids: Option<u64>,
}

/// The reason why limits are refused, in Docker's wording.
#[derive(Debug, thiserror::Error)]
pub enum InvalidResources {
    #[error("You should always set the Memory limit when using Memoryswap limit, see usage")]
    SwapWithoutMemory,
    #[error("Minimum memoryswap limit should be larger than memory limit, see usage")]
    SwapBelowMemory,
    #[error("Invalid value: {0}, valid memory swappiness range is 0-100")]
    Swappiness(u64),
    #[error("Range of blkio weight is from 10 to 1000")]
    BlkioWeight,
}

impl Resources {
    /// Returns these limits, with entries that remove the device limits of `previous` which they do not have.
    pub fn replacing(&self, previous: &Resources) -> Resources {
        let is_removed = |old: &&BlockDeviceLimit| {
            !self.block_devices.iter().any(|new| new.path == old.path && new.kind == old.kind)
        };
        let removed = previous.block_devices.iter().filter(is_removed);
        let removed = removed.map(|old| BlockDeviceLimit { value: 0, ..old.clone() });
        Resources { block_devices: removed.chain(self.block_devices.clone()).collect(), ..self.clone() }
    }

    /// Validates the limits.
    pub fn check(&self) -> Result<(), InvalidResources> {
        let memory = self.memory_bytes.filter(|bytes| *bytes != 0);
        match (memory, self.memory_swap_bytes.filter(|bytes| *bytes > 0)) {
            (None, Some(_)) => {
                return Err(InvalidResources::SwapWithoutMemory);
            }
            (Some(memory), Some(both)) if both.unsigned_abs() < memory => {
                return Err(InvalidResources::SwapBelowMemory);
            }
            _ => {}
        }
        if let Some(value) = self.memory_swappiness.filter(|value| *value > 100) {
            return Err(InvalidResources::Swappiness(value));
        }
        if self.blkio_weight.is_some_and(|weight| weight != 0 && !(10..=1000).contains(&weight)) {
            return Err(InvalidResources::BlkioWeight);
        }
        Ok(())
    }
}
