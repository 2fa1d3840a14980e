//! Counts and samples the responses of each version of a service, in bounded memory.

use std::collections::VecDeque;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64};
use std::sync::{Arc, Mutex};
use std::time::Instant;

use serde::{Deserialize, Serialize};

use crate::{ResponseClass, lock};

/// The number of versions that are kept without a backend: the old version is the baseline also after its last replica.
const VERSIONS_KEPT: usize = 4;
const FIRST_SAMPLES: usize = 64;
const LATEST_SAMPLES: usize = 128;
/// The limit of samples per interval, so that they cover some seconds under any load.
const SAMPLES_PER_INTERVAL: usize = 5;
const INTERVAL_MS: u64 = 100;
/// The requests that a version gets before its first answer, whatever its load.
const FIRST_REQUESTS: u32 = 5;
/// The time without a new request after which the open requests of a version that has answered before are forgotten. It
/// exceeds the timeout of nginx, and is below the silence that managers tolerate, so that no request before an update can
/// fail it.
const OPEN_REQUESTS_LIFETIME_MS: u64 = 75_000;

/// The responses of one version of a service on this node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Responses {
    pub version: u32,
    /// The attempts that have reached a replica, without probes.
    pub requests: u64,
    pub errors: u64,
    /// The requests since the last success that have no result, whether or not their clients still wait.
    #[serde(default)]
    pub open_requests: u32,
    /// The first and the latest samples, oldest first. They are chosen regardless of their result.
    pub samples: Vec<Sample>,
    pub probes: Vec<Sample>,
}

/// The result of one attempt or probe.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sample {
    pub age_ms: u32,
    /// Equal for the repetitions of a request by one client.
    pub source: u32,
    pub is_error: bool,
}

/// The recorders of a service, in the order in which they last got a backend.
#[derive(Debug, Default)]
pub(crate) struct Recorders(Mutex<Vec<Arc<Recorder>>>);

/// The state that the backends of one version share.
#[derive(Debug)]
pub(crate) struct Recorder {
    version: u32,
    created_at: Instant,
    successes: AtomicU64,
    /// Those that [`Recorders::take_successes`] has returned.
    taken_successes: AtomicU64,
    errors: AtomicU64,
    /// The earliest time of the next sample, in milliseconds after `created_at`.
    next_sample_at_ms: AtomicU64,
    samples: Mutex<Samples>,
    probes: Mutex<Samples>,
    has_answered: AtomicBool,
    open_requests: AtomicU32,
    last_request_at_ms: AtomicU64,
}

#[derive(Debug, Default)]
struct Samples(VecDeque<Entry>);

#[derive(Debug, Clone, Copy)]
struct Entry {
    at_ms: u64,
    source: u32,
    class: ResponseClass,
}

impl Recorders {
    /// Returns the recorder for a new backend.
    pub(crate) fn get(&self, version: u32) -> Arc<Recorder> {
        let mut all = lock(&self.0);
        let recorder = match all.iter().position(|it| it.version == version) {
            Some(index) => all.remove(index),
            None => Arc::new(Recorder::new(version)),
        };
        all.push(recorder.clone());
        let older = all.len().saturating_sub(VERSIONS_KEPT);
        all.extract_if(..older, |it| Arc::strong_count(it) == 1).for_each(drop);
        recorder
    }

    /// Returns the number of successes of all versions since the last call.
    pub(crate) fn take_successes(&self) -> u64 {
        let take = |recorder: &Arc<Recorder>| {
            let successes = recorder.successes.load(Relaxed);
            successes - recorder.taken_successes.swap(successes, Relaxed)
        };
        lock(&self.0).iter().map(take).sum()
    }

    /// Returns those of these versions that have any request.
    pub(crate) fn read(&self, versions: &[u32]) -> Vec<Responses> {
        let all = lock(&self.0);
        let responses = all.iter().filter(|it| versions.contains(&it.version)).map(|it| it.read());
        responses.filter(|it| it.requests > 0 || it.open_requests > 0 || !it.probes.is_empty()).collect()
    }
}

impl Recorder {
    fn new(version: u32) -> Recorder {
        Recorder {
            version,
            created_at: Instant::now(),
            successes: AtomicU64::new(0),
            taken_successes: AtomicU64::new(0),
            errors: AtomicU64::new(0),
            next_sample_at_ms: AtomicU64::new(0),
            samples: Mutex::default(),
            probes: Mutex::default(),
            has_answered: AtomicBool::new(false),
            open_requests: AtomicU32::new(0),
            last_request_at_ms: AtomicU64::new(0),
        }
    }

    pub(crate) fn record_request(&self) {
        self.open_requests.fetch_add(1, Relaxed);
        self.last_request_at_ms.store(self.now_ms(), Relaxed);
    }

    /// Records a reaction to a request that is no error.
    pub(crate) fn clear_open_requests(&self) {
        self.open_requests.store(0, Relaxed);
        self.has_answered.store(true, Relaxed);
    }

