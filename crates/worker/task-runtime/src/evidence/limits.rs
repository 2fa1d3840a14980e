//! Decides from the counters of its cgroup whether a task is at a limit.

use std::time::Instant;

use container::LimitCounters;

/// The period of the CPU quota of tasks.
const PERIOD_MS: u128 = 100;
/// The share of throttled periods in a sample that counts.
const THROTTLED_PERCENT_MIN: u128 = 80;
const THROTTLED_SAMPLES_MIN: u32 = 3;
/// The number of samples for which a refused process is reported.
const REFUSAL_SAMPLES: u32 = 5;

/// The samples of one task.
#[derive(Default)]
pub(super) struct Observer {
    last: Option<(LimitCounters, Instant)>,
    throttled_samples: u32,
    refusal_samples_left: u32,
}

impl Observer {
    pub(super) fn record(&mut self, counters: LimitCounters, now: Instant) {
        let Some((last, at)) = self.last.replace((counters, now)) else { return };
        // Compared with the clock, since the kernel counts no periods while a cgroup is idle.
        let throttled_ms =
            u128::from(counters.throttled_periods.saturating_sub(last.throttled_periods)) * PERIOD_MS;
        let is_throttled = throttled_ms * 100 > (now - at).as_millis() * THROTTLED_PERCENT_MIN;
        self.throttled_samples = if is_throttled { self.throttled_samples.saturating_add(1) } else { 0 };
        self.refusal_samples_left = match counters.refused_pids > last.refused_pids {
            true => REFUSAL_SAMPLES,
            false => self.refusal_samples_left.saturating_sub(1),
        };
    }

    pub(super) fn is_at_cpu_limit(&self) -> bool {
        self.throttled_samples >= THROTTLED_SAMPLES_MIN
    }

    /// Returns the limit if a refusal is recent, or there has been one and the task is at the limit.
    pub(super) fn reached_pids_limit(&self) -> Option<u64> {
        let pids = self.last?.0.pids;
        pids.limit.filter(|limit| self.refusal_samples_left > 0 || pids.current >= *limit)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use problem::latency::{CPU_DELAY, naming_time};

    use super::*;
    use crate::evidence::containers::INTERVAL_MIN;

    fn observe(samples: &[u64], counters: impl Fn(u64) -> LimitCounters) -> Observer {
        let (mut observer, mut now) = (Observer::default(), Instant::now());
        for sample in samples {
            now += INTERVAL_MIN;
            observer.record(counters(*sample), now);
        }
        observer
    }

    #[test]
    fn bursts_do_not_count_as_the_cpu_limit() {
        let cases: [(&[u64], bool); 4] = [
            (&[0, 40, 78, 118], true),
            (&[900, 940, 980], false),
            (&[0, 20, 40, 60], false),
            (&[0, 40, 80, 120, 125], false),
        ];
        for (samples, expected) in cases {
            let observer = observe(samples, |throttled_periods| LimitCounters {
                throttled_periods,
                ..LimitCounters::default()
            });

            assert_eq!(observer.is_at_cpu_limit(), expected, "{samples:?}");
        }
    }

    #[test]
    fn old_refusal_counts_only_at_the_limit() {
        let cases: [(&[u64], u64, bool); 4] =
            [(&[0, 1, 1], 2, true), (&[0, 1, 1, 1, 1, 1, 1], 2, false), (&[7, 7], 2, false), (&[7], 5, true)];
        for (samples, current, expected) in cases {
            let pids = container::Pids { current, limit: Some(5) };

            let observer =
                observe(samples, |refused_pids| LimitCounters { refused_pids, pids, throttled_periods: 0 });

            assert_eq!(observer.reached_pids_limit(), expected.then_some(5), "{samples:?}");
        }
    }

    #[test]
    fn cpu_limit_is_named_within_24_seconds() {
        let per_sample = (INTERVAL_MIN.as_millis() / PERIOD_MS) as u64;
        let counters = |throttled_periods| LimitCounters { throttled_periods, ..LimitCounters::default() };
        for first in 0..per_sample {
            let samples = Vec::from_iter(std::iter::once(0).chain((0..10).map(|it| first + it * per_sample)));

            let last =
                (0..samples.len()).find(|last| observe(&samples[..=*last], counters).is_at_cpu_limit());

            let observation = Duration::from_millis(samples[last.unwrap()] * PERIOD_MS as u64);
            assert!(naming_time(observation, CPU_DELAY) <= Duration::from_secs(24), "{first}");
        }
    }
}
