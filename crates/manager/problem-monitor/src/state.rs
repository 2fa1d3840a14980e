//! What this manager knows about problems.

use std::sync::Arc;
use std::time::Duration;

use problem::{Detected, ProblemList};
use tokio::sync::watch;

use crate::Snapshot;
use crate::notification::Transport;
use crate::outbox::Outbox;

/// The time after which a follower is told that nothing has changed.
const LONG_POLL: Duration = Duration::from_secs(1);

/// The problems on this host. It outlives a manager.
pub struct ProblemState {
    list: watch::Sender<Arc<ProblemList>>,
    pub(crate) snapshot: watch::Sender<Arc<Snapshot>>,
    pub(crate) delivery_problem: watch::Sender<Option<Detected>>,
    /// That of the notifier, once it runs.
    pub(crate) transport: watch::Sender<Option<Arc<dyn Transport>>>,
}

impl Default for ProblemState {
    fn default() -> Self {
        Self {
            list: watch::Sender::new(Arc::new(unchecked())),
            snapshot: watch::Sender::default(),
            delivery_problem: watch::Sender::default(),
            transport: watch::Sender::default(),
        }
    }
}

impl ProblemState {
    pub fn list(&self) -> Arc<ProblemList> {
        self.list.borrow().clone()
    }

    /// Returns the list, now and after each change.
    pub fn subscribe(&self) -> watch::Receiver<Arc<ProblemList>> {
        self.list.subscribe()
    }

    /// Waits until this manager has no quorum, and returns its list.
    pub async fn wait_for_lost_quorum(&self) -> Arc<ProblemList> {
        self.subscribe().wait_for(|list| list.is_quorum_lost).await.expect("the sender is borrowed").clone()
    }

    /// Returns what a leader has last recorded about its notifications.
    pub fn outbox(&self) -> Outbox {
        self.snapshot.borrow().outbox.clone()
    }

    /// Records the notifications for later leaders. A follower's next copy overwrites them.
    pub fn set_outbox(&self, outbox: Outbox) {
        self.update(|snapshot| snapshot.outbox = outbox);
    }

    /// Sets the problem of a webhook that fails, which is listed while this manager leads.
    pub fn set_delivery_problem(&self, problem: Option<Detected>) {
        self.delivery_problem.send_replace(problem);
    }

    /// Waits for a snapshot with another version than a follower knows; `None` if there is none for a while.
    pub async fn next_snapshot(&self, known: Option<u64>) -> Option<Arc<Snapshot>> {
        let mut snapshots = self.snapshot.subscribe();
        let next = snapshots.wait_for(|snapshot| Some(snapshot.version) != known);
        Some(tokio::time::timeout(LONG_POLL, next).await.ok()?.ok()?.clone())
    }

    /// Changes the snapshot, and with it its version.
    pub(crate) fn update(&self, change: impl FnOnce(&mut Snapshot)) {
        self.snapshot.send_if_modified(|current| {
            let mut next = Snapshot::clone(current);
            change(&mut next);
            let differs = next != **current;
            next.version += u64::from(differs);
            *current = Arc::new(next);
            differs
        });
    }

    pub(crate) fn publish(&self, list: ProblemList) {
        if *self.list() != list {
            self.list.send_replace(Arc::new(list));
        }
    }
}

/// Returns the list of a host whose controller does not run.
pub(crate) fn unchecked() -> ProblemList {
    ProblemList { incomplete: "this manager is starting or stopping".to_owned(), ..ProblemList::default() }
}
