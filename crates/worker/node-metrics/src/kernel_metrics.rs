//! Pressure stalls, paging and sockets of the host, with the names of node-exporter. Pure.

use prometheus_text::{Encoder, MetricType};

/// The beginnings of the fields of `/proc/vmstat` that dashboards use.
const VMSTAT_FIELDS: [&str; 5] = ["oom_kill", "pgpg", "pswp", "pgfault", "pgmajfault"];

/// Writes the metrics. `read` returns the text of a file, which is empty if the kernel lacks it.
pub(crate) fn write(encoder: &mut Encoder, read: impl Fn(&str) -> String) {
    for resource in ["cpu", "io", "memory", "irq"] {
        write_pressure(encoder, resource, &read(&format!("/proc/pressure/{resource}")));
    }
    write_paging(encoder, &read("/proc/vmstat"));
    write_sockets(encoder, &read("/proc/net/sockstat"));
    write_sockets(encoder, &read("/proc/net/sockstat6"));
}

fn write_pressure(encoder: &mut Encoder, resource: &str, text: &str) {
    for (prefix, state, help) in [
        ("some", "waiting", "Seconds in which some processes waited for the resource."),
        ("full", "stalled", "Seconds in which all active processes waited for the resource."),
    ] {
        let total = |line: &str| line.strip_prefix(prefix)?.split_once("total=")?.1.parse::<f64>().ok();
        if let Some(microseconds) = text.lines().find_map(total) {
            let name = format!("node_pressure_{resource}_{state}_seconds_total");
            encoder.single(&name, MetricType::Counter, help, microseconds / 1e6);
        }
    }
}

fn write_paging(encoder: &mut Encoder, text: &str) {
    for (field, value) in text.lines().filter_map(|line| line.split_once(' ')) {
        if VMSTAT_FIELDS.iter().any(|prefix| field.starts_with(prefix)) {
            // Counters, but Prometheus requires other names for these.
            encoder.single(
                &format!("node_vmstat_{field}"),
                MetricType::Gauge,
                "A field of /proc/vmstat.",
                value,
            );
        }
    }
}

fn write_sockets(encoder: &mut Encoder, text: &str) {
    for (protocol, fields) in text.lines().filter_map(|line| line.split_once(':')) {
        let mut words = fields.split_whitespace();
        while let Some((field, value)) = words.next().zip(words.next()) {
            let name = format!("node_sockstat_{protocol}_{field}");
            encoder.single(&name, MetricType::Gauge, "A field of /proc/net/sockstat.", value);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_existing_files_have_metrics() {
        let read = |path: &str| match path {
            "/proc/pressure/io" => "some avg10=0.10 total=1500000\nfull avg10=0.00 total=500000\n",
            "/proc/vmstat" => "nr_dirty 1\npswpin 2\n",
            "/proc/net/sockstat" => "TCP: inuse 3 tw 4\n",
            _ => "",
        };
        let mut encoder = Encoder::default();

        write(&mut encoder, |path| read(path).to_owned());

        let text = encoder.finish();
        let expected = [
            "node_pressure_io_waiting_seconds_total 1.5",
            "node_pressure_io_stalled_seconds_total 0.5",
            "node_vmstat_pswpin 2",
            "node_sockstat_TCP_inuse 3",
            "node_sockstat_TCP_tw 4",
        ];
        assert!(text.lines().filter(|line| !line.starts_with('#')).eq(expected), "{text}");
    }
}
