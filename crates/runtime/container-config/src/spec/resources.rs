//! The resource limits of a container's cgroup and processes.

use container::{BlockDeviceLimit, BlockLimitKind, Ulimit};
use engine_json::container::Resources;

/// Converts the limits of the Engine API to those of the cgroup.
pub fn resources(limits: &Resources) -> container::Resources {
    let nonzero = |value: i64| u64::try_from(value).ok().filter(|value| *value != 0);
    let text = |text: &String| Some(text).filter(|text| !text.is_empty()).cloned();
    container::Resources {
        memory_bytes: nonzero(limits.memory),
        memory_reservation_bytes: nonzero(limits.memory_reservation),
        memory_swap_bytes: Some(limits.memory_swap).filter(|swap| *swap != 0),
        memory_swappiness: limits.memory_swappiness.and_then(|value| u64::try_from(value).ok()),
        oom_kill_disable: limits.oom_kill_disable.unwrap_or(false),
        nano_cpus: nonzero(limits.nano_cpus),
        cpu_quota_us: Some(limits.cpu_quota).filter(|quota| *quota != 0),
        cpu_period_us: nonzero(limits.cpu_period),
        cpu_shares: nonzero(limits.cpu_shares),
        cpuset_cpus: text(&limits.cpuset_cpus),
        cpuset_mems: text(&limits.cpuset_mems),
        blkio_weight: Some(limits.blkio_weight).filter(|weight| *weight != 0),
        block_devices: block_devices(limits),
        pids: limits.pids_limit.and_then(nonzero),
    }
}

fn block_devices(limits: &Resources) -> Vec<BlockDeviceLimit> {
    let limit = |path: &String, kind, value| BlockDeviceLimit { path: path.into(), kind, value };
    let weights = limits
        .blkio_weight_device
        .iter()
        .map(|device| limit(&device.path, BlockLimitKind::Weight, device.weight.into()));
    let rates = [
        (BlockLimitKind::ReadBps, &limits.blkio_device_read_bps),
        (BlockLimitKind::WriteBps, &limits.blkio_device_write_bps),
        (BlockLimitKind::ReadIops, &limits.blkio_device_read_iops),
        (BlockLimitKind::WriteIops, &limits.blkio_device_write_iops),
    ];
    let rates = rates
        .into_iter()
        .flat_map(|(kind, devices)| devices.iter().map(move |device| limit(&device.path, kind, device.rate)));
    weights.chain(rates).collect()
}

/// Converts a ulimit; negative values mean unlimited.
pub fn ulimit(name: &str, soft: i64, hard: i64) -> Ulimit {
    let value = |limit: i64| u64::try_from(limit).unwrap_or(u64::MAX);
    Ulimit { name: name.to_owned(), soft: value(soft), hard: value(hard) }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unset_limits_and_minus_one_mean_unlimited() {
        assert_eq!(resources(&Resources::default()), container::Resources::default());
        let input = Resources {
            pids_limit: Some(-1),
            memory_swappiness: Some(-1),
            memory_swap: -1,
            memory: 64 << 20,
            ..Resources::default()
        };

        let limits = resources(&input);

        assert_eq!((limits.pids, limits.memory_swappiness), (None, None));
        assert_eq!((limits.memory_bytes, limits.memory_swap_bytes), (Some(64 << 20), Some(-1)));
    }
}