    /// Returns `true` if the version has got requests and answered none, but these are too few to judge it.
    pub(crate) fn needs_requests(&self) -> bool {
        !self.has_answered.load(Relaxed) && (1..FIRST_REQUESTS).contains(&self.open_requests.load(Relaxed))
    }

    pub(crate) fn record(&self, source: u32, class: ResponseClass) {
        match class {
            ResponseClass::Success => self.clear_open_requests(),
            // The others stay open, as when a server kills one hanging worker at a time.
            ResponseClass::Error => {
                _ = self.open_requests.fetch_update(Relaxed, Relaxed, |count| count.checked_sub(1))
            }
        }
        self.record_entry(Entry { at_ms: self.now_ms(), source, class });
    }

    fn record_entry(&self, entry: Entry) {
        let counter = match entry.class {
            ResponseClass::Success => &self.successes,
            ResponseClass::Error => &self.errors,
        };
        counter.fetch_add(1, Relaxed);
        if entry.at_ms < self.next_sample_at_ms.load(Relaxed) {
            return;
        }
        let mut samples = lock(&self.samples);
        samples.push(entry);
        if let Some(earlier) = samples.0.iter().nth_back(SAMPLES_PER_INTERVAL - 1) {
            self.next_sample_at_ms.store(earlier.at_ms + INTERVAL_MS, Relaxed);
        }
    }

    pub(crate) fn record_probe(&self, source: u32, class: ResponseClass) {
        lock(&self.probes).push(Entry { at_ms: self.now_ms(), source, class });
    }

    /// Returns `true` while an ejection in favour of another version could leave too few samples to compare the two.
    pub(crate) fn needs_samples(&self) -> bool {
        lock(&self.samples).0.len() < FIRST_SAMPLES
    }

    fn read(&self) -> Responses {
        let [samples, probes] = [&self.samples, &self.probes].map(|it| lock(it).read(self.now_ms()));
        let errors = self.errors.load(Relaxed);
        let idle_ms = self.now_ms().saturating_sub(self.last_request_at_ms.load(Relaxed));
        let has_expired = self.has_answered.load(Relaxed) && idle_ms > OPEN_REQUESTS_LIFETIME_MS;
        Responses {
            version: self.version,
            requests: self.successes.load(Relaxed) + errors,
            errors,
            open_requests: if has_expired { 0 } else { self.open_requests.load(Relaxed) },
            samples,
            probes,
        }
    }

    fn now_ms(&self) -> u64 {
        self.created_at.elapsed().as_millis() as u64
    }
}

impl Samples {
    fn push(&mut self, entry: Entry) {
        if self.0.len() == FIRST_SAMPLES + LATEST_SAMPLES {
            self.0.remove(FIRST_SAMPLES);
        }
        self.0.push_back(entry);
    }

    fn read(&self, now_ms: u64) -> Vec<Sample> {
        let sample = |entry: &Entry| Sample {
            age_ms: now_ms.saturating_sub(entry.at_ms).try_into().unwrap_or(u32::MAX),
            source: entry.source,
            is_error: entry.class == ResponseClass::Error,
        };
        self.0.iter().map(sample).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_responses_are_counted_and_the_first_and_latest_samples_are_kept() {
        let recorder = Recorder::new(1);

        for source in 0..10_000_u32 {
            recorder.record_entry(Entry { at_ms: source.into(), source, class: ResponseClass::Error });
        }

        let Responses { requests, errors, samples, .. } = recorder.read();
        assert_eq!((requests, errors, samples.len()), (10_000, 10_000, 192));
        assert_eq!([0, 4, 5, 63, 64, 191].map(|at| samples[at].source), [0, 4, 100, 1203, 7402, 9904]);
    }

    /// `>` is a request, `+` a success, and `-` an error.
    #[test]
    fn requests_since_the_last_success_are_open_until_they_fail_or_expire() {
        for (events, idle_seconds, expected) in [
            (">>>", 0, 3),
            (">>>", 999, 3),
            (">>>-", 0, 2),
            (">--", 0, 0),
            (">>>+", 0, 0),
            (">+>>", 0, 2),
            (">+>>", 999, 0),
        ] {
            let mut recorder = Recorder::new(1);
            for event in events.chars() {
                match event {
                    '>' => recorder.record_request(),
                    '+' => recorder.record(0, ResponseClass::Success),
                    _ => recorder.record(0, ResponseClass::Error),
                }
            }
            recorder.created_at -= std::time::Duration::from_secs(idle_seconds);

            assert_eq!(recorder.read().open_requests, expected, "{events} {idle_seconds}");
        }
    }

    #[test]
    fn versions_with_backends_and_the_latest_ones_are_kept() {
        let (recorders, versions) = (Recorders::default(), Vec::from_iter(1..10));
        let _backend = recorders.get(1);

        versions.iter().for_each(|version| recorders.get(*version).record(0, ResponseClass::Success));

        assert_eq!(Vec::from_iter(recorders.read(&versions).iter().map(|it| it.version)), [1, 6, 7, 8, 9]);
    }
}
