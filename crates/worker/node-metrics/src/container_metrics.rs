//! Metrics of containers, with the names and labels of cAdvisor.

use engine::{ContainerMetrics, Stats};
use prometheus_text::{Encoder, LabelSet, MetricType};

use crate::layer_sizes::Sizes;

/// A metric with one sample per container; `None` omits it.
type Metric = (&'static str, MetricType, &'static str, fn(&ContainerMetrics) -> Option<f64>);

const METRICS: &[Metric] = &[
    (
        "container_start_time_seconds",
        MetricType::Gauge,
        "Start time of the container since unix epoch in seconds.",
        |c| Some(c.started_at.nanoseconds() as f64 / 1e9),
    ),
    ("container_last_seen", MetricType::Gauge, "Last time a container was seen by the exporter.", |c| {
        let read_at = engine_json::Time::from(c.stats.read_at);
        Some((read_at.nanoseconds() / 1_000_000_000) as f64)
    }),
    (
        "container_cpu_user_seconds_total",
        MetricType::Counter,
        "Cumulative user cpu time consumed in seconds.",
        |c| Some(seconds(c.stats.cpu.user_ns)),
    ),
    (
        "container_cpu_system_seconds_total",
        MetricType::Counter,
        "Cumulative system cpu time consumed in seconds.",
        |c| Some(seconds(c.stats.cpu.kernel_ns)),
    ),
    (
        "container_cpu_cfs_periods_total",
        MetricType::Counter,
        "Number of elapsed enforcement period intervals.",
        |c| (c.stats.cpu.periods > 0).then_some(c.stats.cpu.periods as f64),
    ),
    (
        "container_cpu_cfs_throttled_periods_total",
        MetricType::Counter,
        "Number of throttled period intervals.",
        |c| (c.stats.cpu.periods > 0).then_some(c.stats.cpu.throttled_periods as f64),
    ),
    (
        "container_cpu_cfs_throttled_seconds_total",
        MetricType::Counter,
        "Total time duration the container has been throttled.",
        |c| (c.stats.cpu.periods > 0).then(|| seconds(c.stats.cpu.throttled_ns)),
    ),
    (
        "container_memory_usage_bytes",
        MetricType::Gauge,
        "Current memory usage in bytes, including all memory regardless of when it was accessed.",
        |c| Some(c.stats.memory.usage_bytes as f64),
    ),
    ("container_memory_working_set_bytes", MetricType::Gauge, "Current working set in bytes.", |c| {
        Some(working_set(&c.stats) as f64)
    }),
    ("container_memory_max_usage_bytes", MetricType::Gauge, "Maximum memory usage recorded in bytes.", |c| {
        c.stats.memory.max_usage_bytes.map(|bytes| bytes as f64)
    }),
    ("container_memory_rss", MetricType::Gauge, "Size of RSS in bytes.", |c| {
        detail(c, &["total_rss", "anon"])
    }),
    ("container_memory_cache", MetricType::Gauge, "Number of bytes of page cache memory.", |c| {
        detail(c, &["total_cache", "file"])
    }),
    ("container_memory_mapped_file", MetricType::Gauge, "Size of memory mapped files in bytes.", |c| {
        detail(c, &["total_mapped_file", "file_mapped"])
    }),
    ("container_memory_swap", MetricType::Gauge, "Container swap usage in bytes.", |c| {
        detail(c, &["total_swap"])
    }),
    // A counter, but Prometheus requires another name for these.
    ("container_memory_failcnt", MetricType::Gauge, "Number of memory usage hits limits.", |c| {
        Some(c.stats.memory.fail_count as f64)
    }),
    ("container_oom_events_total", MetricType::Counter, "Processes killed for lack of memory.", |c| {
        Some(c.stats.memory.oom_kills as f64)
    }),
    ("container_threads", MetricType::Gauge, "Number of threads running inside the container.", |c| {
        Some(c.stats.pids.current as f64)
    }),
    (
        "container_spec_memory_limit_bytes",
        MetricType::Gauge,
        "Memory limit for the container, 0 if there is none.",
        |c| Some(c.stats.memory.limit_bytes.unwrap_or(0) as f64),
    ),
    (
        "container_spec_memory_reservation_limit_bytes",
        MetricType::Gauge,
        "Memory reservation limit for the container.",
        |c| Some(c.resources.memory_reservation as f64),
    ),
    ("container_spec_cpu_shares", MetricType::Gauge, "CPU share of the container.", |c| {
        Some(if c.resources.cpu_shares == 0 { 1024.0 } else { c.resources.cpu_shares as f64 })
    }),
    ("container_spec_cpu_period", MetricType::Gauge, "CPU period of the container.", |c| {
        Some(cpu_quota(c).1)
    }),
    ("container_spec_cpu_quota", MetricType::Gauge, "CPU quota of the container.", |c| {
        Some(cpu_quota(c).0).filter(|quota| *quota > 0.0)
    }),
];

