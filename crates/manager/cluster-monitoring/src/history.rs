//! The changes of the cluster state in the last hour.

use std::collections::{BTreeMap, VecDeque};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use model::{ServiceId, Timestamp};
use store::{Difference, Object, View};
use tokio::sync::watch;

use crate::EventLog;
use crate::change_record::{ChangeRecord, CompactEvent, line};
use crate::changes::{milliseconds, snapshot};

/// The time that is covered.
const DURATION: Duration = Duration::from_secs(60 * 60);
/// The time after which a segment begins. A reader gets at most this much more than it asked for.
const SEGMENT_DURATION: Duration = Duration::from_secs(5 * 60);
/// Changes within this time are combined.
const RESOLUTION: Duration = Duration::from_secs(1);
/// The limit for all changes as JSON. An update of 10,000 tasks takes about 15 MB.
const BYTES_MAX: usize = 64 << 20;
/// The size from which the next segment begins early, since only whole segments are removed.
const SEGMENT_BYTES_MAX: usize = BYTES_MAX / 4;
/// The number of tasks up to which a copy of the state is smaller than the objects that a full segment replaces.
const COPIED_TASKS_MAX: usize = 250_000;

/// The changes of the cluster state in the last hour, its latest events, and the restarts since the start of the manager.
#[derive(Debug, Default)]
pub struct StateHistory {
    state: Mutex<State>,
    events: EventLog,
}

#[derive(Debug, Default)]
struct State {
    segments: VecDeque<Segment>,
    restarts: BTreeMap<ServiceId, u64>,
}

/// A state, and the changes that follow it.
#[derive(Debug)]
struct Segment {
    began_at: Timestamp,
    initial: InitialState,
    records: Vec<Arc<ChangeRecord>>,
    bytes: usize,
}

/// The state at the beginning of a segment.
#[derive(Debug, Clone)]
enum InitialState {
    /// Shares its unchanged objects with later states.
    Shared(View),
    /// For a burst of changes, in which a view would keep most tasks and their indexes in memory a second time.
    Copied(Arc<CompactEvent>),
}

impl StateHistory {
    /// Records the states of a manager until it ends.
    pub async fn record(&self, views: watch::Receiver<View>, clock: fn() -> Timestamp) {
        tokio::join!(self.events.record(views.clone(), clock), self.record_changes(views, clock));
    }

    /// Returns the events of the cluster's objects.
    pub fn events(&self) -> &EventLog {
        &self.events
    }

    async fn record_changes(&self, mut views: watch::Receiver<View>, clock: fn() -> Timestamp) {
        let mut last = views.borrow_and_update().clone();
        self.begin(last.clone(), clock());
        while views.changed().await.is_ok() {
            tokio::time::sleep(RESOLUTION).await;
            let view = views.borrow_and_update().clone();
            self.add(&last, &view, clock());
            last = view;
        }
    }

    /// Forgets everything, and begins with a state.
    fn begin(&self, view: View, now: Timestamp) {
        let segment =
            Segment { began_at: now, initial: InitialState::Shared(view), records: Vec::new(), bytes: 0 };
        *self.state() = State { segments: [segment].into(), restarts: BTreeMap::new() };
    }

    fn add(&self, before: &View, after: &View, now: Timestamp) {
        let differences = store::differences(before, after);
        let record = ChangeRecord::new(&differences, milliseconds(now));
        let restarted = restarts(&differences, after);
        let mut state = self.state();
        restarted.into_iter().for_each(|service| *state.restarts.entry(service).or_default() += 1);
        state.restarts.retain(|service, _| after.service(*service).is_some());
        if let Some(record) = record
            && let Some(segment) = state.segments.back_mut()
        {
            segment.bytes += record.size_bytes;
            segment.records.push(Arc::new(record));
        }
        drop(state);
        self.rotate(after, now);
        self.state().remove_expired_segments(now);
    }

    /// Begins a segment if the last one is complete. Readers do not wait while the state is copied.
    fn rotate(&self, view: &View, now: Timestamp) {
        let Some(&Segment { began_at, bytes, .. }) = self.state().segments.back() else { return };
        let is_full = bytes >= SEGMENT_BYTES_MAX;
        if !is_full && now.duration_since(began_at) < SEGMENT_DURATION {
            return;
        }
        let initial = if is_full && view.task_count() <= COPIED_TASKS_MAX {
            InitialState::Copied(Arc::new(CompactEvent::snapshot(view, milliseconds(now))))
        } else {
            InitialState::Shared(view.clone())
        };
        self.state().segments.push_back(Segment { began_at: now, initial, records: Vec::new(), bytes: 0 });
    }

