//! Updates of the resource limits of existing containers (`docker update`).

use engine_json::container::Resources;

use crate::Error;

/// Applies an update to resource limits, where 0 and empty values leave a limit unchanged. Rejects combinations that
/// conflict with the existing limits.
pub fn apply_limits(current: &Resources, update: Resources) -> Result<Resources, Error> {
    let mut limits = current.clone();
    let set_unless_zero = |limit: &mut i64, value: i64| {
        if value != 0 {
            *limit = value;
        }
    };
    if update.memory > 0
        && update.memory_swap == 0
        && current.memory_swap > 0
        && update.memory > current.memory_swap
    {
        return Err(Error::conflict(
            "Memory limit should be smaller than already set memoryswap limit, update the memoryswap at the same time",
        ));
    }
    // The CPU limit is either in billionths of a CPU or a CFS quota.
    if update.nano_cpus > 0 && (current.cpu_period > 0 || current.cpu_quota > 0) {
        let option = if current.cpu_period > 0 { "CPU Period" } else { "CPU Quota" };
        return Err(Error::conflict(format!(
            "Conflicting options: Nano CPUs cannot be updated as {option} has already been set"
        )));
    }
    if current.nano_cpus > 0 && (update.cpu_period > 0 || update.cpu_quota > 0) {
        let option = if update.cpu_period > 0 { "CPU Period" } else { "CPU Quota" };
        return Err(Error::conflict(format!(
            "Conflicting options: {option} cannot be updated as NanoCPUs has already been set"
        )));
    }
    set_unless_zero(&mut limits.cpu_shares, update.cpu_shares);
    set_unless_zero(&mut limits.memory, update.memory);
    set_unless_zero(&mut limits.nano_cpus, update.nano_cpus);
    set_unless_zero(&mut limits.cpu_period, update.cpu_period);
    set_unless_zero(&mut limits.cpu_quota, update.cpu_quota);
    set_unless_zero(&mut limits.memory_reservation, update.memory_reservation);
    set_unless_zero(&mut limits.memory_swap, update.memory_swap);
    if update.blkio_weight != 0 {
        limits.blkio_weight = update.blkio_weight;
    }
    if !update.cpuset_cpus.is_empty() {
        limits.cpuset_cpus = update.cpuset_cpus;
    }
    if !update.cpuset_mems.is_empty() {
        limits.cpuset_mems = update.cpuset_mems;
    }
    if update.pids_limit.is_some() {
        limits.pids_limit = update.pids_limit;
    }
    limits.memory_swappiness =
        update.memory_swappiness.or(limits.memory_swappiness).filter(|value| *value != -1);
    limits.oom_kill_disable = update.oom_kill_disable.or(limits.oom_kill_disable);
    replace_unless_empty(&mut limits.blkio_weight_device, update.blkio_weight_device);
    replace_unless_empty(&mut limits.blkio_device_read_bps, update.blkio_device_read_bps);
    replace_unless_empty(&mut limits.blkio_device_write_bps, update.blkio_device_write_bps);
    replace_unless_empty(&mut limits.blkio_device_read_iops, update.blkio_device_read_iops);
    replace_unless_empty(&mut limits.blkio_device_write_iops, update.blkio_device_write_iops);
    // The validation of the result refuses them, as in a new container.
    set_unless_zero(&mut limits.cpu_realtime_period, update.cpu_realtime_period);
    set_unless_zero(&mut limits.cpu_realtime_runtime, update.cpu_realtime_runtime);
    Ok(limits)
}

fn replace_unless_empty<T>(list: &mut Vec<T>, update: Vec<T>) {
    if !update.is_empty() {
        *list = update;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unset_limits_are_left_unchanged() {
        let before =
            Resources { memory: 64 << 20, memory_swap: 128 << 20, cpu_shares: 5, ..Resources::default() };
        let update = Resources { cpu_shares: 7, pids_limit: Some(9), ..Resources::default() };

        let limits = apply_limits(&before, update).unwrap();

        assert_eq!((limits.memory, limits.cpu_shares, limits.pids_limit), (64 << 20, 7, Some(9)));
    }

    #[test]
    fn updates_that_conflict_with_existing_limits_are_refused() {
        let before = Resources { memory_swap: 128 << 20, nano_cpus: 1, ..Resources::default() };
        for (update, text) in [
            (
                Resources { memory: 256 << 20, ..Resources::default() },
                "Memory limit should be smaller than already set memoryswap limit, update the memoryswap at the same \
                 time",
            ),
            (
                Resources { cpu_quota: 5000, ..Resources::default() },
                "Conflicting options: CPU Quota cannot be updated as NanoCPUs has already been set",
            ),
        ] {
            assert_eq!(apply_limits(&before, update).unwrap_err().message(), text);
        }
    }
}