/// Writes the metrics of all containers.
pub(crate) fn write(encoder: &mut Encoder, containers: &[ContainerMetrics], layer_sizes: &Sizes) {
    let labels: Vec<LabelSet> = containers.iter().map(label_set).collect();
    let all = || containers.iter().zip(&labels);
    let help = "Cumulative cpu time consumed in seconds.";
    let mut family = encoder.family("container_cpu_usage_seconds_total", MetricType::Counter, help);
    for (container, labels) in all() {
        family.sample_with(labels, &[("cpu", "total")], seconds(container.stats.cpu.total_ns));
    }
    for (name, metric_type, help, value) in METRICS {
        let mut family = encoder.family(name, *metric_type, help);
        for (container, labels) in all() {
            if let Some(value) = value(container) {
                family.sample(labels, value);
            }
        }
    }
    let mut family =
        encoder.family("container_fs_usage_bytes", MetricType::Gauge, "Size of the writable layer.");
    for (container, labels) in all() {
        if let Some(bytes) = layer_sizes.get(&container.id) {
            family.sample(labels, bytes);
        }
    }
    write_page_faults(encoder, all());
    write_networks(encoder, all());
    write_block_io(encoder, all());
}

fn write_page_faults<'c>(
    encoder: &mut Encoder,
    containers: impl Iterator<Item = (&'c ContainerMetrics, &'c LabelSet)>,
) {
    let help = "Cumulative count of memory allocation failures.";
    let mut family = encoder.family("container_memory_failures_total", MetricType::Counter, help);
    for (container, labels) in containers {
        for (failure_type, names) in
            [("pgfault", ["total_pgfault", "pgfault"]), ("pgmajfault", ["total_pgmajfault", "pgmajfault"])]
        {
            if let Some(count) = detail(container, &names) {
                family.sample_with(labels, &[("failure_type", failure_type), ("scope", "container")], count);
            }
        }
    }
}

fn write_networks<'c>(
    encoder: &mut Encoder,
    containers: impl Iterator<Item = (&'c ContainerMetrics, &'c LabelSet)> + Clone,
) {
    type Value = fn(&engine::NetworkStats) -> u64;
    let metrics: [(&str, &str, Value); 8] = [
        ("container_network_receive_bytes_total", "bytes received", |n| n.received.bytes),
        ("container_network_receive_packets_total", "packets received", |n| n.received.packets),
        ("container_network_receive_errors_total", "errors encountered while receiving", |n| {
            n.received.errors
        }),
        ("container_network_receive_packets_dropped_total", "packets dropped while receiving", |n| {
            n.received.dropped
        }),
        ("container_network_transmit_bytes_total", "bytes transmitted", |n| n.sent.bytes),
        ("container_network_transmit_packets_total", "packets transmitted", |n| n.sent.packets),
        ("container_network_transmit_errors_total", "errors encountered while transmitting", |n| {
            n.sent.errors
        }),
        ("container_network_transmit_packets_dropped_total", "packets dropped while transmitting", |n| {
            n.sent.dropped
        }),
    ];
    for (name, subject, value) in metrics {
        let mut family =
            encoder.family(name, MetricType::Counter, &format!("Cumulative count of {subject}."));
        for (container, labels) in containers.clone() {
            for (interface, network) in &container.stats.networks {
                family.sample_with(labels, &[("interface", interface)], value(network));
            }
        }
    }
}

fn write_block_io<'c>(
    encoder: &mut Encoder,
    containers: impl Iterator<Item = (&'c ContainerMetrics, &'c LabelSet)> + Clone,
) {
    for (name, operation, is_bytes, subject) in [
        ("container_fs_reads_bytes_total", "read", true, "bytes read"),
        ("container_fs_writes_bytes_total", "write", true, "bytes written"),
        ("container_fs_reads_total", "read", false, "reads completed"),
        ("container_fs_writes_total", "write", false, "writes completed"),
    ] {
        let mut family =
            encoder.family(name, MetricType::Counter, &format!("Cumulative count of {subject}."));
        for (container, labels) in containers.clone() {
            let block_io = &container.stats.block_io;
            let entries = if is_bytes { &block_io.bytes } else { &block_io.requests };
            for entry in entries.iter().filter(|entry| entry.operation.eq_ignore_ascii_case(operation)) {
                let device = format!("{}:{}", entry.major, entry.minor);
                family.sample_with(labels, &[("device", &device)], entry.value);
            }
        }
    }
}

