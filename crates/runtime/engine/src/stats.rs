//! Resource usage of containers in the format of the Engine API.

use container::{BlockEntry, BlockIo, Cpu, Memory, Network, Pids};
use engine_json::container::{
    BlkioEntry, BlkioStats, CpuStats, CpuUsage, MemoryStats, NetworkStats, PidsStats, Stats, ThrottlingData,
};

use crate::engine::json_time;
use crate::{Engine, Error};

impl Engine {
    /// Returns the current resource usage of a container; all values are 0 if it is not running. The previous sample
    /// (`precpu_stats`) must be filled in by the caller.
    pub async fn stats(&self, name: &str) -> Result<Stats, Error> {
        let entry = self.entry(name)?;
        let empty_stats =
            Stats { name: format!("/{}", entry.name()), id: entry.id.to_string(), ..Stats::default() };
        match self.containers().stats(&entry.id).await {
            Ok(stats) => Ok(Stats { name: empty_stats.name, id: empty_stats.id, ..to_stats(stats) }),
            Err(container::Error::NotRunning { .. }) => Ok(empty_stats),
            Err(error) => Err(error.into()),
        }
    }
}

fn to_stats(stats: container::Stats) -> Stats {
    let container::Stats { read_at, cpu, memory, pids, block_io, networks } = stats;
    let Pids { current, limit } = pids;
    let BlockIo { bytes, requests } = block_io;
    Stats {
        read: json_time(read_at),
        pids_stats: PidsStats { current, limit: limit.unwrap_or(0) },
        blkio_stats: BlkioStats {
            io_service_bytes_recursive: bytes.into_iter().map(blkio_entry).collect(),
            io_serviced_recursive: requests.into_iter().map(blkio_entry).collect(),
            ..BlkioStats::default()
        },
        cpu_stats: cpu_stats(cpu),
        memory_stats: memory_stats(memory),
        networks: networks.into_iter().map(|(name, network)| (name, network_stats(network))).collect(),
        ..Stats::default()
    }
}

fn cpu_stats(cpu: Cpu) -> CpuStats {
    let Cpu {
        total_ns,
        user_ns,
        kernel_ns,
        per_cpu_ns,
        periods,
        throttled_periods,
        throttled_ns,
        host_total_ns,
        online_cpus,
    } = cpu;
    CpuStats {
        cpu_usage: CpuUsage {
            total_usage: total_ns,
            percpu_usage: per_cpu_ns,
            usage_in_kernelmode: kernel_ns,
            usage_in_usermode: user_ns,
        },
        system_cpu_usage: host_total_ns,
        online_cpus,
        throttling_data: ThrottlingData { periods, throttled_periods, throttled_time: throttled_ns },
    }
}

fn memory_stats(memory: Memory) -> MemoryStats {
    let Memory { usage_bytes, max_usage_bytes, limit_bytes, fail_count, oom_kills: _, details, host_bytes } =
        memory;
    MemoryStats {
        usage: usage_bytes,
        max_usage: max_usage_bytes.unwrap_or(0),
        stats: details,
        failcnt: fail_count,
        // The host's memory is an implicit limit.
        limit: limit_bytes.map_or(host_bytes, |limit| limit.min(host_bytes)),
    }
}

fn blkio_entry(entry: BlockEntry) -> BlkioEntry {
    let BlockEntry { major, minor, operation, value } = entry;
    BlkioEntry { major, minor, op: operation, value }
}

fn network_stats(network: Network) -> NetworkStats {
    let Network { received, sent } = network;
    NetworkStats {
        rx_bytes: received.bytes,
        rx_packets: received.packets,
        rx_errors: received.errors,
        rx_dropped: received.dropped,
        tx_bytes: sent.bytes,
        tx_packets: sent.packets,
        tx_errors: sent.errors,
        tx_dropped: sent.dropped,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_limit_defaults_to_host_memory() {
        for (limit_bytes, expected) in [(None, 100), (Some(40), 40), (Some(400), 100)] {
            let memory = Memory { limit_bytes, host_bytes: 100, usage_bytes: 7, ..Memory::default() };
            let stats = memory_stats(memory);
            assert_eq!((stats.limit, stats.usage, stats.max_usage), (expected, 7, 0));
        }
    }

    #[test]
    fn cpu_time_is_reported_by_mode() {
        let cpu = Cpu {
            total_ns: 10,
            user_ns: 6,
            kernel_ns: 4,
            per_cpu_ns: vec![3, 7],
            throttled_ns: 5,
            host_total_ns: 1_000,
            online_cpus: 2,
            ..Cpu::default()
        };

        let CpuStats { cpu_usage, system_cpu_usage, online_cpus, throttling_data } = cpu_stats(cpu);

        assert_eq!((cpu_usage.total_usage, cpu_usage.percpu_usage), (10, vec![3, 7]));
        assert_eq!((cpu_usage.usage_in_usermode, cpu_usage.usage_in_kernelmode), (6, 4));
        assert_eq!((system_cpu_usage, online_cpus, throttling_data.throttled_time), (1_000, 2, 5));
    }
}
