//! Outlier detection, as in Envoy: a replica is ejected after consecutive errors, and returns after a successful probe.
//!
//! It is on by default, so errors that all replicas have, such as those of one broken URL, must not eject any. The more
//! often the other replicas fail, the more consecutive errors it therefore takes.

use std::sync::Mutex;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU32, AtomicU64};
use std::time::{Duration, Instant};

use timing::Backoff;

use crate::lock;

/// The time of the first ejection. It doubles with each further one.
const EJECTION_TIME: Duration = Duration::from_secs(1);
/// Its limit. Also the time that a probe may take, and the time after which former ejections are forgotten.
const EJECTION_TIME_MAX: Duration = Duration::from_secs(30);
const EJECTION_BACKOFF: Backoff = Backoff { min: EJECTION_TIME, max: EJECTION_TIME_MAX };
/// Consecutive errors that are more probable than this, at the error rate of the other replicas, count as chance.
const SIGNIFICANCE: f64 = 1e-5;

/// What a response says about its replica.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ResponseClass {
    Success,
    Error,
}

impl ResponseClass {
    /// Classifies a response by its status, and by the field `grpc-status` of its head.
    pub fn of(status: u16, grpc_status: Option<&[u8]>) -> ResponseClass {
        // UNKNOWN, DEADLINE_EXCEEDED, UNIMPLEMENTED, INTERNAL, UNAVAILABLE and DATA_LOSS correspond to 5xx.
        let is_grpc_error = matches!(grpc_status, Some(b"2" | b"4" | b"12" | b"13" | b"14" | b"15"));
        if status >= 500 || is_grpc_error { ResponseClass::Error } else { ResponseClass::Success }
    }
}

/// The recent responses of a replica, and its ejection.
#[derive(Debug, Default)]
pub(crate) struct OutlierState {
    /// One bit per response, set for an error; the latest is the lowest.
    history: AtomicU64,
    consecutive_errors: AtomicU32,
    is_ejected: AtomicBool,
    last_ejection: Mutex<Option<Ejection>>,
}

#[derive(Debug, Clone, Copy)]
struct Ejection {
    time: Duration,
    probe_at: Instant,
    has_failed_probe: bool,
}

impl OutlierState {
    /// Records a response, and returns the number of consecutive errors.
    pub(crate) fn record(&self, class: ResponseClass) -> u32 {
        let (history, is_error) = (self.history.load(Relaxed), class == ResponseClass::Error);
        if history == 0 && !is_error {
            return 0;
        }
        // A response that another thread records at the same moment may be lost, which an estimate can afford.
        self.history.store(history << 1 | u64::from(is_error), Relaxed);
        if is_error {
            return self.consecutive_errors.fetch_add(1, Relaxed).saturating_add(1);
        }
        self.consecutive_errors.store(0, Relaxed);
        0
    }

    /// Returns the share of errors among the last 64 responses, or among the last 8 during a burst.
    pub(crate) fn error_rate(&self) -> f64 {
        let history = self.history.load(Relaxed);
        f64::from(history.count_ones().max(8 * (history as u8).count_ones())) / 64.0
    }

    pub(crate) fn is_ejected(&self) -> bool {
        self.is_ejected.load(Relaxed)
    }

    pub(crate) fn has_failed_probe(&self) -> bool {
        self.is_ejected() && lock(&self.last_ejection).is_some_and(|ejection| ejection.has_failed_probe)
    }

    pub(crate) fn is_probe_due(&self, now: Instant) -> bool {
        lock(&self.last_ejection).is_some_and(|ejection| ejection.probe_at <= now)
    }

    /// Returns `true` for one caller once a probe is due.
    pub(crate) fn begin_probe(&self, now: Instant) -> bool {
        let mut ejection = lock(&self.last_ejection);
        let Some(due) = ejection.as_mut().filter(|ejection| ejection.probe_at <= now) else { return false };
        due.probe_at = now + EJECTION_TIME_MAX;
        true
    }

