//! Leases of tasks with fencing: a task runs only while managers have lately confirmed that it should.
//!
//! A manager grants a request only after it has sent every order to stop that was committed before. A lease is counted
//! from the time of the request. It therefore expires at most one timeout after such an order, even if that order never
//! arrives, and the scheduler can rely on that time. A grant also shows that the managers had a quorum after the request.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use file_system::atomic::SyncMode;
use file_system::{FileSystem, unblock};
use model::{TaskId, Timestamp};
use tokio::sync::{oneshot, watch};
use tokio::task::JoinSet;
use tokio::time::Instant;

use crate::runtime::TaskAssignment;

/// The interval of requests, and the longest sleep of a lease: timers stand still while a host is suspended.
const RENEWAL_INTERVAL: Duration = Duration::from_secs(1);
/// The number of requests whose grants are awaited. A later grant is worth more anyway.
const REQUESTS_MAX: usize = 16;

/// The time of a request on both clocks. The monotonic one misses a suspension, and the other one can be set back.
#[derive(Debug, Clone, Copy)]
struct RequestTime {
    monotonic: Instant,
    wall: Timestamp,
}

/// The lease of one task.
#[derive(Debug, Clone)]
pub(crate) struct Lease {
    timeout: Duration,
    /// The last request that was granted while the task should run.
    granted: watch::Receiver<Option<RequestTime>>,
    clock: fn() -> Timestamp,
}

impl Lease {
    pub fn timeout(&self) -> Duration {
        self.timeout
    }

    /// Returns `true` if the task may run.
    pub fn is_valid(&self) -> bool {
        self.age() < self.timeout
    }

    /// Returns the time since the lease has expired.
    pub fn overdue(&self) -> Duration {
        self.age().saturating_sub(self.timeout)
    }

    /// Waits until a lease has expired, or forever if there is none.
    pub async fn expired(lease: Option<&Self>) {
        let Some(lease) = lease else {
            return std::future::pending().await;
        };
        while lease.is_valid() {
            tokio::time::sleep(lease.timeout.saturating_sub(lease.age()).min(RENEWAL_INTERVAL)).await;
        }
    }

    /// A lease of which no grant is known may have expired at any time.
    fn age(&self) -> Duration {
        let granted = *self.granted.borrow();
        granted.map_or(Duration::MAX, |time| {
            time.monotonic.elapsed().max((self.clock)().duration_since(time.wall))
        })
    }
}

/// The leases of a node. They are stored, so that a restart of the daemon neither ends nor extends them.
pub(crate) struct Leases {
    file_system: Arc<dyn FileSystem>,
    path: PathBuf,
    clock: fn() -> Timestamp,
    /// The leases of the tasks that have not ended.
    tasks: BTreeMap<TaskId, watch::Sender<Option<RequestTime>>>,
    /// Those of them that should not stop, and are therefore renewed.
    desired: BTreeSet<TaskId>,
    /// The stored times of tasks without a runner yet.
    stored: BTreeMap<TaskId, Timestamp>,
    /// The tasks that the journal may lack. They get no lease, since a restarted agent would not stop them.
    unjournaled: BTreeSet<TaskId>,
    /// Those of them that the current write of the journal has.
    journaling: BTreeSet<TaskId>,
    /// Those that wait for a quorum, each with the first request whose grant counts.
    quorum_checks: Vec<(u64, oneshot::Sender<()>)>,
    requests: VecDeque<(u64, RequestTime)>,
    last_sequence: u64,
    next_request_at: Instant,
    writing: JoinSet<()>,
}

impl Leases {
    /// Reads the stored leases. Those that cannot be read have expired.
    pub fn open(file_system: Arc<dyn FileSystem>, dir: &Path, clock: fn() -> Timestamp) -> Self {
        let path = dir.join("agent.leases");
        let text = String::from_utf8(file_system.read(&path).unwrap_or_default()).unwrap_or_default();
        let parse = |line: &str| {
            let (task, time) = line.split_once(' ')?;
            Some((task.parse().ok()?, Timestamp(time.parse().ok()?)))
        };
        Self {
            file_system,
            path,
            clock,
            tasks: BTreeMap::new(),
            desired: BTreeSet::new(),
            stored: text.lines().filter_map(parse).collect(),
            unjournaled: BTreeSet::new(),
            journaling: BTreeSet::new(),
            quorum_checks: Vec::new(),
            requests: VecDeque::new(),
            last_sequence: 0,
            next_request_at: Instant::now(),
            writing: JoinSet::new(),
        }
    }

