//! The usage of the last hour.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;

use engine_json::extension::{
    INTERVAL_SECONDS, IngressPoint, IngressSeries, RECENT_SLOTS, RecentTraffic, SLOTS_MAX, UsagePoint,
    UsageSeries,
};
pub use engine_json::extension::{SeriesSubject, UsageQuery};
use problem::node_report::requests::SlowRequests;

use crate::reading::{Subject, Traffic, UsageBetween};
use crate::slowdown;

/// The number of tasks whose usage is stored. Those of former tasks expire.
const SUBJECTS_MAX: usize = 5000;
/// Bounds the report of the node.
const SLOW_SERVICES_MAX: usize = 100;
/// The slots without requests after which a slowdown is no longer reported.
const IDLE_SLOTS_MAX: u64 = 6;

/// A stored point. An hour of a task takes 7 KiB.
#[derive(Debug, Clone, Copy)]
struct StoredPoint {
    slot: u32,
    cpu: f32,
    memory_kib: u32,
    received: u32,
    sent: u32,
}

impl StoredPoint {
    fn new(slot: u64, point: &UsagePoint) -> Self {
        let saturate = |value: u64| u32::try_from(value).unwrap_or(u32::MAX);
        Self {
            slot: saturate(slot),
            cpu: point.cpu,
            memory_kib: saturate(point.memory_bytes / 1024),
            received: saturate(point.received),
            sent: saturate(point.sent),
        }
    }

    fn usage(&self) -> UsagePoint {
        UsagePoint {
            cpu: self.cpu,
            memory_bytes: u64::from(self.memory_kib) * 1024,
            received: self.received.into(),
            sent: self.sent.into(),
        }
    }
}

/// The usage of the last hour, by subject.
#[derive(Debug, Default)]
pub(crate) struct History {
    last_slot: u64,
    subjects: BTreeMap<Subject, VecDeque<StoredPoint>>,
    /// By the names of services. Consecutive slots with equal traffic share an entry, so that an idle service has one.
    ingress: BTreeMap<String, VecDeque<(Range<u64>, Traffic)>>,
}

impl History {
    /// Adds the usage in a slot, and removes what is older than an hour.
    pub fn add(&mut self, slot: u64, usage: UsageBetween) {
        self.last_slot = slot;
        let oldest = slot.saturating_sub(SLOTS_MAX as u64 - 1);
        for (subject, point) in usage.subjects {
            if self.subjects.len() < SUBJECTS_MAX || self.subjects.contains_key(&subject) {
                self.subjects.entry(subject).or_default().push_back(StoredPoint::new(slot, &point));
            }
        }
        self.subjects.retain(|_, points| {
            while points.front().is_some_and(|point| u64::from(point.slot) < oldest) {
                points.pop_front();
            }
            !points.is_empty()
        });
        for (service, point) in usage.ingress {
            let points = self.ingress.entry(service).or_default();
            match points.back_mut() {
                Some((slots, last)) if slots.end == slot && *last == point => slots.end += 1,
                Some(_) | None => points.push_back((slot..slot + 1, point)),
            }
        }
        self.ingress.retain(|_, points| {
            while points.front().is_some_and(|(slots, _)| slots.end <= oldest) {
                points.pop_front();
            }
            if let Some((slots, _)) = points.front_mut() {
                slots.start = slots.start.max(oldest);
            }
            !points.is_empty()
        });
    }

    /// Returns the usage of an object.
    pub fn series(&self, subject: &SeriesSubject) -> UsageSeries {
        let is_selected = |stored: &Subject| match (subject, stored) {
            (SeriesSubject::Node, Subject::Node) => true,
            (SeriesSubject::Task(id), Subject::Task { task, .. }) => id == task,
            (SeriesSubject::Service { id, .. }, Subject::Task { service, .. }) => id == service,
            (SeriesSubject::Node, Subject::Task { .. }) | (_, Subject::Node) => false,
        };
        let mut series = UsageSeries::new();
        for (_, points) in self.subjects.iter().filter(|(stored, _)| is_selected(stored)) {
            for point in points {
                series.entry(point.slot.into()).or_default().add(&point.usage());
            }
        }
        series
    }

    /// Returns the traffic of all services in the last slot, without durations.
    pub fn last_traffic(&self) -> BTreeMap<String, IngressPoint> {
        let last = self.ingress.iter().filter_map(|(service, points)| {
            let (_, Traffic { point, .. }) =
                points.back().filter(|(slots, _)| slots.contains(&self.last_slot))?;
            Some((service.clone(), IngressPoint { durations: Vec::new(), ..point.clone() }))
        });
        last.collect()
    }

    /// Returns the sums of the latest slots, for the services that have had HTTP requests in them.
    pub fn recent_traffic(&self) -> BTreeMap<String, RecentTraffic> {
        let oldest = (self.last_slot + 1).saturating_sub(RECENT_SLOTS);
        let mut all = BTreeMap::new();
        for (service, points) in &self.ingress {
            let mut recent = RecentTraffic::default();
            for (slots, traffic) in points.iter().rev().take_while(|(slots, _)| slots.end > oldest) {
                for _ in slots.start.max(oldest)..slots.end {
                    recent.seconds += INTERVAL_SECONDS;
                    recent.sum.add(&traffic.point);
                }
            }
            if !recent.sum.statuses.is_empty() {
                all.insert(service.clone(), recent);
            }
        }
        all
    }

