//! Metrics of the queues, ejections and retries of services.

use ingress::ServiceCounters;
use prometheus_text::MetricType::{Counter, Gauge};
use prometheus_text::{Encoder, LabelSet, MetricType};

type Value = fn(&ServiceCounters) -> u64;

const METRICS: [(&str, MetricType, &str, Value); 7] = [
    ("drover_ingress_queue_length", Gauge, "Clients that wait for a replica.", |service| service.waiting),
    ("drover_ingress_queue_overflows_total", Counter, "Clients rejected by a full queue.", |service| {
        service.queue_overflows
    }),
    ("drover_ingress_queue_timeouts_total", Counter, "Clients rejected after waiting.", |service| {
        service.queue_timeouts
    }),
    ("drover_ingress_ejected_replicas", Gauge, "Replicas ejected for errors.", |service| service.ejected),
    ("drover_ingress_ejections_total", Counter, "Ejections for errors.", |service| service.ejections),
    ("drover_ingress_retries_total", Counter, "Retries of delivered requests.", |service| service.retries),
    ("drover_ingress_retries_denied_total", Counter, "Retries beyond the budget.", |service| {
        service.retries_denied
    }),
];

/// Writes the counters of all services in the proxy of this node.
pub(crate) fn write(encoder: &mut Encoder, services: &[ServiceCounters]) {
    let labels: Vec<_> =
        services.iter().map(|service| LabelSet::default().with("service", &service.name)).collect();
    for (name, metric_type, help, value) in METRICS {
        let mut family = encoder.family(name, metric_type, help);
        services.iter().zip(&labels).for_each(|(service, labels)| family.sample(labels, value(service)));
    }
}
