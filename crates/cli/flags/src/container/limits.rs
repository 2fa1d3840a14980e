//! Flags for resource limits.

use crate::text::{cpus, number, parse_bool, swap};
use crate::{Result, refuse, ulimit};
use clap::Args;
use engine_json::Ulimit;
use engine_json::container::{HostConfig, Resources};
use format::size;

use super::device::DeviceFlags;

/// The maximum of `--memory-swappiness`; -1 leaves the setting to the host.
const SWAPPINESS_MAX: i64 = 100;

/// Flags for limits that can also be changed while a container runs.
#[derive(Debug, Args)]
pub(crate) struct UpdatableLimits {
    /// Block IO weight, 10 to 1000
    #[arg(long, value_name = "WEIGHT", default_value_t = 0, hide_default_value = true)]
    blkio_weight: u16,
    /// CPU CFS period, in microseconds
    #[arg(long, value_name = "MICROSECONDS", value_parser = number)]
    cpu_period: Option<i64>,
    /// CPU CFS quota, in microseconds
    #[arg(long, value_name = "MICROSECONDS", value_parser = number, allow_negative_numbers = true)]
    cpu_quota: Option<i64>,
    /// CPU real-time period, in microseconds
    #[arg(long, value_name = "MICROSECONDS", value_parser = number)]
    cpu_rt_period: Option<i64>,
    /// CPU real-time runtime, in microseconds
    #[arg(long, value_name = "MICROSECONDS", value_parser = number)]
    cpu_rt_runtime: Option<i64>,
    /// CPU shares (relative weight)
    #[arg(short, long, value_name = "WEIGHT", value_parser = number)]
    cpu_shares: Option<i64>,
    /// Number of CPUs, such as 1.5
    #[arg(long, value_name = "COUNT", value_parser = cpus)]
    cpus: Option<i64>,
    /// CPUs on which the container may run, such as `0-3` or `0,1`
    #[arg(long, value_name = "LIST", default_value = "", hide_default_value = true)]
    cpuset_cpus: String,
    /// Memory nodes that the container may use
    #[arg(long, value_name = "LIST", default_value = "", hide_default_value = true)]
    cpuset_mems: String,
    /// Has no effect
    #[arg(long, value_name = "BYTES", value_parser = size::parse, hide = true)]
    kernel_memory: Option<i64>,
    /// Memory limit
    #[arg(short, long, value_name = "BYTES", value_parser = size::parse, allow_negative_numbers = true)]
    memory: Option<i64>,
    /// Memory soft limit
    #[arg(long, value_name = "BYTES", value_parser = size::parse)]
    memory_reservation: Option<i64>,
    /// Limit of memory and swap together; -1 is unlimited
    #[arg(long, value_name = "BYTES", value_parser = swap, allow_negative_numbers = true)]
    memory_swap: Option<i64>,
    /// Limit of processes and threads; -1 is unlimited
    #[arg(long, value_name = "COUNT", value_parser = number, allow_negative_numbers = true)]
    pids_limit: Option<i64>,
}

impl UpdatableLimits {
    /// Returns `true` if any flag is given.
    pub(crate) fn is_given(&self) -> bool {
        let Self {
            blkio_weight,
            cpu_period,
            cpu_quota,
            cpu_rt_period,
            cpu_rt_runtime,
            cpu_shares,
            cpus,
            cpuset_cpus,
            cpuset_mems,
            kernel_memory,
            memory,
            memory_reservation,
            memory_swap,
            pids_limit,
        } = self;
        let numbers = [
            cpu_period,
            cpu_quota,
            cpu_rt_period,
            cpu_rt_runtime,
            cpu_shares,
            cpus,
            kernel_memory,
            memory,
            memory_reservation,
            memory_swap,
            pids_limit,
        ];
        *blkio_weight != 0
            || !cpuset_cpus.is_empty()
            || !cpuset_mems.is_empty()
            || numbers.iter().any(|number| number.is_some())
    }

    /// Applies the given flags to resource limits.
    pub(crate) fn apply(&self, resources: &mut Resources) {
        resources.blkio_weight = self.blkio_weight;
        resources.cpu_period = self.cpu_period.unwrap_or(0);
        resources.cpu_quota = self.cpu_quota.unwrap_or(0);
        resources.cpu_realtime_period = self.cpu_rt_period.unwrap_or(0);
        resources.cpu_realtime_runtime = self.cpu_rt_runtime.unwrap_or(0);
        resources.cpu_shares = self.cpu_shares.unwrap_or(0);
        resources.nano_cpus = self.cpus.unwrap_or(0);
        resources.cpuset_cpus.clone_from(&self.cpuset_cpus);
        resources.cpuset_mems.clone_from(&self.cpuset_mems);
        resources.memory = self.memory.unwrap_or(0);
        resources.memory_reservation = self.memory_reservation.unwrap_or(0);
        resources.memory_swap = self.memory_swap.unwrap_or(0);
        resources.pids_limit = self.pids_limit;
    }
}

/// Flags for the limits of a new container.
#[derive(Debug, Args)]
pub(crate) struct LimitFlags {
    #[command(flatten)]
    updatable: UpdatableLimits,
    #[command(flatten)]
    devices: DeviceFlags,
    /// Parent cgroup
    #[arg(long, value_name = "CGROUP", default_value = "", hide_default_value = true)]
    cgroup_parent: String,
    /// Memory swappiness, 0 to 100
    #[arg(long, value_name = "PERCENT", value_parser = number, allow_negative_numbers = true)]
    memory_swappiness: Option<i64>,
    /// Disable the OOM killer
    #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = parse_bool)]
    oom_kill_disable: Option<bool>,
    /// Tune the host's OOM preferences, -1000 to 1000
    #[arg(long, value_name = "SCORE", value_parser = number, allow_negative_numbers = true)]
    oom_score_adj: Option<i64>,
    /// The size of `/dev/shm`
    #[arg(long, value_name = "BYTES", value_parser = size::parse)]
    shm_size: Option<i64>,
    /// Ulimit option, `NAME=SOFT[:HARD]`
    #[arg(long, value_name = "LIMIT", value_parser = ulimit)]
    ulimit: Vec<Ulimit>,
}

impl LimitFlags {
    /// Applies the given flags to a container.
    pub(crate) fn apply(&self, host: &mut HostConfig) -> Result<()> {
        let swappiness = self.memory_swappiness.unwrap_or(-1);
        if !(-1..=SWAPPINESS_MAX).contains(&swappiness) {
            return refuse(format!("invalid value: {swappiness}. Valid memory swappiness range is 0-100"));
        }
        let resources = &mut host.resources;
        self.updatable.apply(resources);
        self.devices.apply(resources)?;
        resources.pids_limit.get_or_insert(0);
        resources.cgroup_parent.clone_from(&self.cgroup_parent);
        resources.memory_swappiness = Some(swappiness);
        resources.oom_kill_disable = Some(self.oom_kill_disable.unwrap_or(false));
        for limit in &self.ulimit {
            resources.ulimits.retain(|existing| existing.name != limit.name);
            resources.ulimits.push(limit.clone());
        }
        resources.ulimits.sort_by(|a, b| a.name.cmp(&b.name));
        host.oom_score_adj = self.oom_score_adj.unwrap_or(0);
        host.shm_size = self.shm_size.unwrap_or(0);
        Ok(())
    }
}
