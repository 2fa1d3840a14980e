//! Counts and samples the responses of each version of a service, in bounded memory.
//!
//! A program may accept connections and answer none. So the requests since the last answer of a version count too, and
//! are errors once they are overdue, whether or not their clients still wait.

use std::collections::VecDeque;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

use crate::{ResponseClass, lock};

/// The number of versions that are kept without a backend: the old version is the baseline also after its last replica.
const VERSIONS_KEPT: usize = 4;
const FIRST_SAMPLES: usize = 64;
const LATEST_SAMPLES: usize = 128;
/// The limit of samples per interval, so that they cover some seconds under any load.
const SAMPLES_PER_INTERVAL: usize = 5;
const INTERVAL_MS: u64 = 100;
/// The requests since the last answer that are remembered. That many errors show a worse version.
const UNANSWERED_MAX: usize = 10;
/// Fewer ones are no errors, since their clients may have left at once.
const UNANSWERED_MIN: usize = 3;
/// The time for an answer, which lets a program warm up.
/// It is twice that of the slowest sample if that is longer, as with long polls.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(30);

/// The responses of one version of a service on this node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Responses {
    pub version: u32,
    /// The attempts that have reached a replica, without probes.
    pub requests: u64,
    pub errors: u64,
    /// The first requests since the last answer, unless they are overdue.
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
    unanswered_count: AtomicUsize,
    /// The start in seconds after `created_at` in the upper half, and the source in the lower one. Requests take no lock.
    unanswered: [AtomicU64; UNANSWERED_MAX],
}

#[derive(Debug, Default)]
struct Samples(VecDeque<Entry>);

