//! Metrics of published ports.

use ingress::PortCounters;
use prometheus_text::{DURATION_BOUNDS_SECONDS, Encoder, LabelSet, MetricType};

/// Writes the traffic of all published ports of this node.
pub(crate) fn write(encoder: &mut Encoder, ports: &[PortCounters]) {
    let labels: Vec<LabelSet> = ports.iter().map(label_set).collect();
    let all = || ports.iter().zip(&labels);
    type Value = fn(&PortCounters) -> u64;
    let metrics: [(&str, MetricType, &str, Value); 5] = [
        ("drover_ingress_connections", MetricType::Gauge, "Open connections and flows.", |port| {
            port.active as u64
        }),
        (
            "drover_ingress_connections_total",
            MetricType::Counter,
            "Accepted connections and flows.",
            |port| port.total,
        ),
        (
            "drover_ingress_refused_total",
            MetricType::Counter,
            "Connections, requests and flows without a replica that accepts them.",
            |port| port.refused,
        ),
        (
            "drover_ingress_received_bytes_total",
            MetricType::Counter,
            "Bytes received from clients.",
            |port| port.bytes_in,
        ),
        ("drover_ingress_sent_bytes_total", MetricType::Counter, "Bytes sent to clients.", |port| {
            port.bytes_out
        }),
    ];
    for (name, metric_type, help, value) in metrics {
        let mut family = encoder.family(name, metric_type, help);
        all().for_each(|(port, labels)| family.sample(labels, value(port)));
    }
    let http = || all().filter_map(|(port, labels)| Some((port.http.as_ref()?, labels)));
    let help = "HTTP requests by status; 499 if the client left before there was a response.";
    let mut family = encoder.family("drover_ingress_requests_total", MetricType::Counter, help);
    for (counters, labels) in http() {
        for (status, count) in &counters.statuses {
            family.sample_with(labels, &[("code", &status.to_string())], count);
        }
    }
    let help = "Time from the head of an HTTP request to the end of its response.";
    let mut family = encoder.family("drover_ingress_request_duration_seconds", MetricType::Histogram, help);
    for (counters, labels) in http() {
        family.histogram(labels, &DURATION_BOUNDS_SECONDS, &counters.durations, counters.seconds);
    }
}

fn label_set(port: &PortCounters) -> LabelSet {
    let (number, transport) = (port.port.to_string(), port.transport.to_string());
    LabelSet::default().with("service", &port.service).with("port", &number).with("protocol", &transport)
}

#[cfg(test)]
mod tests {
    use ingress::{HttpCounters, Transport};

    use super::*;

    #[test]
    fn requests_have_their_service_and_status() {
        let http = HttpCounters { statuses: [(200, 3)].into(), durations: vec![3, 0], seconds: 0.003 };
        let port = PortCounters {
            port: 80,
            transport: Transport::Tcp,
            service: "web".into(),
            active: 1,
            total: 2,
            refused: 0,
            bytes_in: 10,
            bytes_out: 20,
            http: Some(http),
            backends: Vec::new(),
        };
        let mut encoder = Encoder::default();

        write(&mut encoder, &[port]);

        let text = encoder.finish();
        let labels = "service=\"web\",port=\"80\",protocol=\"tcp\"";
        for expected in [
            format!("drover_ingress_connections{{{labels}}} 1"),
            format!("drover_ingress_requests_total{{{labels},code=\"200\"}} 3"),
            format!("drover_ingress_request_duration_seconds_bucket{{{labels},le=\"0.001\"}} 3"),
        ] {
            assert!(text.lines().any(|line| line == expected), "{expected}\n{text}");
        }
    }
}
