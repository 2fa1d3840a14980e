//! Readings of counters, and the usage between two of them.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;

use engine::ContainerMetrics;
use engine_json::extension::{IngressPoint, UsagePoint};
use ingress::PortCounters;

use crate::container_metrics::working_set;
use crate::procfs;

/// The beginnings of the names of interfaces whose traffic stays on the host, or is counted by another one.
pub(crate) const INNER_INTERFACES: [&str; 7] = ["lo", "veth", "br", "docker", "virbr", "vxlan", "tap"];

/// What resource usage belongs to.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Subject {
    /// The host.
    Node,
    Task {
        service: String,
        task: String,
    },
}

/// The counters of a node at one time.
#[derive(Debug, Clone)]
pub(crate) struct Reading {
    pub at: Instant,
    subjects: BTreeMap<Subject, Counters>,
    /// By the names of services.
    ingress: BTreeMap<String, Traffic>,
}

/// The traffic of a service, and its state at the end of an interval.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Traffic {
    pub point: IngressPoint,
    /// The HTTP requests that replicas have not finished.
    pub in_flight: u64,
    pub replicas: u64,
}

#[derive(Debug, Clone, Copy, Default, PartialEq)]
struct Counters {
    cpu_seconds: f64,
    memory_bytes: u64,
    received: u64,
    sent: u64,
}

/// The usage between two readings.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct UsageBetween {
    pub subjects: BTreeMap<Subject, UsagePoint>,
    pub ingress: BTreeMap<String, Traffic>,
}

impl Reading {
    /// Combines the counters of the containers, the host and the published ports.
    pub fn new(containers: &[ContainerMetrics], host: &HostFiles, ports: &[PortCounters]) -> Self {
        let tasks = containers.iter().filter_map(|container| {
            let label = |name: &str| container.labels.get(name).cloned();
            let subject = Subject::Task {
                service: label(engine_json::container::SERVICE_LABEL)?,
                task: label(engine_json::container::TASK_LABEL)?,
            };
            Some((subject, counters(container)))
        });
        let subjects = tasks.chain([(Subject::Node, host.counters())]).collect();
        let (mut ingress, mut replicas) = (BTreeMap::<String, Traffic>::new(), BTreeSet::new());
        for port in ports {
            let traffic = ingress.entry(port.service.clone()).or_default();
            traffic.point.add(&ingress_point(port));
            for counters in port.backends.iter().filter(|_| port.http.is_some()) {
                traffic.in_flight += counters.active as u64;
                traffic.replicas += u64::from(replicas.insert((&port.service, &counters.backend.task)));
            }
        }
        Self { at: Instant::now(), subjects, ingress }
    }

    /// Returns the usage since an earlier reading.
    pub fn since(&self, earlier: &Self) -> UsageBetween {
        let seconds = self.at.duration_since(earlier.at).as_secs_f64().max(0.001);
        let subjects = self.subjects.iter().map(|(subject, now)| {
            // A container that was not there yet has started since.
            let before = earlier.subjects.get(subject).copied().unwrap_or_default();
            let rate = |now: u64, before: u64| (now.saturating_sub(before) as f64 / seconds) as u64;
            let point = UsagePoint {
                cpu: ((now.cpu_seconds - before.cpu_seconds).max(0.0) / seconds) as f32,
                memory_bytes: now.memory_bytes,
                received: rate(now.received, before.received),
                sent: rate(now.sent, before.sent),
            };
            (subject.clone(), point)
        });
        let ingress = self.ingress.iter().map(|(service, now)| {
            let before = earlier.ingress.get(service).cloned().unwrap_or_default();
            (service.clone(), Traffic { point: difference(&now.point, &before.point), ..*now })
        });
        UsageBetween { subjects: subjects.collect(), ingress: ingress.collect() }
    }
}

/// The files of `/proc` with the usage of the host.
#[derive(Debug, Default)]
pub(crate) struct HostFiles {
    pub stat: String,
    pub meminfo: String,
    pub net_dev: String,
}

