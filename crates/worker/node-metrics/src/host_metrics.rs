//! Metrics of the host, with the names and labels of node-exporter.

use std::fs;
use std::time::SystemTime;

use nix::sys::statvfs::statvfs;
use prometheus_text::{Encoder, LabelSet, MetricType};

use crate::reading::INNER_INTERFACES;
use crate::{kernel_metrics, procfs};

/// The size of a sector in `/proc/diskstats`.
const SECTOR_BYTES: f64 = 512.0;

/// Reads and writes the metrics of the host. Blocks for as long as its disks need for their free space.
pub(crate) fn write(encoder: &mut Encoder) {
    let read = |path: &str| fs::read_to_string(path).unwrap_or_default();
    write_time(encoder);
    write_stat(encoder, &procfs::Stat::parse(&read("/proc/stat")));
    write_load(encoder, &read("/proc/loadavg"));
    write_memory(encoder, &read("/proc/meminfo"));
    let devices = read("/proc/net/dev");
    write_network(encoder, &devices);
    write_link_speeds(encoder, procfs::interfaces(&devices).iter().map(|(device, _)| *device), read);
    write_disks(encoder, &read("/proc/diskstats"));
    write_file_systems(encoder, &read("/proc/mounts"));
    kernel_metrics::write(encoder, read);
}

fn write_time(encoder: &mut Encoder) {
    let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap_or_default();
    let help = "System time in seconds since epoch (1970).";
    encoder.single("node_time_seconds", MetricType::Gauge, help, now.as_secs_f64());
    if let Ok(host) = nix::sys::utsname::uname() {
        let text = |value: &std::ffi::OsStr| value.to_string_lossy().into_owned();
        let labels = LabelSet::default()
            .with("sysname", &text(host.sysname()))
            .with("release", &text(host.release()))
            .with("version", &text(host.version()))
            .with("machine", &text(host.machine()))
            .with("nodename", &text(host.nodename()));
        let help = "Labeled system information as provided by the uname system call.";
        encoder.family("node_uname_info", MetricType::Gauge, help).sample(&labels, 1);
    }
}

fn write_stat(encoder: &mut Encoder, stat: &procfs::Stat) {
    encoder.single("machine_cpu_cores", MetricType::Gauge, "Number of logical CPUs.", stat.cpus.len());
    for (name, help, cpus) in [
        ("node_cpu_seconds_total", "Seconds the CPUs spent in each mode.", &stat.cpus),
        ("node_cpu_guest_seconds_total", "Seconds for which virtual machines ran.", &stat.guests),
    ] {
        let mut family = encoder.family(name, MetricType::Counter, help);
        for (cpu, modes) in cpus {
            let cpu = cpu.to_string();
            for (mode, seconds) in modes {
                family.sample_with(&LabelSet::default(), &[("cpu", &cpu), ("mode", mode)], seconds);
            }
        }
    }
    for (key, name, metric_type, help) in [
        ("btime", "node_boot_time_seconds", MetricType::Gauge, "Node boot time, in unixtime."),
        ("ctxt", "node_context_switches_total", MetricType::Counter, "Total number of context switches."),
        ("processes", "node_forks_total", MetricType::Counter, "Total number of forks."),
        ("intr", "node_intr_total", MetricType::Counter, "Total number of interrupts serviced."),
        ("procs_running", "node_procs_running", MetricType::Gauge, "Number of processes in runnable state."),
        (
            "procs_blocked",
            "node_procs_blocked",
            MetricType::Gauge,
            "Number of processes blocked waiting for I/O.",
        ),
    ] {
        if let Some(value) = stat.values.get(key) {
            encoder.single(name, metric_type, help, value);
        }
    }
}

fn write_load(encoder: &mut Encoder, text: &str) {
    let names = [("node_load1", "1m"), ("node_load5", "5m"), ("node_load15", "15m")];
    for ((name, period), value) in names.into_iter().zip(text.split_whitespace()) {
        encoder.single(name, MetricType::Gauge, &format!("{period} load average."), value);
    }
}

fn write_memory(encoder: &mut Encoder, text: &str) {
    for (field, value) in procfs::meminfo(text) {
        let unit = if field.starts_with("HugePages_") { "" } else { "_bytes" };
        let name = format!("node_memory_{}{unit}", field.replace('(', "_").replace(')', ""));
        encoder.single(&name, MetricType::Gauge, &format!("Memory information field {field}."), value);
        if field == "MemTotal" {
            encoder.single("machine_memory_bytes", MetricType::Gauge, "Memory of the host.", value);
        }
    }
}

/// Writes the speeds of links that have one. Each read locks the kernel's table of links, so those of containers are omitted.
fn write_link_speeds<'d>(
    encoder: &mut Encoder,
    devices: impl Iterator<Item = &'d str>,
    read: impl Fn(&str) -> String,
) {
    let mut family =
        encoder.family("node_network_speed_bytes", MetricType::Gauge, "Bytes per second of a link.");
    for device in devices.filter(|device| !INNER_INTERFACES.iter().any(|prefix| device.starts_with(prefix))) {
        let text = read(&format!("/sys/class/net/{device}/speed"));
        if let Ok(megabits) = text.trim().parse::<u32>() {
            family.sample_with(&LabelSet::default(), &[("device", device)], u64::from(megabits) * 125_000);
        }
    }
}

