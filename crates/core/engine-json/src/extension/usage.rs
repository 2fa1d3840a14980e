//! Resource usage of nodes and tasks, and traffic of services.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// The time between two points of a series.
pub const INTERVAL_SECONDS: u64 = 10;
/// The number of points of a series: an hour.
pub const SLOTS_MAX: usize = 360;

/// The number of intervals of [`RecentTraffic`]: two minutes.
pub const RECENT_SLOTS: u64 = 12;
/// The number of statuses that a summary names.
const STATUSES_MAX: usize = 5;

/// Selects past usage.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct UsageQuery {
    pub series_of: Option<SeriesSubject>,
}

/// The object whose past usage is requested.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum SeriesSubject {
    Node,
    Task(String),
    /// The sum over the tasks of a service on this node, and the traffic of its published ports.
    Service {
        id: String,
        name: String,
    },
}

/// Current and past resource usage.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct UsageReport {
    /// The current usage of nodes and tasks.
    pub objects: Vec<ObjectUsage>,
    /// The past usage of the requested object.
    pub series: UsageSeries,
    /// The past traffic of the requested service at its published ports.
    pub ingress: IngressSeries,
    /// The traffic in the last complete interval, by the names of services.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub traffic: BTreeMap<String, IngressPoint>,
    /// The traffic in the last [`RECENT_SLOTS`] intervals, by the names of the services that have had HTTP requests.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub recent_traffic: BTreeMap<String, RecentTraffic>,
    /// The file systems of the data roots, by the ids of nodes.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub disks: BTreeMap<String, DiskSpace>,
    /// The bounds of [`IngressPoint::durations`], in seconds.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub duration_bounds: Vec<f64>,
    /// The names of nodes that did not answer.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub missing_nodes: Vec<String>,
}

/// Points by their time slot: seconds since 1970-01-01 UTC, divided by [`INTERVAL_SECONDS`].
pub type UsageSeries = BTreeMap<u64, UsagePoint>;
/// Points by their time slot, as in [`UsageSeries`].
pub type IngressSeries = BTreeMap<u64, IngressPoint>;

/// The space of a file system.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct DiskSpace {
    pub free_bytes: u64,
    pub total_bytes: u64,
}

/// The current usage of an object.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
pub struct ObjectUsage {
    pub kind: ObjectKind,
    /// The id of the task or the node.
    #[serde(rename = "ID")]
    pub id: String,
    #[serde(flatten)]
    pub usage: UsagePoint,
}

/// The kind of an object with resource usage.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ObjectKind {
    Node,
    Task,
}

/// Resource usage at a point in time, or on average over an interval.
#[derive(Debug, Clone, Copy, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct UsagePoint {
    /// The number of busy CPUs.
    #[serde(rename = "CPU")]
    pub cpu: f32,
    /// Memory in use, without caches that the kernel can drop.
    pub memory_bytes: u64,
    /// Bytes per second from and to other hosts and containers.
    pub received: u64,
    pub sent: u64,
}

/// The traffic of a service in one interval.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct IngressPoint {
    /// The number of requests of HTTP ports, otherwise of connections and flows.
    pub requests: u64,
    /// Responses with a status from 500, and connections without a backend.
    pub errors: u64,
    /// The number of requests with a duration up to each of [`UsageReport::duration_bounds`] and above the previous one, and
    /// finally of longer ones; empty for ports without HTTP.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub durations: Vec<u64>,
    /// The number of HTTP requests by status; 499 if the client left before the response.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub statuses: BTreeMap<u16, u64>,
}

/// The sum of the latest intervals of a service.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct RecentTraffic {
    pub seconds: u64,
    pub sum: IngressPoint,
}

/// The recent requests of a service, as commands show them.
#[derive(Debug, Clone, PartialEq)]
pub struct TrafficSummary {
    pub seconds: u64,
    /// Requests per second.
    pub rate: f64,
    /// The most frequent statuses with their counts, such as `200: 802, 502: 128`.
    pub statuses: String,
    pub median: Latency,
    pub p99: Latency,
}

/// A percentile of durations, as the bound of its bucket in seconds.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Latency {
    UpTo(f64),
    Over(f64),
}

impl std::fmt::Display for Latency {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match *self {
            Self::UpTo(seconds) if seconds < 1.0 => write!(f, "<{}ms", seconds * 1000.0),
            Self::UpTo(seconds) => write!(f, "<{seconds}s"),
            Self::Over(seconds) => write!(f, ">{seconds}s"),
        }
    }
}

impl UsageReport {
    /// Returns the recent requests by the names of services.
    pub fn traffic_summaries(&self) -> BTreeMap<String, TrafficSummary> {
        let all = self.recent_traffic.iter();
        all.filter_map(|(name, traffic)| Some((name.clone(), self.summary(traffic)?))).collect()
    }