impl HostFiles {
    pub fn read() -> Self {
        let read = |path: &str| std::fs::read_to_string(path).unwrap_or_default();
        Self { stat: read("/proc/stat"), meminfo: read("/proc/meminfo"), net_dev: read("/proc/net/dev") }
    }

    fn counters(&self) -> Counters {
        let memory = procfs::meminfo(&self.meminfo);
        let field =
            |field: &str| memory.iter().find(|(name, _)| *name == field).map_or(0, |(_, bytes)| *bytes);
        let mut counters = Counters {
            cpu_seconds: procfs::Stat::parse(&self.stat).busy_seconds(),
            memory_bytes: field("MemTotal").saturating_sub(field("MemAvailable")),
            ..Counters::default()
        };
        for (name, values) in procfs::interfaces(&self.net_dev) {
            if !INNER_INTERFACES.iter().any(|prefix| name.starts_with(prefix)) {
                counters.received += values[0];
                counters.sent += values[8];
            }
        }
        counters
    }
}

fn counters(container: &ContainerMetrics) -> Counters {
    let networks = container.stats.networks.values();
    Counters {
        cpu_seconds: container.stats.cpu.total_ns as f64 / 1e9,
        memory_bytes: working_set(&container.stats),
        received: networks.clone().map(|network| network.received.bytes).sum(),
        sent: networks.map(|network| network.sent.bytes).sum(),
    }
}

fn ingress_point(port: &PortCounters) -> IngressPoint {
    match &port.http {
        Some(http) => IngressPoint {
            requests: http.statuses.values().sum(),
            errors: http.statuses.range(500..).map(|(_, count)| count).sum(),
            durations: http.durations.clone(),
            statuses: http.statuses.clone(),
        },
        None => IngressPoint { requests: port.total, errors: port.refused, ..IngressPoint::default() },
    }
}

/// Returns the traffic since an earlier reading. Counters begin again when a port is opened again.
fn difference(now: &IngressPoint, before: &IngressPoint) -> IngressPoint {
    if now.requests < before.requests {
        return now.clone();
    }
    let before_durations = before.durations.iter().copied().chain(std::iter::repeat(0));
    let increase = |(status, count): (&u16, &u64)| {
        let added = count.saturating_sub(before.statuses.get(status).copied().unwrap_or(0));
        (added > 0).then_some((*status, added))
    };
    IngressPoint {
        statuses: now.statuses.iter().filter_map(increase).collect(),
        requests: now.requests - before.requests,
        errors: now.errors.saturating_sub(before.errors),
        durations: now
            .durations
            .iter()
            .zip(before_durations)
            .map(|(now, before)| now.saturating_sub(before))
            .collect(),
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn host(busy_ticks: u64, received: u64) -> HostFiles {
        HostFiles {
            stat: format!("cpu0 {busy_ticks} 0 0 500 0 0 0 0\n"),
            meminfo: "MemTotal: 10 kB\nMemAvailable: 4 kB\n".into(),
            net_dev: format!(
                "lo: 9 0 0 0 0 0 0 0 9 0 0 0 0 0 0 0\neth0: {received} 0 0 0 0 0 0 0 0 0 0 0 0 0 0 0\n"
            ),
        }
    }

    #[test]
    fn usage_is_a_rate_between_readings() {
        let before = Reading::new(&[], &host(100, 0), &[]);
        let mut after = Reading::new(&[], &host(300, 5000), &[]);
        after.at = before.at + Duration::from_secs(4);

        let usage = after.since(&before).subjects[&Subject::Node];

        assert_eq!(usage, UsagePoint { cpu: 0.5, memory_bytes: 6 * 1024, received: 1250, sent: 0 });
    }

    #[test]
    fn traffic_of_a_port_that_was_opened_again_counts_from_zero() {
        let point = |requests, durations: &[u64]| IngressPoint {
            requests,
            durations: durations.to_vec(),
            ..IngressPoint::default()
        };

        assert_eq!(difference(&point(7, &[5, 2]), &point(3, &[3, 0])), point(4, &[2, 2]));
        assert_eq!(difference(&point(7, &[7]), &point(0, &[])), point(7, &[7]));
        assert_eq!(difference(&point(2, &[2]), &point(9, &[9])), point(2, &[2]));
    }
}
