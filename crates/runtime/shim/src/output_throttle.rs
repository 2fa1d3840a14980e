//! Limits the CPU time that the shim spends on the output of a container with a CPU limit.
//!
//! Logging a line costs more than printing it, so that such a container could use a whole CPU through its shim. The
//! shim does not join the container's cgroup instead: it would be paused and killed with it.

use std::time::{Duration, Instant};

use cgroup::Cgroups;
use nix::time::ClockId;

/// The CPU time after which the limit is read and applied.
const QUANTUM: Duration = Duration::from_millis(10);
/// The longest pause, after which a changed limit takes effect.
const PAUSE_MAX: Duration = Duration::from_secs(1);

/// The accounting of the shim's CPU time.
pub(crate) struct OutputThrottle {
    /// The beginning of the current period, which is in the future during a pause.
    start: Instant,
    cpu_at_start: Duration,
}

impl OutputThrottle {
    pub(crate) fn new() -> OutputThrottle {
        OutputThrottle { start: Instant::now(), cpu_at_start: cpu_time() }
    }

    /// Accounts for output that has just been handled.
    pub(crate) fn account(&mut self, cgroups: &Cgroups) {
        let used = cpu_time().saturating_sub(self.cpu_at_start);
        if used >= QUANTUM {
            let now = Instant::now();
            let elapsed = now.saturating_duration_since(self.start);
            self.start = now + cgroups.cpu_limit().map_or(Duration::ZERO, |cpus| pause(used, elapsed, cpus));
            self.cpu_at_start += used;
        }
    }

    /// Returns the time until which no output is to be read; `None` if there is no pause.
    pub(crate) fn paused_until(&self) -> Option<Instant> {
        (self.start > Instant::now()).then_some(self.start)
    }
}

/// Returns the pause after which the used CPU time is within the limit.
fn pause(used: Duration, elapsed: Duration, cpus: f64) -> Duration {
    let period = Duration::try_from_secs_f64(used.as_secs_f64() / cpus).unwrap_or_default();
    period.saturating_sub(elapsed).min(PAUSE_MAX)
}

fn cpu_time() -> Duration {
    ClockId::CLOCK_PROCESS_CPUTIME_ID.now().map(Duration::from).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pause_stretches_the_used_time_to_the_limit() {
        for (used, elapsed, cpus, expected) in
            [(125, 125, 0.25, 375), (125, 900, 0.25, 0), (125, 125, 2.0, 0), (125, 125, 0.01, 1000)]
        {
            let [used, elapsed, expected] = [used, elapsed, expected].map(Duration::from_millis);
            assert_eq!(pause(used, elapsed, cpus), expected, "{used:?} in {elapsed:?} with {cpus}");
        }
    }
}
