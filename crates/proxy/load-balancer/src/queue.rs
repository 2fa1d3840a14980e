//! The queue of a service: requests and connections that wait for a replica, first in, first out.
//!
//! Whoever frees or adds capacity picks backends for the waiting clients, so that no new client can overtake them.
//! Clients that can use the same backends form a subqueue. Only the first of each subqueue is examined, and one that has to
//! wait, such as the sticky clients of a busy replica, does not block the others.

use std::collections::BTreeMap;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicU64, AtomicUsize};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use tokio::sync::oneshot;
use tokio::time::{Instant, timeout_at};

use crate::pool::{Position, Preference};
use crate::{Attempts, BackendGuard, HeldServices, PickError, Service, TriedBackends, Unit, Upstream, lock};

/// The interval at which a waiting client looks for backends whose ejection has ended, since nothing announces that.
const RECHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The places beyond the length of the queue for clients whose backend has failed. They were admitted before.
const FAILOVER_PLACES: usize = 1024;

/// The reason for which a client gets no backend.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Rejection {
    /// There is no backend to wait for.
    NoBackend,
    QueueFull,
    QueueTimeout,
}

#[derive(Debug, Default)]
pub(crate) struct Queue {
    pub(crate) service_id: String,
    held: Arc<HeldServices>,
    state: Mutex<State>,
    /// The number of waiters, for reading without the lock.
    length: AtomicUsize,
    next_sequence: AtomicU64,
    pub(crate) overflows: AtomicU64,
    pub(crate) timeouts: AtomicU64,
}

#[derive(Debug, Default)]
struct State {
    /// No subqueue is empty.
    subqueues: BTreeMap<SubqueueKey, BTreeMap<Rank, Waiter>>,
    /// The service is among the [`HeldServices`].
    is_held: bool,
}

/// What determines the backends that a client can use.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct SubqueueKey {
    /// The memory address of the upstream, which its waiters keep alive.
    upstream_id: usize,
    unit: Unit,
    preference: Preference,
    tried: TriedBackends,
}

/// The order of the queue. Clients whose backend has failed come first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    is_new: bool,
    sequence: u64,
}

#[derive(Debug)]
struct Waiter {
    upstream: Arc<Upstream>,
    sender: oneshot::Sender<Outcome>,
}

type Outcome = Result<BackendGuard, Rejection>;

/// A place in the queue, which is given up when this is dropped.
struct QueueGuard<'s> {
    service: &'s Service,
    key: SubqueueKey,
    rank: Rank,
    is_measured: bool,
}

impl Attempts {
    /// Waits in the queue of the service for a backend that was not tried. Dropping the future leaves the queue.
    pub async fn wait(&mut self, upstream: &Arc<Upstream>) -> Result<BackendGuard, Rejection> {
        let service = upstream.pool().service.clone();
        let (queue, policy) = (&service.queue, service.policy());
        let deadline = *self.deadline.get_or_insert_with(|| Instant::now() + policy.queue_timeout);
        let upstream_id = Arc::as_ptr(upstream).addr();
        let key =
            SubqueueKey { upstream_id, unit: self.unit, preference: self.preference, tried: self.tried };
        let rank = Rank { is_new: !self.had_backend, sequence: queue.next_sequence.fetch_add(1, Relaxed) };
        let length_max = usize::from(policy.queue_length) + if rank.is_new { 0 } else { FAILOVER_PLACES };
        let (sender, mut receiver) = oneshot::channel();
        let _queued =
            QueueGuard { service: &service, key, rank, is_measured: service.begin_measurement(self.unit) };
        queue.enter(key, rank, Waiter { upstream: upstream.clone(), sender }, length_max);
        loop {
            match timeout_at(deadline.min(Instant::now() + RECHECK_INTERVAL), &mut receiver).await {
                Ok(outcome) => {
                    return outcome.unwrap_or(Err(Rejection::NoBackend)).inspect(|guard| self.record(guard));
                }
                Err(_) if Instant::now() < deadline => queue.dispatch(),
                Err(_) => {
                    queue.timeouts.fetch_add(1, Relaxed);
                    return Err(Rejection::QueueTimeout);
                }
            }
        }
    }
}