    /// Returns the lease of a task, if its service has fencing.
    pub fn add(&mut self, assignment: &TaskAssignment) -> Option<Lease> {
        let timeout = assignment.spec.service_labels.extensions().fencing_timeout?;
        let (task, now) = (assignment.task.id, (self.clock)());
        if assignment.log_index != 0 {
            self.unjournaled.insert(task);
        }
        let stored = self.stored.remove(&task).filter(|wall| *wall <= now).and_then(|wall| {
            Some(RequestTime { monotonic: Instant::now().checked_sub(now.duration_since(wall))?, wall })
        });
        let (sender, granted) = watch::channel(stored);
        self.tasks.insert(task, sender);
        self.desired.insert(task);
        self.renew_now();
        Some(Lease { timeout, granted, clock: self.clock })
    }

    /// Ends the renewal of all other leases, which then expire.
    pub fn retain(&mut self, is_desired: impl Fn(&TaskId) -> bool) {
        self.desired.retain(is_desired);
    }

    /// Records that a write of the journal begins, with all tasks so far.
    pub fn begin_journal_write(&mut self) {
        self.journaling.clone_from(&self.unjournaled);
    }

    /// Records that this write has succeeded.
    pub fn confirm_journal_write(&mut self) {
        for task in std::mem::take(&mut self.journaling) {
            self.unjournaled.remove(&task);
            self.renew_now();
        }
    }

    /// Completes the sender when a later request is granted.
    pub fn check_quorum(&mut self, has_quorum: oneshot::Sender<()>) {
        self.quorum_checks.push((self.last_sequence + 1, has_quorum));
        self.renew_now();
    }

    /// Makes the next request due at once.
    pub fn renew_now(&mut self) {
        self.next_request_at = Instant::now();
    }

    /// Waits until a request is due, and returns its sequence number. It is cancel-safe.
    pub async fn next_request(&mut self) -> u64 {
        self.tasks.retain(|_, sender| !sender.is_closed());
        self.desired.retain(|task| self.tasks.contains_key(task));
        self.quorum_checks.retain(|(_, has_quorum)| !has_quorum.is_closed());
        if self.desired.is_empty() && self.quorum_checks.is_empty() {
            return std::future::pending().await;
        }
        tokio::time::sleep_until(self.next_request_at).await;
        let time = RequestTime { monotonic: Instant::now(), wall: (self.clock)() };
        self.next_request_at = time.monotonic + RENEWAL_INTERVAL;
        self.last_sequence += 1;
        if self.requests.len() == REQUESTS_MAX {
            self.requests.pop_front();
        }
        self.requests.push_back((self.last_sequence, time));
        self.last_sequence
    }

    /// Renews the leases of the tasks that should still run.
    pub fn grant(&mut self, sequence: u64) {
        let Some(position) = self.requests.iter().position(|(request, _)| *request == sequence) else {
            return;
        };
        let (_, time) = self.requests[position];
        self.requests.drain(..=position);
        for sender in self.desired.difference(&self.unjournaled).filter_map(|task| self.tasks.get(task)) {
            sender.send_replace(Some(time));
        }
        for (_, has_quorum) in self.quorum_checks.extract_if(.., |(first, _)| *first <= sequence) {
            let _has_given_up = has_quorum.send(());
        }
        // A manager drops the requests that arrive while it handles one.
        if !self.quorum_checks.is_empty() {
            self.renew_now();
        }
        if !self.tasks.is_empty() {
            self.store();
        }
    }

    /// Starts to write the leases, unless a write is still in progress. Older ones only expire earlier.
    fn store(&mut self) {
        while self.writing.try_join_next().is_some() {}
        if !self.writing.is_empty() {
            return;
        }
        let granted = self.tasks.iter().filter_map(|(task, sender)| Some((task, (*sender.borrow())?.wall)));
        let text: String = granted.map(|(task, time)| format!("{task} {}\n", time.0)).collect();
        let (file_system, path) = (self.file_system.clone(), self.path.clone());
        self.writing.spawn(async move {
            let files = file_system.clone();
            // No container survives a power loss, so that the file needs no sync.
            let write = move || {
                file_system::atomic::replace_in(&*files, &path, text.as_bytes(), 0o666, SyncMode::None)
            };
            if let Err(error) = unblock(&*file_system, write).await {
                tracing::debug!(error = %error.source, "could not store the leases of tasks");
            }
        });
    }
}

#[cfg(test)]
mod tests;
