//! Opens and closes problems. Durations count from the election, so that a change of the clock does neither.

use std::collections::BTreeMap;
use std::time::Duration;

use model::{NodeId, Timestamp};
use problem::{Detected, Problem, milliseconds};

use crate::Snapshot;

/// The time for which a problem has to be absent before it closes.
const CLOSE_DELAY: Duration = Duration::from_secs(2);
/// The time that a new leader needs to find out which managers it reaches.
const TAKEOVER: Duration = Duration::from_secs(3);

/// The problems that are open, or wait for their delay, by their ids.
#[derive(Default)]
pub(crate) struct Tracker(BTreeMap<String, Tracked>);

struct Tracked {
    problem: Problem,
    reporters: Vec<NodeId>,
    first_seen: Duration,
    last_seen: Duration,
    is_open: bool,
}

impl Tracker {
    /// Continues with the open problems of the previous leader.
    pub fn resume(snapshot: &Snapshot) -> Self {
        let resume = |problem: &Problem| Tracked {
            problem: problem.clone(),
            reporters: snapshot
                .reporters
                .get(&problem.id)
                .into_iter()
                .flatten()
                .filter_map(|id| id.parse().ok())
                .collect(),
            first_seen: Duration::ZERO,
            last_seen: TAKEOVER,
            is_open: true,
        };
        Self(snapshot.list.all().map(|problem| (problem.id.clone(), resume(problem))).collect())
    }

    /// Records a run of all detectors. `is_unknown` says whether a problem could exist without being detected.
    pub fn update(
        &mut self,
        detected: impl IntoIterator<Item = Detected>,
        is_unknown: impl Fn(&Problem, &[NodeId]) -> bool,
        now: Timestamp,
        elapsed: Duration,
    ) {
        let (mut previous, now) = (std::mem::take(&mut self.0), milliseconds(now));
        for Detected { mut problem, delay, reporters } in detected {
            let known = previous.remove(&problem.id);
            problem.since = match &known {
                Some(known) => known.problem.since,
                None if (1..now).contains(&problem.since) => problem.since,
                None => now,
            };
            let (first_seen, was_open) =
                known.map_or((elapsed, false), |known| (known.first_seen, known.is_open));
            let is_open = was_open || elapsed - first_seen >= delay;
            self.0.entry(problem.id.clone()).or_insert(Tracked {
                problem,
                reporters,
                first_seen,
                last_seen: elapsed,
                is_open,
            });
        }
        for (id, mut absent) in previous {
            if is_unknown(&absent.problem, &absent.reporters) {
                absent.last_seen = absent.last_seen.max(elapsed);
            }
            if absent.is_open && elapsed < absent.last_seen + CLOSE_DELAY {
                self.0.insert(id, absent);
            }
        }
    }

    /// Returns the open problems, the most urgent first.
    pub fn open(&self) -> Vec<&Problem> {
        let mut open: Vec<_> = self.0.values().filter(|it| it.is_open).map(|it| &it.problem).collect();
        open.sort_by_key(|problem| (problem.severity, problem.object.kind, &problem.object.name));
        open
    }

    /// Returns the reporters of some problems, as a [`Snapshot`] has them.
    pub fn reporters<'a>(
        &self,
        problems: impl IntoIterator<Item = &'a Problem>,
    ) -> BTreeMap<String, Vec<String>> {
        let tracked = problems.into_iter().filter_map(|problem| self.0.get(&problem.id));
        tracked
            .map(|it| (it.problem.id.clone(), it.reporters.iter().map(NodeId::to_string).collect()))
            .collect()
    }
}

#[cfg(test)]
mod tests {
    use problem::{Object, Remedy, Severity};

    use super::*;

    /// Each character is a second in which the problem is detected (`x`), absent (`.`) or unknown (`?`). Returns for each
    /// the start of the open problem.
    fn starts(delay_seconds: u64, timeline: &str) -> String {
        let mut tracker = Tracker::default();
        let detected = Detected::new(
            problem::Kind::NodeDown,
            Severity::Warning,
            Object::cluster(),
            "",
            Remedy::default(),
        )
        .delay(Duration::from_secs(delay_seconds));
        let step = |(second, state)| {
            let elapsed = Duration::from_secs(second);
            tracker.update(
                (state == 'x').then(|| detected.clone()),
                |_, _| state == '?',
                Timestamp(0).plus(elapsed),
                elapsed,
            );
            tracker.open().first().map_or(".".to_owned(), |problem| (problem.since / 1000).to_string())
        };
        (0..).zip(timeline.chars()).map(step).collect()
    }

    #[test]
    fn problems_open_after_their_delay_and_close_when_they_stay_absent() {
        assert_eq!(starts(0, ".xx...x"), ".111..6");
        assert_eq!(starts(0, ".x.x.x."), ".111111");
        assert_eq!(starts(2, "xx.xxxx"), ".....33");
        assert_eq!(starts(0, ".x???.."), ".11111.");
        assert_eq!(starts(2, ".x????x"), ".......");
    }
}