fn label_set(container: &ContainerMetrics) -> LabelSet {
    let ContainerMetrics { cgroup, image, name, labels, .. } = container;
    let labels = labels.iter().filter(|(name, _)| !engine_json::is_confidential_label(name));
    let labels = labels.map(|(name, value)| (name.as_str(), value.as_str()));
    let set = LabelSet::default().with("id", cgroup).with("image", image).with("name", name);
    set.with_prefix("container_label_", labels)
}

/// Returns memory in use, without caches that the kernel can drop at once.
pub(crate) fn working_set(stats: &Stats) -> u64 {
    let names = ["total_inactive_file", "inactive_file"];
    let inactive = names.iter().find_map(|name| stats.memory.details.get(*name)).copied().unwrap_or(0);
    stats.memory.usage_bytes.saturating_sub(inactive)
}

/// Returns a field of `memory.stat`, whose name depends on the version of cgroups.
fn detail(container: &ContainerMetrics, names: &[&str]) -> Option<f64> {
    names.iter().find_map(|name| container.stats.memory.details.get(*name)).map(|value| *value as f64)
}

/// Returns the quota and the period in microseconds; the quota is 0 if there is none.
fn cpu_quota(container: &ContainerMetrics) -> (f64, f64) {
    const PERIOD_DEFAULT: f64 = 100_000.0;
    let resources = &container.resources;
    if resources.nano_cpus > 0 {
        return (resources.nano_cpus as f64 / 1e9 * PERIOD_DEFAULT, PERIOD_DEFAULT);
    }
    let period = if resources.cpu_period > 0 { resources.cpu_period as f64 } else { PERIOD_DEFAULT };
    (resources.cpu_quota.max(0) as f64, period)
}

fn seconds(nanoseconds: u64) -> f64 {
    nanoseconds as f64 / 1e9
}

#[cfg(test)]
mod tests {
    use std::time::UNIX_EPOCH;

    use super::*;

    fn container() -> ContainerMetrics {
        let mut stats = Stats {
            read_at: UNIX_EPOCH,
            cpu: engine::CpuStats { total_ns: 1_500_000_000, ..engine::CpuStats::default() },
            memory: engine::MemoryStats { usage_bytes: 100, oom_kills: 2, ..engine::MemoryStats::default() },
            pids: Default::default(),
            block_io: Default::default(),
            networks: [("eth0".to_owned(), engine::NetworkStats::default())].into(),
        };
        stats.memory.details = [("inactive_file".to_owned(), 30)].into();
        ContainerMetrics {
            id: "c0ffee".into(),
            cgroup: "/drover/c0ffee".into(),
            name: "web.1".into(),
            image: "nginx:1".into(),
            labels: [("com.docker.swarm.service.name".to_owned(), "web".to_owned())].into(),
            started_at: Default::default(),
            resources: engine_json::container::Resources { nano_cpus: 500_000_000, ..Default::default() },
            stats,
        }
    }

    #[test]
    fn metrics_have_the_names_and_labels_of_cadvisor() {
        let mut encoder = Encoder::default();

        write(&mut encoder, &[container()], &[("c0ffee".to_owned(), 9)].into());

        let text = encoder.finish();
        let labels = "id=\"/drover/c0ffee\",image=\"nginx:1\",name=\"web.1\",\
                      container_label_com_docker_swarm_service_name=\"web\"";
        for expected in [
            format!("container_cpu_usage_seconds_total{{{labels},cpu=\"total\"}} 1.5"),
            format!("container_memory_working_set_bytes{{{labels}}} 70"),
            format!("container_fs_usage_bytes{{{labels}}} 9"),
            format!("container_oom_events_total{{{labels}}} 2"),
            format!("container_spec_cpu_quota{{{labels}}} 50000"),
            format!("container_network_receive_bytes_total{{{labels},interface=\"eth0\"}} 0"),
        ] {
            assert!(text.lines().any(|line| line == expected), "{expected}\n{text}");
        }
        assert!(!text.contains("\ncontainer_cpu_cfs_periods_total{"), "there is no quota in the kernel");
    }
}
