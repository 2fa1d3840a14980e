//! The standalone containers that keep failing and being restarted.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use engine::{ContainerId, Engine, RestartedContainer};
use problem::node_report::container::CrashLoop;

use super::last_output;

const CRASHES_MIN: u32 = 3;
/// The uptime that ends a crash loop.
const STABLE_UPTIME: Duration = Duration::from_secs(30);
const CONTAINERS_MAX: usize = 10;

/// Observes the containers that have been restarted.
pub(super) struct Observer(BTreeMap<ContainerId, History>);

#[derive(Default)]
struct History {
    restarts: u32,
    /// The failures since the container was last stable.
    crashes: u32,
    running_since: Option<Instant>,
    /// Read once for each restart.
    log: Option<Vec<String>>,
}

impl Observer {
    /// Earlier restarts do not count, since their times are unknown.
    pub(super) fn new(engine: &Engine) -> Self {
        let known = engine.restarted_containers().into_iter();
        Self(known.map(|it| (it.id, History { restarts: it.restarts, ..History::default() })).collect())
    }

    /// Returns the crash loops by the names of containers.
    pub(super) async fn observe(&mut self, engine: &Engine) -> BTreeMap<String, CrashLoop> {
        let (mut previous, mut found) = (std::mem::take(&mut self.0), BTreeMap::new());
        for container in engine.restarted_containers() {
            let mut history = previous.remove(&container.id).unwrap_or_default();
            history.record(&container, Instant::now());
            let RestartedContainer { id, name, restarts, exit_code, .. } = container;
            if history.crashes >= CRASHES_MIN && found.len() < CONTAINERS_MAX {
                if history.log.is_none() {
                    history.log = Some(last_output::read(engine, &id).await.log);
                }
                found.insert(
                    name,
                    CrashLoop { restarts, exit_code, log: history.log.clone().unwrap_or_default() },
                );
            }
            self.0.insert(id, history);
        }
        found
    }
}

impl History {
    fn record(&mut self, container: &RestartedContainer, now: Instant) {
        if container.restarts != self.restarts {
            // A start by a user resets the number of restarts.
            let added = container.restarts.checked_sub(self.restarts);
            let crashes = added.map_or(container.restarts, |added| self.crashes.saturating_add(added));
            *self = Self { restarts: container.restarts, crashes, ..Self::default() };
        }
        let is_stable = container.is_running && now >= *self.running_since.get_or_insert(now) + STABLE_UPTIME;
        if is_stable || container.exit_code == 0 {
            self.crashes = 0;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rare_failures_and_successful_exits_are_no_crash_loop() {
        // The numbers of restarts, at intervals of 30 s.
        let cases: [(&[u32], i32, bool, bool); 6] = [
            (&[1, 2, 3], 1, true, true),
            (&[5, 5, 5], 1, false, true),
            (&[5, 5], 1, true, false),
            (&[1, 1, 2, 2, 3], 1, true, false),
            (&[5, 9], 0, false, false),
            (&[5, 1], 1, true, false),
        ];
        for (samples, exit_code, is_running, expected) in cases {
            let (mut history, mut now) = (History::default(), Instant::now());

            for &restarts in samples {
                now += STABLE_UPTIME;
                let (id, name) = (ContainerId::new("c"), String::new());
                history.record(&RestartedContainer { id, name, restarts, exit_code, is_running }, now);
            }

            assert_eq!(history.crashes >= CRASHES_MIN, expected, "{samples:?}");
        }
    }
}