fn write_network(encoder: &mut Encoder, text: &str) {
    let interfaces = procfs::interfaces(text);
    for (index, name, help) in [
        (0, "node_network_receive_bytes_total", "Bytes received."),
        (1, "node_network_receive_packets_total", "Packets received."),
        (2, "node_network_receive_errs_total", "Errors while receiving."),
        (3, "node_network_receive_drop_total", "Packets dropped while receiving."),
        (8, "node_network_transmit_bytes_total", "Bytes transmitted."),
        (9, "node_network_transmit_packets_total", "Packets transmitted."),
        (10, "node_network_transmit_errs_total", "Errors while transmitting."),
        (11, "node_network_transmit_drop_total", "Packets dropped while transmitting."),
    ] {
        let mut family = encoder.family(name, MetricType::Counter, help);
        for (device, values) in &interfaces {
            family.sample_with(&LabelSet::default(), &[("device", device)], values[index]);
        }
    }
}

fn write_disks(encoder: &mut Encoder, text: &str) {
    let disks = procfs::disks(text);
    // The last column converts milliseconds to seconds, and sectors to bytes.
    for (index, name, help, factor) in [
        (0, "node_disk_reads_completed_total", "Reads completed successfully.", 1.0),
        (2, "node_disk_read_bytes_total", "Bytes read successfully.", SECTOR_BYTES),
        (3, "node_disk_read_time_seconds_total", "Seconds spent by all reads.", 0.001),
        (4, "node_disk_writes_completed_total", "Writes completed successfully.", 1.0),
        (6, "node_disk_written_bytes_total", "Bytes written successfully.", SECTOR_BYTES),
        (7, "node_disk_write_time_seconds_total", "Seconds spent by all writes.", 0.001),
        (9, "node_disk_io_time_seconds_total", "Seconds spent doing I/Os.", 0.001),
    ] {
        let mut family = encoder.family(name, MetricType::Counter, help);
        for (device, values) in &disks {
            family.sample_with(&LabelSet::default(), &[("device", device)], values[index] as f64 * factor);
        }
    }
}

fn write_file_systems(encoder: &mut Encoder, text: &str) {
    let file_systems: Vec<_> = procfs::mounts(text)
        .into_iter()
        .filter_map(|mount| {
            let status = statvfs(mount.path.as_str()).ok()?;
            let labels = LabelSet::default()
                .with("device", &mount.device)
                .with("fstype", &mount.kind)
                .with("mountpoint", &mount.path);
            Some((labels, status))
        })
        .collect();
    type Value = fn(&nix::sys::statvfs::Statvfs) -> u64;
    let metrics: [(&str, &str, Value); 5] = [
        ("node_filesystem_size_bytes", "Filesystem size in bytes.", |s| s.blocks() * s.fragment_size()),
        ("node_filesystem_free_bytes", "Filesystem free space in bytes.", |s| {
            s.blocks_free() * s.fragment_size()
        }),
        ("node_filesystem_avail_bytes", "Filesystem space available to non-root users in bytes.", |s| {
            s.blocks_available() * s.fragment_size()
        }),
        ("node_filesystem_files", "Filesystem total file nodes.", |s| s.files()),
        ("node_filesystem_files_free", "Filesystem total free file nodes.", |s| s.files_free()),
    ];
    for (name, help, value) in metrics {
        let mut family = encoder.family(name, MetricType::Gauge, help);
        for (labels, status) in &file_systems {
            family.sample(labels, value(status));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_outer_links_with_a_known_speed_have_one() {
        let read =
            |path: &str| if path == "/sys/class/net/eth1/speed" { "-1\n" } else { "1000\n" }.to_owned();
        let mut encoder = Encoder::default();

        write_link_speeds(&mut encoder, ["eth0", "eth1", "veth0"].into_iter(), read);

        assert!(encoder.finish().ends_with("gauge\nnode_network_speed_bytes{device=\"eth0\"} 125000000\n"));
    }

    #[test]
    fn metrics_have_the_names_of_node_exporter() {
        let mut encoder = Encoder::default();

        write(&mut encoder);

        let text = encoder.finish();
        for name in [
            "node_cpu_seconds_total{cpu=\"0\",mode=\"idle\"} ",
            "node_load1 ",
            "machine_cpu_cores ",
            "node_memory_Active_anon_bytes ",
            "node_vmstat_pgfault ",
            "node_sockstat_TCP_inuse ",
            "node_memory_MemAvailable_bytes ",
            "node_network_receive_bytes_total{device=\"lo\"} ",
            "node_boot_time_seconds ",
        ] {
            assert!(text.lines().any(|line| line.starts_with(name)), "{name}\n{text}");
        }
    }
}
