//! The replicas and responses of each second of a load, and the figures that follow from them.

use std::collections::{BTreeMap, BTreeSet};

/// The running replicas at the end of a second, and its requests.
#[derive(Debug, Default)]
pub struct Sample {
    /// By the id of the task.
    pub replicas: BTreeMap<String, Slot>,
    /// The requests that were due.
    pub load: usize,
    /// The successful responses that arrived.
    pub successes: usize,
    pub failures: usize,
}

/// The place of a replica.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Slot {
    pub service: String,
    pub number: u64,
}

/// The end of a running replica.
pub struct Stop<'a> {
    pub second: usize,
    pub slot: &'a Slot,
    /// `true` if another task was running in the slot by then.
    pub has_successor: bool,
}

impl Sample {
    /// Returns the number of slots of a service that have a running task.
    pub fn running(&self, service: &str) -> usize {
        self.replicas.values().filter(|slot| slot.service == service).collect::<BTreeSet<_>>().len()
    }
}

/// Returns the ends of all running replicas.
pub fn stops(seconds: &[Sample]) -> Vec<Stop<'_>> {
    let mut stops = Vec::new();
    for (second, pair) in (1..).zip(seconds.windows(2)) {
        let (before, after) = (&pair[0].replicas, &pair[1].replicas);
        for (_, slot) in before.iter().filter(|(id, _)| !after.contains_key(*id)) {
            stops.push(Stop { second, slot, has_successor: after.values().any(|other| other == slot) });
        }
    }
    stops
}

/// Returns the seconds without a replica after each stop in a service; 0 if the outage fell between two observations.
pub fn outages(seconds: &[Sample], service: &str) -> Vec<usize> {
    let length = |stop: &Stop<'_>| {
        seconds[stop.second..].iter().take_while(|second| second.running(service) == 0).count()
    };
    stops(seconds).iter().filter(|stop| stop.slot.service == service).map(length).collect()
}

/// Returns `true` if one task of a service runs in all of these seconds.
pub fn runs_throughout(seconds: &[Sample], service: &str) -> bool {
    let mut replicas = seconds.iter().take(1).flat_map(|second| &second.replicas);
    replicas.any(|(id, slot)| {
        slot.service == service && seconds.iter().all(|second| second.replicas.contains_key(id))
    })
}

/// Returns the lowest percentage of possible responses that succeeded in a sliding window; 0 if none were possible.
pub fn lowest_goodput(seconds: &[&Sample], window: usize, capacity: impl Fn(&Sample) -> usize) -> f64 {
    let percent = |window: &[&Sample]| {
        // A replica counts if it has run both at the start and at the end of a second.
        let possible = |pair: &[&Sample]| pair[1].load.min(capacity(pair[0])).min(capacity(pair[1]));
        let possible: usize = window.windows(2).map(possible).sum();
        let successes: usize = window[1..].iter().map(|second| second.successes).sum();
        if possible == 0 { 0.0 } else { 100.0 * successes as f64 / possible as f64 }
    };
    seconds.windows(window + 1).map(percent).reduce(f64::min).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Commas separate seconds, and each letter is a task in the only slot of `db`.
    fn timeline(text: &str) -> Vec<Sample> {
        let replica = |id: char| (id.to_string(), Slot { service: "db".into(), number: 1 });
        text.split(',')
            .map(|ids| Sample { replicas: ids.chars().map(replica).collect(), ..Sample::default() })
            .collect()
    }

    #[test]
    fn stop_without_a_successor_begins_an_outage() {
        let seconds = timeline("a,ab,b,,,c,");

        let stops: Vec<_> = stops(&seconds).iter().map(|stop| (stop.second, stop.has_successor)).collect();

        assert_eq!(stops, [(2, true), (3, false), (6, false)]);
        assert_eq!(outages(&seconds, "db"), [0, 2, 1]);
        assert!(runs_throughout(&seconds[..2], "db") && !runs_throughout(&seconds[..3], "db"));
    }

    #[test]
    fn goodput_is_relative_to_the_lower_of_load_and_capacity() {
        let seconds = [10, 4, 4, 10].map(|successes| Sample { load: 10, successes, ..Sample::default() });

        for (capacity, expected) in [(20, 40.0), (5, 80.0), (0, 0.0)] {
            assert_eq!(lowest_goodput(&seconds.each_ref(), 2, |_| capacity), expected);
        }
    }
}
