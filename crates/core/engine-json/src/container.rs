//! The Docker Engine's JSON types for containers, exec processes and volumes, which are not part of the cluster's
//! model.
//!
//! * [`CreateBody`] is the request to create a container: [`Config`], [`HostConfig`] and [`NetworkingConfig`].
//! * [`Inspect`] and [`Summary`] describe containers, [`Stats`] their resource usage.
//! * [`ExecBody`], [`Volume`] and [`DiskUsage`] cover the other objects.
//!
//! Serialization matches Docker's output exactly; [`crate::decode`] deserializes leniently, like Go. This module
//! does no I/O and no validation, and does not depend on HTTP.

mod change;
mod config;
mod create;
mod disk_usage;
mod endpoint;
mod exec;
mod host_config;
mod inspect;
mod log_details;
mod mount_point;
mod network_report;
mod omitempty;
mod path_stat;
mod prune;
mod resources;
mod state;
mod stats;
mod summary;
mod top;
mod update;
mod usage_summary;
mod volume;
mod volume_copy;
mod wait;

pub use change::{ChangeKind, FilesystemChange};
pub use config::Config;
pub use create::{Committed, ContainerCreated, CreateBody};
pub use disk_usage::{BuildCache, DiskUsage, RegistryUsage};
pub use endpoint::{
    Address, EndpointIpam, EndpointSettings, NetworkConnect, NetworkDisconnect, NetworkSettings,
    NetworkingConfig,
};
pub use exec::{ExecBody, ExecCreated, ExecInspect, ExecProcess, ExecStart};
pub use host_config::{HostConfig, LogConfig, PortBinding, RestartPolicy};
pub use inspect::Inspect;
pub use log_details::InvalidLogExpression;
pub use mount_point::MountPoint;
pub use network_report::{NetworkReport, NetworkReportItem};
pub use path_stat::{InvalidPathStat, PathStat};
pub use prune::{BuildCachePruned, ContainersPruned, NetworksPruned, VolumesPruned};
pub use resources::{DeviceMapping, DeviceRequest, Resources, ThrottleDevice, WeightDevice};
pub use state::{Health, HealthcheckResult, State};
pub use stats::{
    BlkioEntry, BlkioStats, CpuStats, CpuUsage, MemoryStats, NetworkStats, PidsStats, Stats, StorageStats,
    ThrottlingData,
};
pub use summary::{Port, Summary, SummaryHealth, SummaryHostConfig, SummaryNetworks};
pub use top::Top;
pub use update::{UpdateBody, UpdateResponse};
pub use usage_summary::UsageSummary;
pub use volume::{Volume, VolumeBody, VolumeImported, VolumeList, VolumeState, VolumeUsage};
pub use volume_copy::{VolumeCopy, VolumeCopyList, VolumeSpace, VolumeStandby, VolumesRemoved};
pub use wait::{WaitError, WaitResponse};

/// The label of a container that has the id of its task.
pub const TASK_LABEL: &str = "com.docker.swarm.task.id";
/// The label of a container that has the id of its service.
pub const SERVICE_LABEL: &str = "com.docker.swarm.service.id";
