//! Resource usage of a container (`docker stats`).

use std::collections::BTreeMap;

use crate::Time;
use serde::{Deserialize, Serialize};

use crate::container::omitempty::{empty, null_if_empty};

/// The resource usage of a container, from cgroups of version 1 or 2. Version 2 has no [`MemoryStats::max_usage`],
/// [`MemoryStats::failcnt`] and [`CpuUsage::percpu_usage`].
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Stats {
    /// The name with a leading slash.
    #[serde(skip_serializing_if = "empty")]
    pub name: String,
    #[serde(skip_serializing_if = "empty")]
    pub id: String,
    /// The operating system, since API 1.52.
    #[serde(skip_serializing_if = "empty")]
    pub os_type: String,
    /// The time of this sample.
    pub read: Time,
    /// The time of the previous sample, [`Stats::precpu_stats`].
    pub preread: Time,
    pub pids_stats: PidsStats,
    pub blkio_stats: BlkioStats,
    /// Only for Windows.
    pub num_procs: u32,
    /// Only for Windows.
    pub storage_stats: StorageStats,
    pub cpu_stats: CpuStats,
    /// The CPU usage in the previous sample, for computing percentages.
    pub precpu_stats: CpuStats,
    pub memory_stats: MemoryStats,
    /// The traffic by network interface.
    #[serde(skip_serializing_if = "empty")]
    pub networks: BTreeMap<String, NetworkStats>,
}

/// The number of processes and threads.
#[serde_with::apply(_ => #[serde(skip_serializing_if = "empty")])]
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct PidsStats {
    pub current: u64,
    pub limit: u64,
}

/// Block I/O statistics. Version 2 of cgroups has at most the first two lists.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct BlkioStats {
    /// Transferred bytes.
    #[serde(serialize_with = "null_if_empty")]
    pub io_service_bytes_recursive: Vec<BlkioEntry>,
    /// Completed operations.
    #[serde(serialize_with = "null_if_empty")]
    pub io_serviced_recursive: Vec<BlkioEntry>,
    /// Queued operations.
    #[serde(serialize_with = "null_if_empty")]
    pub io_queue_recursive: Vec<BlkioEntry>,
    /// Nanoseconds between dispatch and completion.
    #[serde(serialize_with = "null_if_empty")]
    pub io_service_time_recursive: Vec<BlkioEntry>,
    /// Nanoseconds in the scheduler's queues.
    #[serde(serialize_with = "null_if_empty")]
    pub io_wait_time_recursive: Vec<BlkioEntry>,
    /// Merged operations.
    #[serde(serialize_with = "null_if_empty")]
    pub io_merged_recursive: Vec<BlkioEntry>,
    /// Milliseconds of device time.
    #[serde(serialize_with = "null_if_empty")]
    pub io_time_recursive: Vec<BlkioEntry>,
    /// Transferred sectors.
    #[serde(serialize_with = "null_if_empty")]
    pub sectors_recursive: Vec<BlkioEntry>,
}

/// A block I/O counter of one device.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct BlkioEntry {
    /// The major device number.
    pub major: u64,
    /// The minor device number.
    pub minor: u64,
    /// The operation, such as `read` or `write`, in any case.
    pub op: String,
    pub value: u64,
}

/// Only for Windows.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct StorageStats {}

/// CPU statistics.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct CpuStats {
    /// The CPU time of the container.
    pub cpu_usage: CpuUsage,
    /// The total CPU time of the host in nanoseconds.
    #[serde(skip_serializing_if = "empty")]
    pub system_cpu_usage: u64,
    /// The number of online CPUs.
    #[serde(skip_serializing_if = "empty")]
    pub online_cpus: u32,
    pub throttling_data: ThrottlingData,
}

/// CPU time in nanoseconds.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct CpuUsage {
    pub total_usage: u64,
    /// By CPU; only with cgroups of version 1.
    #[serde(skip_serializing_if = "empty")]
    pub percpu_usage: Vec<u64>,
    pub usage_in_kernelmode: u64,
    pub usage_in_usermode: u64,
}

/// Throttling by the CFS quota.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ThrottlingData {
    /// The number of elapsed periods.
    pub periods: u64,
    /// The number of periods in which the container was throttled.
    pub throttled_periods: u64,
    /// The total throttled time in nanoseconds.
    pub throttled_time: u64,
}

/// Memory statistics.
#[serde_with::apply(_ => #[serde(skip_serializing_if = "empty")])]
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct MemoryStats {
    /// The current usage in bytes, including the page cache.
    pub usage: u64,
    /// The maximum usage in bytes; only with cgroups of version 1.
    pub max_usage: u64,
    /// The counters of `memory.stat`. Clients subtract `total_inactive_file` (version 1) or `inactive_file` (version
    /// 2) from the usage.
    pub stats: BTreeMap<String, u64>,
    /// How often the limit was reached; only with cgroups of version 1.
    pub failcnt: u64,
    /// The limit in bytes: the container's, or the total memory of the host.
    pub limit: u64,
}

/// The traffic of a network interface.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
#[allow(missing_docs, reason = "the names are the kernel's and say what they hold")]
pub struct NetworkStats {
    pub rx_bytes: u64,
    pub rx_packets: u64,
    pub rx_errors: u64,
    pub rx_dropped: u64,
    pub tx_bytes: u64,
    pub tx_packets: u64,
    pub tx_errors: u64,
    pub tx_dropped: u64,
}