    /// Returns the changes since a time as lines of JSON. The first one is the complete state at that time or before, or
    /// the oldest one.
    pub fn since(&self, time: Timestamp) -> Vec<Arc<str>> {
        let state = self.state();
        let first = state.segments.partition_point(|segment| segment.began_at <= time).saturating_sub(1);
        let Some(segment) = state.segments.get(first) else { return Vec::new() };
        let (initial, began_at) = (segment.initial.clone(), segment.began_at);
        let records: Vec<Arc<ChangeRecord>> =
            state.segments.iter().skip(first).flat_map(|segment| &segment.records).cloned().collect();
        drop(state);
        let snapshot = match initial {
            InitialState::Shared(view) => line(&snapshot(&view, milliseconds(began_at))),
            InitialState::Copied(event) => event.line(),
        };
        [snapshot].into_iter().chain(records.iter().map(|record| record.line())).collect()
    }

    /// Returns how often tasks of each service were restarted, as far as this manager has seen it.
    pub(crate) fn restarts(&self) -> BTreeMap<ServiceId, u64> {
        self.state().restarts.clone()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    fn remove_expired_segments(&mut self, now: Timestamp) {
        while self.segments.get(1).is_some_and(|next| {
            let bytes: usize = self.segments.iter().map(|segment| segment.bytes).sum();
            now.duration_since(next.began_at) > DURATION || bytes > BYTES_MAX
        }) {
            self.segments.pop_front();
        }
    }
}

/// Returns the service of each task that has ended without a request. Tasks of jobs are meant to end.
fn restarts(differences: &[Difference], after: &View) -> Vec<ServiceId> {
    let ended = |difference: &Difference| {
        let Difference::Changed { before, after: Object::Task(task) } = difference else { return None };
        let Object::Task(former) = before else { return None };
        let has_ended = task.has_ended_unexpectedly() && !former.has_ended_unexpectedly();
        let is_job = || after.service(task.service).is_none_or(|service| service.spec.mode.is_job());
        (has_ended && !former.desired_state.is_stop() && !is_job()).then_some(task.service)
    };
    differences.iter().filter_map(ended).collect()
}

#[cfg(test)]
mod tests {
    use engine_json::extension::WatchEvent;
    use testkit::TestCluster;

    use super::*;

    fn at(minutes: i64) -> Timestamp {
        Timestamp(minutes * 60 * 1_000_000_000)
    }

    fn events(history: &StateHistory, since: Timestamp) -> Vec<WatchEvent> {
        history.since(since).iter().map(|line| serde_json::from_str(line).unwrap()).collect()
    }

    #[test]
    fn changes_follow_a_complete_state() {
        let states: Vec<TestCluster> =
            (1..=3).map(|replicas| TestCluster::parse(&format!("node a | web x{replicas}"))).collect();
        let history = StateHistory::default();
        history.begin(states[0].view.clone(), at(10));

        history.add(&states[0].view, &states[1].view, at(16));
        history.add(&states[1].view, &states[2].view, at(17));

        let replicas = |events: Vec<WatchEvent>| -> Vec<Option<u64>> {
            events.iter().map(|event| event.services.first().and_then(|service| service.replicas)).collect()
        };
        assert_eq!(replicas(events(&history, at(0))), [Some(1), Some(2), Some(3)]);
        assert_eq!(replicas(events(&history, at(20))), [Some(2), Some(3)]);
        assert!(events(&history, at(0))[0].is_snapshot);
    }

    #[test]
    fn history_covers_the_last_hour() {
        let states = [TestCluster::parse("web x1"), TestCluster::parse("web x2")];
        let history = StateHistory::default();
        history.begin(states[0].view.clone(), at(0));

        for minute in 1..=200 {
            let (before, after) = (minute % 2, (minute + 1) % 2);
            history.add(&states[before as usize].view, &states[after as usize].view, at(minute));
        }

        let first = events(&history, at(0))[0].time / 60_000;
        assert!((134..=140).contains(&first), "{first}");
    }

    #[test]
    fn segment_of_a_burst_has_the_complete_state_and_retains_no_task() {
        let view = testkit::notation::parse("node a | web x2 : 1→a running, 2 pending err=no");
        let task = Arc::downgrade(view.tasks().next().unwrap());
        let expected = line(&snapshot(&view, milliseconds(at(1))));
        let history = StateHistory::default();
        history.begin(View::default(), at(0));
        history.state().segments[0].bytes = SEGMENT_BYTES_MAX;

        history.add(&View::default(), &view, at(1));
        drop(view);

        assert_eq!(history.since(at(1)), [expected]);
        assert!(task.upgrade().is_none());
    }

    #[test]
    fn burst_within_one_segment_duration_is_bounded() {
        let (history, view) = (StateHistory::default(), View::default());
        history.begin(view.clone(), at(0));

        for _ in 0..30 {
            history.state().segments.back_mut().unwrap().bytes += BYTES_MAX / 10;
            history.add(&view, &view, at(0));
        }

        let bytes: usize = history.state().segments.iter().map(|segment| segment.bytes).sum();
        assert!((BYTES_MAX / 2..=BYTES_MAX).contains(&bytes), "{bytes}");
    }
}