    /// Returns the traffic of a service.
    pub fn ingress(&self, subject: &SeriesSubject) -> IngressSeries {
        let SeriesSubject::Service { name, .. } = subject else { return IngressSeries::new() };
        let points = self.ingress.get(name).into_iter().flatten();
        points
            .flat_map(|(slots, traffic)| slots.clone().map(move |slot| (slot, traffic.point.clone())))
            .collect()
    }

    /// Returns the services whose requests have become slow, by name.
    pub fn slow_requests(&self) -> BTreeMap<String, SlowRequests> {
        let current = self.ingress.iter().filter(|(_, points)| {
            let is_busy = |traffic: &Traffic| traffic.point.requests > 0 || traffic.in_flight > 0;
            let mut recent =
                points.iter().rev().take_while(|(slots, _)| slots.end + IDLE_SLOTS_MAX > self.last_slot);
            points.back().is_some_and(|(slots, _)| slots.contains(&self.last_slot))
                && recent.any(|(_, it)| is_busy(it))
        });
        let slow = current.filter_map(|(service, points)| {
            let series = points.iter().flat_map(|(slots, traffic)| slots.clone().map(move |_| traffic));
            Some((service.clone(), slowdown::find(&Vec::from_iter(series), self.last_slot)?))
        });
        slow.take(SLOW_SERVICES_MAX).collect()
    }
}

/// Returns the slot of a time in seconds since 1970-01-01 UTC.
pub(crate) fn slot(seconds: u64) -> u64 {
    seconds / INTERVAL_SECONDS
}

#[cfg(test)]
mod tests {
    use super::*;

    fn usage(tasks: &[(&str, &str, f32)], requests: u64) -> UsageBetween {
        let point = |cpu| UsagePoint { cpu, memory_bytes: 2048, ..UsagePoint::default() };
        let subject =
            |service: &str, task: &str| Subject::Task { service: service.into(), task: task.into() };
        let subjects = tasks.iter().map(|(service, task, cpu)| (subject(service, task), point(*cpu)));
        let ingress =
            Traffic { point: IngressPoint { requests, ..IngressPoint::default() }, ..Traffic::default() };
        UsageBetween { subjects: subjects.collect(), ingress: [("web".to_owned(), ingress)].into() }
    }

    #[test]
    fn usage_of_a_service_is_that_of_its_tasks() {
        let mut history = History::default();
        history.add(5, usage(&[("s1", "a", 1.0), ("s1", "b", 0.5), ("s2", "c", 4.0)], 7));
        let service = SeriesSubject::Service { id: "s1".into(), name: "web".into() };

        let series = history.series(&service);

        assert_eq!(series[&5], UsagePoint { cpu: 1.5, memory_bytes: 4096, ..UsagePoint::default() });
        assert_eq!(history.series(&SeriesSubject::Task("c".into()))[&5].cpu, 4.0);
        assert_eq!(history.ingress(&service)[&5].requests, 7);
        assert!(history.series(&SeriesSubject::Node).is_empty());
    }

    #[test]
    fn earlier_traffic_is_not_reported_as_current() {
        let mut history = History::default();
        history.add(5, usage(&[], 7));
        assert_eq!(history.last_traffic()["web"].requests, 7);

        history.add(6, UsageBetween::default());

        assert!(history.last_traffic().is_empty());
    }

    #[test]
    fn usage_is_forgotten_after_an_hour() {
        let mut history = History::default();
        history.add(0, usage(&[("s1", "a", 1.0)], 1));
        for slot in 1..=SLOTS_MAX as u64 {
            history.add(slot, usage(&[("s1", "b", 1.0)], 1));
        }

        assert!(history.series(&SeriesSubject::Task("a".into())).is_empty());
        assert_eq!(history.series(&SeriesSubject::Task("b".into())).len(), SLOTS_MAX);
    }

    #[test]
    fn task_above_the_limit_has_no_history() {
        let mut history = History::default();
        let names: Vec<String> = (0..5000).map(|number| number.to_string()).collect();
        history.add(0, usage(&names.iter().map(|name| ("s1", name.as_str(), 1.0)).collect::<Vec<_>>(), 1));

        history.add(1, usage(&[("s1", "4999", 1.0), ("s1", "further", 1.0)], 1));

        assert!(history.series(&SeriesSubject::Task("further".into())).is_empty());
        assert_eq!(history.series(&SeriesSubject::Task("4999".into())).len(), 2);
    }

    #[test]
    fn hour_of_an_idle_service_is_one_entry() {
        let mut history = History::default();

        (0..2 * SLOTS_MAX as u64).for_each(|slot| history.add(slot, usage(&[], 0)));

        let series = history.ingress(&SeriesSubject::Service { id: "s1".into(), name: "web".into() });
        assert_eq!((history.ingress["web"].len(), series.len()), (1, SLOTS_MAX));
    }
}