    /// Ends a probe. Unless the replica is restored or ejected again, the next one is due.
    pub(crate) fn end_probe(&self, now: Instant) {
        if let Some(ejection) = &mut *lock(&self.last_ejection) {
            ejection.probe_at = now;
        }
    }

    pub(crate) fn eject(&self, now: Instant) {
        let mut ejection = lock(&self.last_ejection);
        let recent = ejection.filter(|last| now < last.probe_at + EJECTION_TIME_MAX);
        let time = recent.map_or(EJECTION_TIME, |last| EJECTION_BACKOFF.next(last.time));
        let has_failed_probe = self.is_ejected.swap(true, Relaxed);
        *ejection = Some(Ejection { time, probe_at: now + time, has_failed_probe });
    }

    pub(crate) fn restore(&self, now: Instant) {
        self.is_ejected.store(false, Relaxed);
        self.end_probe(now);
    }
}

/// Returns `true` if a replica is to be ejected, given the error rates of the other replicas that are in use, and the
/// number of those that are ejected. A third of all may be ejected, or one of two.
pub(crate) fn is_outlier(consecutive_errors: u32, mut error_rates: Vec<f64>, ejected: usize) -> bool {
    let replicas = 1 + error_rates.len() + ejected;
    if error_rates.is_empty() || ejected >= (replicas / 3).max(1) {
        return false;
    }
    let middle = (error_rates.len() - 1) / 2;
    let (_, median, _) = error_rates.select_nth_unstable_by(middle, f64::total_cmp);
    median.powi(consecutive_errors.try_into().unwrap_or(i32::MAX)) < SIGNIFICANCE
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ejection_needs_better_replicas_and_is_limited_to_a_third() {
        let cases: [(u32, &[f64], usize, bool); 9] = [
            (5, &[], 0, false),
            (5, &[0.0], 0, true),
            (5, &[0.0, 1.0], 0, true),
            (5, &[0.0; 3], 1, false),
            (5, &[0.0; 4], 1, true),
            (5, &[0.0; 3], 2, false),
            (5, &[0.5; 3], 0, false),
            (20, &[0.5; 3], 0, true),
            (u32::MAX, &[1.0; 3], 0, false),
        ];
        for (errors, rates, ejected, expected) in cases {
            assert_eq!(is_outlier(errors, rates.to_vec(), ejected), expected, "{errors} {rates:?} {ejected}");
        }
    }

    #[test]
    fn broken_url_hardly_ever_ejects_a_replica() {
        use rand::{Rng, SeedableRng};

        for share in [0.05, 0.3, 0.6, 0.9, 1.0] {
            let mut random = rand::rngs::StdRng::seed_from_u64(1);
            let mut replicas: [OutlierState; 4] = Default::default();

            let ejections = (0..10_000).filter(|_| {
                replicas.swap(0, random.random_range(0..4));
                let status = if random.random_bool(share) { 500 } else { 200 };
                let errors = replicas[0].record(ResponseClass::of(status, None));
                errors >= 5
                    && is_outlier(errors, replicas[1..].iter().map(OutlierState::error_rate).collect(), 0)
            });

            assert!(ejections.count() <= 2, "{share}");
        }
    }

    #[test]
    fn ejection_time_grows_and_each_ejection_ends_with_one_probe() {
        let (outlier, mut now) = (OutlierState::default(), Instant::now());

        for seconds in [1, 2, 4, 8, 16, 30, 30] {
            outlier.eject(now);
            now += Duration::from_secs(seconds);
            assert_eq!(outlier.has_failed_probe(), seconds > 1);
            assert!(!outlier.begin_probe(now - Duration::from_millis(1)));
            assert_eq!([outlier.begin_probe(now), outlier.begin_probe(now)], [true, false]);
        }
        outlier.restore(now);
        outlier.eject(now + EJECTION_TIME_MAX);

        assert!(outlier.is_probe_due(now + EJECTION_TIME_MAX + EJECTION_TIME));
    }
}
