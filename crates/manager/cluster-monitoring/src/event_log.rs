//! The latest events of the cluster's objects, which are computed once and shared by all subscribers.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use engine_json::Event;
use model::Timestamp;
use problem::ProblemList;
use store::View;
use tokio::sync::watch;

use crate::event::event;
use crate::problem_event::OpenProblems;

/// The number of events that are kept, in about 4 MB. A subscriber that falls further behind misses events.
const EVENTS_MAX: usize = 4096;

/// The latest events of services, nodes, networks, secrets, configs and problems. Clones share the same state.
///
/// Events are not stored on disk. When a manager starts, it knows only the creation of the objects that exist.
#[derive(Debug, Clone, Default)]
pub struct EventLog {
    /// The view up to which events were computed. It has its own lock, so that subscribers do not wait for a computation.
    view: Arc<Mutex<Option<View>>>,
    entries: watch::Sender<Entries>,
}

#[derive(Debug, Default)]
struct Entries {
    latest: VecDeque<Entry>,
    /// The sequence number of the first of these.
    first: u64,
}

#[derive(Debug)]
struct Entry {
    event: Arc<Event>,
    /// Set if the object existed already in the first view.
    is_initial: bool,
}

/// Forgets the last view when a recording ends: the next manager may continue from a backup, at a lower index.
struct ViewGuard<'a>(&'a EventLog);

impl Drop for ViewGuard<'_> {
    fn drop(&mut self) {
        *self.0.view() = None;
    }
}

impl EventLog {
    /// Records the events of a manager until it ends.
    pub async fn record(&self, mut views: watch::Receiver<View>, clock: fn() -> Timestamp) {
        // The manager aborts this task when it stops.
        let _guard = ViewGuard(self);
        views.mark_changed();
        while views.changed().await.is_ok() {
            let view = views.borrow_and_update().clone();
            self.advance_to(&view, clock());
        }
    }

    /// Records the events of problems until the manager ends.
    pub async fn record_problems(
        &self,
        mut lists: watch::Receiver<Arc<ProblemList>>,
        clock: fn() -> Timestamp,
    ) {
        let mut open = OpenProblems::default();
        lists.mark_changed();
        while lists.changed().await.is_ok() {
            let list = lists.borrow_and_update().clone();
            let events = open.advance_to(&list, clock());
            self.entries.send_if_modified(|entries| entries.append(events, false));
        }
    }

    /// Adds the events up to a view, unless a later one was seen. The first view of a cluster replaces all events.
    pub fn advance_to(&self, view: &View, now: Timestamp) {
        let cluster_id = |view: &View| view.cluster().map(|cluster| cluster.id);
        let mut last = self.view();
        let before = last.as_ref().filter(|last| cluster_id(last) == cluster_id(view));
        if view.cluster().is_none() || before.is_some_and(|before| before.index() >= view.index()) {
            return;
        }
        let is_initial = before.is_none();
        let differences = store::named_object_differences(before.unwrap_or(&View::default()), view);
        let mut events: Vec<Event> =
            differences.iter().filter_map(|difference| event(difference, now)).collect();
        events.sort_by_key(|event| event.time_nano);
        self.entries.send_if_modified(|entries| entries.append(events, is_initial));
        *last = Some(view.clone());
    }

    /// Returns the kept events from `since` on, and a subscription to those that follow.
    pub fn subscribe(
        &self,
        since: Option<Timestamp>,
        now: Timestamp,
    ) -> (Vec<Arc<Event>>, EventSubscription) {
        let receiver = self.entries.subscribe();
        let entries = receiver.borrow();
        let past = since.into_iter().flat_map(|since| {
            entries.latest.iter().map(|entry| &entry.event).filter(move |event| event.time_nano >= since.0)
        });
        let (past, next) = (past.cloned().collect(), entries.first + entries.latest.len() as u64);
        drop(entries);
        (past, EventSubscription { entries: receiver, next, since: since.unwrap_or(now) })
    }

