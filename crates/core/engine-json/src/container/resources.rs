//! Resource limits and devices of a container.

use crate::{Labels, Ulimit};
use serde::{Deserialize, Serialize};

use crate::container::omitempty::null_if_empty;

/// The resource limits and devices of a container. 0 and empty values mean unlimited.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct Resources {
    /// The relative CPU weight.
    pub cpu_shares: i64,
    /// The memory limit in bytes.
    pub memory: i64,
    /// The CPU limit in billionths of a CPU.
    pub nano_cpus: i64,
    /// The parent of the container's cgroup.
    pub cgroup_parent: String,
    /// The relative block I/O weight.
    pub blkio_weight: u16,
    /// The relative block I/O weight by device.
    pub blkio_weight_device: Vec<WeightDevice>,
    /// The read limits in bytes per second.
    pub blkio_device_read_bps: Vec<ThrottleDevice>,
    /// The write limits in bytes per second.
    pub blkio_device_write_bps: Vec<ThrottleDevice>,
    /// The read limits in operations per second.
    #[serde(rename = "BlkioDeviceReadIOps")]
    pub blkio_device_read_iops: Vec<ThrottleDevice>,
    /// The write limits in operations per second.
    #[serde(rename = "BlkioDeviceWriteIOps")]
    pub blkio_device_write_iops: Vec<ThrottleDevice>,
    /// The CFS period in microseconds.
    pub cpu_period: i64,
    /// The CFS quota in microseconds per period.
    pub cpu_quota: i64,
    /// The period for real-time scheduling in microseconds.
    pub cpu_realtime_period: i64,
    /// The runtime for real-time scheduling in microseconds per period.
    pub cpu_realtime_runtime: i64,
    /// The allowed CPUs, such as `0-2,7`.
    pub cpuset_cpus: String,
    /// The allowed NUMA nodes.
    pub cpuset_mems: String,
    /// The host devices to add.
    pub devices: Vec<DeviceMapping>,
    /// Additional rules of the device cgroup, such as `c 13:* rwm`.
    #[serde(serialize_with = "null_if_empty")]
    pub device_cgroup_rules: Vec<String>,
    /// Devices requested from a device driver, such as GPUs.
    #[serde(serialize_with = "null_if_empty")]
    pub device_requests: Vec<DeviceRequest>,
    /// The soft memory limit in bytes, applied under memory pressure.
    pub memory_reservation: i64,
    /// The limit of memory plus swap in bytes; -1 means unlimited.
    pub memory_swap: i64,
    /// The swappiness from 0 to 100; -1 selects the host's.
    pub memory_swappiness: Option<i64>,
    /// Whether processes are blocked instead of killed when the memory limit is reached.
    pub oom_kill_disable: Option<bool>,
    /// The maximum number of processes and threads; 0 and -1 mean unlimited.
    pub pids_limit: Option<i64>,
    pub ulimits: Vec<Ulimit>,
    /// Only for Windows.
    pub cpu_count: i64,
    /// Only for Windows.
    pub cpu_percent: i64,
    /// Only for Windows.
    #[serde(rename = "IOMaximumIOps")]
    pub io_maximum_iops: u64,
    /// Only for Windows.
    #[serde(rename = "IOMaximumBandwidth")]
    pub io_maximum_bandwidth: u64,
}

/// The block I/O weight of a device.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct WeightDevice {
    /// The path of the device node.
    pub path: String,
    /// From 10 to 1000.
    pub weight: u16,
}

/// A block I/O limit of a device.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ThrottleDevice {
    /// The path of the device node.
    pub path: String,
    /// Bytes or operations per second.
    pub rate: u64,
}

/// A host device that is available in the container.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct DeviceMapping {
    /// The path of the device node on the host.
    pub path_on_host: String,
    /// The path of the device node in the container.
    pub path_in_container: String,
    /// The allowed operations: any of `r` (read), `w` (write) and `m` (mknod).
    pub cgroup_permissions: String,
}

/// A request for devices from a device driver.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct DeviceRequest {
    pub driver: String,
    /// The number of devices; -1 means all.
    pub count: i64,
    /// The requested device IDs, as an alternative to the count.
    #[serde(rename = "DeviceIDs", serialize_with = "null_if_empty")]
    pub device_ids: Vec<String>,
    /// The required capabilities: alternatives, each a list of capabilities that are all required.
    #[serde(serialize_with = "null_if_empty")]
    pub capabilities: Vec<Vec<String>>,
    pub options: Labels,
}
