//! Faults that do not end a task: a pause, OOM kills of child processes, and a health check with retries left.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use container::Phase;
use engine::{Engine, Health, ProbeResult};
use problem::node_report::task::Symptoms;

use super::last_output::failed_check;
use crate::task_of;

pub(super) const INTERVAL: Duration = Duration::from_secs(4);
const TASKS_MAX: usize = 50;
/// The time for which an OOM kill is reported.
const OOM_REPORT_PERIOD: Duration = Duration::from_secs(10 * 60);
/// The time for which a health check may fail outside of its start period.
const CHECK_FAILURE_TIME: Duration = Duration::from_secs(30);

/// Observes the containers of tasks.
#[derive(Default)]
pub(super) struct Observer {
    /// The counter of the host when those of the containers were read; absent before the first read.
    host_oom_kills: Option<u64>,
    /// By the ids of containers.
    oom_kills: BTreeMap<String, OomKills>,
}

#[derive(Clone, Copy, Default)]
struct OomKills {
    count: u64,
    /// Absent for kills before the start of the daemon.
    last_at: Option<Instant>,
}

impl Observer {
    /// Returns the symptoms by the ids of tasks.
    pub async fn observe(&mut self, engine: &Engine) -> BTreeMap<String, Symptoms> {
        let (host_count, now) = (host_oom_kills().unwrap_or(0), Instant::now());
        // One file of the host saves reading the cgroups of all containers.
        if self.host_oom_kills != Some(host_count)
            && let Ok(stats) = engine.containers().all_stats().await
        {
            let counts = stats.into_iter().map(|(id, stats)| (id, stats.memory.oom_kills));
            self.record_oom_kills(host_count, counts, now);
        }
        let containers = engine.containers().list();
        let started = containers.iter().filter(|it| matches!(it.phase, Phase::Running(_) | Phase::Paused(_)));
        let found = started.filter_map(|container| {
            let (task, health) = (task_of(container)?, engine.watch_health(&container.id).ok()?);
            let symptoms = Symptoms {
                is_paused: matches!(container.phase, Phase::Paused(_)),
                oom_kills: self.recent_oom_kills(&container.id, now),
                failed_check: lasting_failure(&health.borrow()).map(failed_check),
            };
            (symptoms != Symptoms::default()).then(|| (task.to_string(), symptoms))
        });
        found.take(TASKS_MAX).collect()
    }

    fn record_oom_kills(
        &mut self,
        host_count: u64,
        counts: impl IntoIterator<Item = (String, u64)>,
        now: Instant,
    ) {
        let is_first_read = self.host_oom_kills.replace(host_count).is_none();
        let kills = counts.into_iter().map(|(id, count)| {
            let known = self.oom_kills.get(&id).copied().unwrap_or_default();
            let last_at = if count > known.count && !is_first_read { Some(now) } else { known.last_at };
            (id, OomKills { count, last_at })
        });
        self.oom_kills = kills.collect();
    }

    fn recent_oom_kills(&self, container: &str, now: Instant) -> u64 {
        let is_recent = |kills: &&OomKills| kills.last_at.is_some_and(|at| now < at + OOM_REPORT_PERIOD);
        self.oom_kills.get(container).filter(is_recent).map_or(0, |kills| kills.count)
    }
}

fn host_oom_kills() -> Option<u64> {
    let counters = std::fs::read_to_string("/proc/vmstat").ok()?;
    counters.lines().find_map(|line| line.strip_prefix("oom_kill "))?.parse().ok()
}

/// Returns the last result of a check that has failed for some time or for good, or whose command cannot be executed.
fn lasting_failure(health: &Health) -> Option<&ProbeResult> {
    let mut probes = health.log.iter().rev();
    let last = probes.next().filter(|probe| probe.code != 0)?;
    // The log may be shorter than the streak.
    let interval = probes.next().and_then(|previous| last.start.duration_since(previous.start).ok());
    let duration = interval.unwrap_or_default().saturating_mul(health.failing_streak.saturating_sub(1));
    let is_not_executable = matches!(last.code, 126 | 127);
    let is_due_to_stop = health.is_failing() && !health.is_overloaded();
    (is_due_to_stop || is_not_executable || duration >= CHECK_FAILURE_TIME).then_some(last)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_recent_oom_kills_are_reported() {
        let (mut observer, start) = (Observer::default(), Instant::now());
        let counts = |new| [("old".to_owned(), 3), ("new".to_owned(), new)];

        observer.record_oom_kills(3, counts(0), start);
        observer.record_oom_kills(5, counts(2), start);
        observer.record_oom_kills(6, counts(2), start + INTERVAL);

        assert_eq!(["old", "new"].map(|id| observer.recent_oom_kills(id, start + INTERVAL)), [0, 2]);
        assert_eq!(observer.recent_oom_kills("new", start + OOM_REPORT_PERIOD), 0);
    }

    #[test]
    fn short_failure_of_a_check_is_no_symptom() {
        for (code, failing_streak, expected) in
            [(0, 0, false), (1, 0, false), (1, 6, false), (1, 7, true), (127, 0, true)]
        {
            let times = [0, 5].map(|seconds| std::time::UNIX_EPOCH + Duration::from_secs(seconds));
            let log =
                times.map(|start| ProbeResult { start, end: start, code, output: String::new() }).into();

            let mut health = Health::without_check();
            (health.failing_streak, health.log) = (failing_streak, log);

            assert_eq!(lasting_failure(&health).is_some(), expected, "{code} {failing_streak}");
        }
    }
}
