//! Formatting of container statistics.

use engine_json::container::{BlkioEntry, CpuStats, MemoryStats, Stats};
use format::{short_id, size};
use serde_json::{Value, json};

/// The names of the reclaimable page cache, which does not count as used memory, in cgroup v1 and cgroup v2.
const CACHES: [&str; 2] = ["total_inactive_file", "inactive_file"];

/// Returns the table row of a container; `requested_name` is the name given by the user.
pub(super) fn row(requested_name: &str, stats: &Stats, no_trunc: bool) -> Value {
    let used_memory = used(&stats.memory_stats);
    let limit = stats.memory_stats.limit;
    let sum =
        |of: fn(&engine_json::container::NetworkStats) -> u64| stats.networks.values().map(of).sum::<u64>();
    let disks = &stats.blkio_stats.io_service_bytes_recursive;
    let memory_share = if limit == 0 { 0.0 } else { used_memory as f64 / limit as f64 * 100.0 };
    json!({
        "Container": requested_name,
        "ID": if no_trunc { &stats.id } else { short_id(&stats.id) },
        "Name": stats.name.trim_start_matches('/'),
        "CPUPerc": format!("{:.2}%", cpu_percent(&stats.precpu_stats, &stats.cpu_stats)),
        "MemUsage": format!("{} / {}", size::binary(signed(used_memory)), size::binary(signed(limit))),
        "MemPerc": format!("{memory_share:.2}%"),
        "NetIO": format_pair(sum(|network| network.rx_bytes), sum(|network| network.tx_bytes)),
        "BlockIO": format_pair(io_bytes(disks, 'r'), io_bytes(disks, 'w')),
        "PIDs": stats.pids_stats.current.to_string(),
    })
}

/// Returns the table row of a container without statistics.
pub(super) fn empty_row(requested_name: &str) -> Value {
    json!({
        "Container": requested_name, "ID": requested_name, "Name": "--", "CPUPerc": "--", "MemUsage": "-- / --", "MemPerc": "--",
        "NetIO": "--", "BlockIO": "--", "PIDs": "--",
    })
}

/// Returns the CPU usage in percent of one CPU, so that two busy CPUs are 200.
fn cpu_percent(before: &CpuStats, after: &CpuStats) -> f64 {
    let container_cpu = after.cpu_usage.total_usage as f64 - before.cpu_usage.total_usage as f64;
    let system_cpu = after.system_cpu_usage as f64 - before.system_cpu_usage as f64;
    let processors = match after.online_cpus {
        0 => after.cpu_usage.percpu_usage.len() as f64,
        count => f64::from(count),
    };
    if container_cpu > 0.0 && system_cpu > 0.0 {
        container_cpu / system_cpu * processors * 100.0
    } else {
        0.0
    }
}

/// Returns the used memory without the reclaimable page cache.
fn used(memory: &MemoryStats) -> u64 {
    let cache = CACHES.iter().find_map(|name| memory.stats.get(*name)).copied().unwrap_or(0);
    if cache < memory.usage { memory.usage - cache } else { memory.usage }
}

fn io_bytes(entries: &[BlkioEntry], direction: char) -> u64 {
    let matches_direction = |entry: &&BlkioEntry| entry.op.to_ascii_lowercase().starts_with(direction);
    entries.iter().filter(matches_direction).map(|entry| entry.value).sum()
}

fn format_pair(one: u64, other: u64) -> String {
    format!("{} / {}", size::decimal(signed(one)), size::decimal(signed(other)))
}

fn signed(bytes: u64) -> i64 {
    i64::try_from(bytes).unwrap_or(i64::MAX)
}