impl Queue {
    pub(crate) fn new(service_id: &str, held: Arc<HeldServices>) -> Queue {
        Queue { service_id: service_id.to_owned(), held, ..Queue::default() }
    }

    pub(crate) fn length(&self) -> usize {
        self.length.load(Relaxed)
    }

    pub(crate) fn count(&self, unit: Unit) -> usize {
        let state = lock(&self.state);
        state.subqueues.iter().filter(|(key, _)| key.unit == unit).map(|(_, waiters)| waiters.len()).sum()
    }

    /// Gives backends to as many waiters as possible. Called after each change that may allow that.
    pub(crate) fn dispatch(&self) {
        notify(self.update(|state| self.assign(state)));
    }

    fn enter(&self, key: SubqueueKey, rank: Rank, waiter: Waiter, length_max: usize) {
        notify(self.update(|state| {
            state.subqueues.entry(key).or_default().insert(rank, waiter);
            let mut outcomes = self.assign(state);
            if state.length() > length_max
                && let Some(waiter) = state.remove(&key, rank)
            {
                self.overflows.fetch_add(1, Relaxed);
                outcomes.push((waiter, Err(Rejection::QueueFull)));
            }
            outcomes
        }));
    }

    /// Removes the waiters that need not wait any longer, in their order.
    fn assign(&self, state: &mut State) -> Vec<(Waiter, Outcome)> {
        let mut outcomes = Vec::new();
        let mut heads = BTreeMap::new();
        heads.extend(state.subqueues.keys().filter_map(|key| state.head(key)));
        while let Some((rank, key)) = heads.pop_first() {
            let Some(outcome) = self.pick(&state.subqueues[&key][&rank].upstream, &key) else { continue };
            outcomes.push((state.remove(&key, rank).expect("the waiter was just read"), outcome));
            heads.extend(state.head(&key));
        }
        outcomes
    }

    /// Returns `None` if the subqueue has to wait.
    fn pick(&self, upstream: &Upstream, key: &SubqueueKey) -> Option<Outcome> {
        loop {
            let pool = upstream.pool();
            // The port was removed, or belongs to another service by now.
            if !std::ptr::eq(&pool.service.queue, self) {
                return Some(Err(Rejection::NoBackend));
            }
            match pool.pick(key.unit, key.preference, &key.tried, Position::First) {
                Ok(Some(guard)) => return Some(Ok(guard)),
                Ok(None) => {}
                Err(PickError::NoBackend) => return Some(Err(Rejection::NoBackend)),
                Err(PickError::Busy) => return None,
            }
        }
    }

    /// Changes the state, and publishes what is derived from it.
    fn update<T>(&self, change: impl FnOnce(&mut State) -> T) -> T {
        let mut state = lock(&self.state);
        let result = change(&mut state);
        self.length.store(state.length(), Relaxed);
        let mut heads = state.subqueues.values().filter_map(BTreeMap::first_key_value);
        let is_held = heads.any(|(_, waiter)| !waiter.upstream.has_backends());
        match (std::mem::replace(&mut state.is_held, is_held), is_held) {
            (false, true) => self.held.insert(&self.service_id),
            (true, false) => self.held.remove(&self.service_id),
            (false, false) | (true, true) => {}
        }
        result
    }
}

/// Wakes waiters. The queue must be unlocked: the backend of a client that has just left is dispatched again.
fn notify(outcomes: Vec<(Waiter, Outcome)>) {
    for (waiter, outcome) in outcomes {
        drop(waiter.sender.send(outcome));
    }
}

impl State {
    fn length(&self) -> usize {
        self.subqueues.values().map(BTreeMap::len).sum()
    }

    fn head(&self, key: &SubqueueKey) -> Option<(Rank, SubqueueKey)> {
        Some((*self.subqueues.get(key)?.first_key_value()?.0, *key))
    }

    fn remove(&mut self, key: &SubqueueKey, rank: Rank) -> Option<Waiter> {
        let waiters = self.subqueues.get_mut(key)?;
        let waiter = waiters.remove(&rank);
        if waiters.is_empty() {
            self.subqueues.remove(key);
        }
        waiter
    }
}

impl Drop for QueueGuard<'_> {
    fn drop(&mut self) {
        self.service.queue.update(|state| state.remove(&self.key, self.rank));
        if self.is_measured {
            self.service.end_measurement();
        }
    }
}