    fn summary(&self, RecentTraffic { seconds, sum }: &RecentTraffic) -> Option<TrafficSummary> {
        let latency = |percent| match self.duration_bounds.get(sum.percentile_bucket(percent)?) {
            Some(bound) => Some(Latency::UpTo(*bound)),
            None => self.duration_bounds.last().copied().map(Latency::Over),
        };
        let mut statuses = Vec::from_iter(&sum.statuses);
        statuses.sort_by_key(|(_, count)| Reverse(**count));
        let statuses = statuses.iter().take(STATUSES_MAX).map(|(status, count)| format!("{status}: {count}"));
        Some(TrafficSummary {
            seconds: *seconds,
            rate: sum.requests as f64 / (*seconds).max(1) as f64,
            statuses: Vec::from_iter(statuses).join(", "),
            median: latency(50)?,
            p99: latency(99)?,
        })
    }

    /// Adds the report of another node.
    pub fn merge(&mut self, other: Self) {
        let Self { objects, series, ingress, traffic, recent_traffic, disks, duration_bounds, missing_nodes } =
            other;
        self.objects.extend(objects);
        for (slot, point) in series {
            self.series.entry(slot).or_default().add(&point);
        }
        for (slot, point) in ingress {
            self.ingress.entry(slot).or_default().add(&point);
        }
        for (service, point) in traffic {
            self.traffic.entry(service).or_default().add(&point);
        }
        for (service, RecentTraffic { seconds, sum }) in recent_traffic {
            let total = self.recent_traffic.entry(service).or_default();
            total.seconds = total.seconds.max(seconds);
            total.sum.add(&sum);
        }
        self.disks.extend(disks);
        if self.duration_bounds.is_empty() {
            self.duration_bounds = duration_bounds;
        }
        self.missing_nodes.extend(missing_nodes);
    }
}

impl UsagePoint {
    pub fn add(&mut self, other: &Self) {
        let Self { cpu, memory_bytes, received, sent } = other;
        self.cpu += cpu;
        self.memory_bytes += memory_bytes;
        self.received += received;
        self.sent += sent;
    }
}

impl IngressPoint {
    pub fn add(&mut self, other: &Self) {
        let Self { requests, errors, durations, statuses } = other;
        self.requests += requests;
        self.errors += errors;
        self.durations.resize(self.durations.len().max(durations.len()), 0);
        self.durations.iter_mut().zip(durations).for_each(|(sum, count)| *sum += count);
        for (status, count) in statuses {
            *self.statuses.entry(*status).or_default() += count;
        }
    }

    /// Returns the index in [`Self::durations`] up to which this percentage of the requests lies, if there are any.
    pub fn percentile_bucket(&self, percent: u64) -> Option<usize> {
        let (total, mut sum) = (self.durations.iter().sum::<u64>(), 0);
        self.durations.iter().position(|count| {
            sum += count;
            sum > 0 && sum * 100 >= total * percent
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn summary_has_the_requests_of_all_nodes() {
        let report = |seconds, status, durations: [u64; 3]| {
            let requests = durations.iter().sum();
            let statuses = [(status, requests)].into();
            let sum = IngressPoint { requests, errors: 0, durations: durations.into(), statuses };
            let recent_traffic = [("web".to_owned(), RecentTraffic { seconds, sum })].into();
            UsageReport { recent_traffic, duration_bounds: vec![0.025, 10.0], ..UsageReport::default() }
        };
        let mut merged = report(20, 502, [0, 0, 10]);

        merged.merge(report(40, 200, [80, 10, 0]));

        let TrafficSummary { seconds, rate, statuses, median, p99 } = &merged.traffic_summaries()["web"];
        assert_eq!(
            format!("{seconds} {rate} {statuses} {median} {p99}"),
            "40 2.5 200: 90, 502: 10 <25ms >10s"
        );
    }

    #[test]
    fn reports_of_nodes_add_up() {
        let report = |slot, cpu, durations: &[u64]| UsageReport {
            series: [(slot, UsagePoint { cpu, memory_bytes: 10, ..UsagePoint::default() })].into(),
            ingress: [(
                slot,
                IngressPoint { requests: 1, durations: durations.to_vec(), ..IngressPoint::default() },
            )]
            .into(),
            traffic: [("web".into(), IngressPoint { requests: 4, ..IngressPoint::default() })].into(),
            ..UsageReport::default()
        };
        let mut merged = report(5, 0.5, &[]);

        merged.merge(report(5, 1.0, &[1, 2]));
        merged.merge(report(6, 1.0, &[1, 2]));

        assert_eq!(merged.series[&5], UsagePoint { cpu: 1.5, memory_bytes: 20, ..UsagePoint::default() });
        assert_eq!((merged.ingress[&5].requests, &merged.ingress[&5].durations[..]), (2, &[1, 2][..]));
        assert_eq!(merged.series.len(), 2);
        assert_eq!(merged.traffic["web"].requests, 12);
    }
}