#[derive(Debug, Clone, Copy)]
struct Entry {
    at_ms: u64,
    source: u32,
    class: ResponseClass,
    duration: Duration,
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
        let timeout = all.iter().map(|it| it.longest_duration() * 2).fold(ANSWER_TIMEOUT, Duration::max);
        let responses = all.iter().filter(|it| versions.contains(&it.version)).map(|it| it.read(timeout));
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
            unanswered_count: AtomicUsize::new(0),
            unanswered: Default::default(),
        }
    }

    pub(crate) fn record_request(&self, source: u32) {
        // The last slot has the latest request.
        let index = self.unanswered_count.fetch_add(1, Relaxed).min(UNANSWERED_MAX - 1);
        self.unanswered[index]
            .store((self.created_at.elapsed().as_secs() << 32) | u64::from(source), Relaxed);
    }

    /// Records that a request has had a result, or that a replica has sent anything in response to it.
    pub(crate) fn record_answer(&self) {
        self.unanswered_count.store(0, Relaxed);
        if !self.has_answered.load(Relaxed) {
            self.has_answered.store(true, Relaxed);
        }
    }

    /// Returns `true` if it has got requests and answered none, but these are too few to judge it.
    pub(crate) fn needs_requests(&self) -> bool {
        !self.has_answered.load(Relaxed) && (1..UNANSWERED_MAX).contains(&self.unanswered_count.load(Relaxed))
    }

    pub(crate) fn record(&self, source: u32, class: ResponseClass, duration: Duration) {
        self.record_answer();
        self.record_entry(Entry { at_ms: self.now_ms(), source, class, duration });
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
        lock(&self.probes).push(Entry { at_ms: self.now_ms(), source, class, duration: Duration::ZERO });
    }

    /// Returns `true` while an ejection in favour of another version could leave too few samples to compare the two.
    pub(crate) fn needs_samples(&self) -> bool {
        lock(&self.samples).0.len() < FIRST_SAMPLES
    }

    fn longest_duration(&self) -> Duration {
        let samples = lock(&self.samples);
        let successes = samples.0.iter().filter(|entry| entry.class == ResponseClass::Success);
        successes.map(|entry| entry.duration).max().unwrap_or_default()
    }

    fn read(&self, timeout: Duration) -> Responses {
        let now_ms = self.now_ms();
        let [samples, probes] = [&self.samples, &self.probes].map(|it| lock(it).read(now_ms));
        let errors = self.errors.load(Relaxed);
        let requests = self.successes.load(Relaxed) + errors;
        let mut responses =
            Responses { version: self.version, requests, errors, open_requests: 0, samples, probes };
        let count = self.unanswered_count.load(Relaxed);
        let unanswered = self.unanswered.iter().take(count).map(|slot| slot.load(Relaxed));
        // Their errors have the time of the latest one, so that they do not count against a later update.
        let latest_ms = (unanswered.clone().max().unwrap_or_default() >> 32) * 1000;
        let age_ms = now_ms.saturating_sub(latest_ms).try_into().unwrap_or(u32::MAX);
        for request in unanswered {
            if Duration::from_secs(request >> 32) + timeout > Duration::from_millis(now_ms) {
                responses.open_requests += 1;
            } else if count >= UNANSWERED_MIN {
                responses.requests += 1;
                responses.errors += 1;
                // Managers read no more than that.
                if responses.samples.len() == FIRST_SAMPLES + LATEST_SAMPLES {
                    responses.samples.remove(FIRST_SAMPLES);
                }
                responses.samples.push(Sample { age_ms, source: request as u32, is_error: true });
            }
        }
        responses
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
            recorder.record_entry(Entry {
                at_ms: source.into(),
                source,
                class: ResponseClass::Error,
                duration: Duration::ZERO,
            });
        }

        let Responses { requests, errors, samples, .. } = recorder.read(ANSWER_TIMEOUT);
        assert_eq!((requests, errors, samples.len()), (10_000, 10_000, 192));
        assert_eq!([0, 4, 5, 63, 64, 191].map(|at| samples[at].source), [0, 4, 100, 1203, 7402, 9904]);
    }

    #[test]
    fn requests_since_the_last_answer_are_errors_once_they_are_overdue() {
        for (case, count, age, old_duration, is_answered, expected) in [
            ("starting", 99, 1, 0, false, Some((10, 0, 0))),
            ("hanging", 99, 40, 0, false, Some((0, 10, 10))),
            ("a client has left", 1, 40, 0, false, None),
            ("long polls", 99, 40, 60, false, Some((10, 0, 0))),
            ("answered", 99, 40, 0, true, None),
        ] {
            let recorders = Recorders::default();
            recorders.get(1).record(0, ResponseClass::Success, Duration::from_secs(old_duration));
            let mut new = Recorder::new(2);
            new.record_answer();
            (0..count).for_each(|source| new.record_request(source));
            new.created_at -= Duration::from_secs(age);
            if is_answered {
                new.record_answer();
            }
            lock(&recorders.0).push(Arc::new(new));

            let responses = recorders.read(&[2]);

            let counts = responses.first().map(|it| (it.open_requests, it.errors, it.samples.len()));
            assert_eq!(counts, expected, "{case}");
        }
    }

    #[test]
    fn overdue_requests_are_as_old_as_the_latest_unanswered_one() {
        let mut recorder = Recorder::new(1);
        (0..10).for_each(|source| recorder.record_request(source));
        recorder.created_at -= Duration::from_secs(3600);
        let old_count = |recorder: &Recorder| {
            let samples = recorder.read(ANSWER_TIMEOUT).samples;
            (samples.len(), samples.iter().filter(|it| it.age_ms >= 3_600_000).count())
        };
        assert_eq!(old_count(&recorder), (10, 10));

        recorder.record_request(0);

        assert_eq!(old_count(&recorder), (9, 0));
    }

    #[test]
    fn overdue_requests_displace_other_samples() {
        let recorder = Recorder::new(1);
        for at_ms in 0..10_000 {
            recorder.record_entry(Entry {
                at_ms,
                source: 0,
                class: ResponseClass::Success,
                duration: Duration::ZERO,
            });
        }
        (0..10).for_each(|source| recorder.record_request(source));

        let samples = recorder.read(Duration::ZERO).samples;

        assert_eq!((samples.len(), samples.iter().filter(|it| it.is_error).count()), (192, 10));
    }

    #[test]
    fn versions_with_backends_and_the_latest_ones_are_kept() {
        let (recorders, versions) = (Recorders::default(), Vec::from_iter(1..10));
        let _backend = recorders.get(1);

        versions
            .iter()
            .for_each(|version| recorders.get(*version).record(0, ResponseClass::Success, Duration::ZERO));

        assert_eq!(Vec::from_iter(recorders.read(&versions).iter().map(|it| it.version)), [1, 6, 7, 8, 9]);
    }
}