    fn view(&self) -> MutexGuard<'_, Option<View>> {
        self.view.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Entries {
    /// Appends events, and returns `true` if there are any.
    fn append(&mut self, events: Vec<Event>, is_initial: bool) -> bool {
        let has_events = !events.is_empty();
        if is_initial {
            self.first += self.latest.len() as u64;
            self.latest.clear();
        }
        for event in events {
            if self.latest.len() == EVENTS_MAX {
                self.latest.pop_front();
                self.first += 1;
            }
            self.latest.push_back(Entry { event: Arc::new(event), is_initial });
        }
        has_events
    }
}

/// A position in an [`EventLog`].
#[derive(Debug)]
pub struct EventSubscription {
    entries: watch::Receiver<Entries>,
    /// The sequence number of the next event.
    next: u64,
    /// The time before which the creation of initial objects is of no interest.
    since: Timestamp,
}

impl EventSubscription {
    /// Returns the next event, or `None` after the log was dropped. This method is cancel safe.
    pub async fn next(&mut self) -> Option<Arc<Event>> {
        loop {
            if let Some(event) = self.try_next() {
                return Some(event);
            }
            self.entries.changed().await.ok()?;
        }
    }

    fn try_next(&mut self) -> Option<Arc<Event>> {
        let entries = self.entries.borrow_and_update();
        self.next = self.next.max(entries.first);
        loop {
            let entry = entries.latest.get(usize::try_from(self.next - entries.first).ok()?)?;
            self.next += 1;
            if !entry.is_initial || entry.event.time_nano >= self.since.0 {
                return Some(Arc::clone(&entry.event));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use testkit::TestCluster;
    use testkit::notation::{self, NOW};

    use super::*;

    fn summary(event: Arc<Event>) -> String {
        format!("{} {} {}", event.kind, event.action, event.actor.attributes["name"])
    }

    fn received(subscription: &mut EventSubscription) -> Vec<String> {
        std::iter::from_fn(|| subscription.try_next()).map(summary).collect()
    }

    fn create(cluster: &mut TestCluster, names: impl IntoIterator<Item = String>) {
        let service = |name: String| model::Service { meta: Default::default(), ..notation::service(&name) };
        cluster.edit(|draft| names.into_iter().for_each(|name| draft.put(service(name))));
    }

    #[test]
    fn past_and_new_events_neither_overlap_nor_have_a_gap() {
        let (log, mut cluster) = (EventLog::default(), TestCluster::parse("node a"));
        let first_view = cluster.view.clone();
        log.advance_to(&first_view, NOW);
        create(&mut cluster, ["web".to_owned()]);
        log.advance_to(&cluster.view, NOW);

        let (past, mut subscription) = log.subscribe(Some(Timestamp(0)), NOW);
        let (recent, _) = log.subscribe(Some(NOW), NOW);
        cluster.edit(|draft| draft.delete(notation::service("web").id));
        log.advance_to(&cluster.view, NOW);
        log.advance_to(&first_view, NOW);

        assert_eq!(
            past.into_iter().map(summary).collect::<Vec<_>>(),
            ["node create a", "service create web"]
        );
        assert_eq!(recent.len(), 1);
        assert_eq!(received(&mut subscription), ["service remove web"]);
    }

    #[test]
    fn new_manager_reports_only_objects_created_since_the_subscription() {
        let (log, mut cluster) = (EventLog::default(), TestCluster::parse("node a | old"));
        let (_, mut subscription) = log.subscribe(None, NOW);
        create(&mut cluster, ["web".to_owned()]);

        log.advance_to(&cluster.view, NOW);

        assert_eq!(received(&mut subscription), ["service create web"]);
    }

    #[test]
    fn subscriber_that_falls_behind_gets_the_latest_events() {
        let (log, mut cluster) = (EventLog::default(), TestCluster::parse("node a"));
        log.advance_to(&cluster.view, NOW);
        let (_, mut subscription) = log.subscribe(None, NOW);

        create(&mut cluster, (0..=EVENTS_MAX).map(|number| format!("s{number:04}")));
        log.advance_to(&cluster.view, NOW);

        let events = received(&mut subscription);
        assert_eq!((events.len(), events[0].as_str()), (EVENTS_MAX, "service create s0001"));
    }
}
