//! Connection-based authentication: NTLM and Negotiate authenticate a connection, and not a request (RFC 4559 §6).
//!
//! From its first such credentials on, a client's connection has its own connections to backends, which end with it.
//! It also stays with the replicas that got the credentials, since the handshake takes several requests.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, MutexGuard, OnceLock, PoisonError};

use load_balancer::{Attempts, PoolMember, Unit};

use super::connection_pool::Scope;
use crate::port::Port;

/// The limit of replicas that a connection stays with. It needs one for each service that it has signed in to.
const TASKS_MAX: usize = 16;

static NEXT_ID: AtomicU64 = AtomicU64::new(0);

/// The backends that a client's connection is pinned to. Most clients have none.
#[derive(Default)]
pub(crate) struct Affinity(OnceLock<Box<AffinityState>>);

struct AffinityState {
    scope: Scope,
    /// The tasks that were sent credentials, the latest first.
    tasks: Mutex<Vec<String>>,
}

/// Returns `true` if a request has credentials that authenticate its connection.
pub(crate) fn authenticates_connection(fields: &http::HeaderMap) -> bool {
    fields.iter().any(|(name, value)| http1::authenticates_connection(name.as_str(), value.as_bytes()))
}

impl Affinity {
    /// Stops sharing connections. Called before a connection is chosen for credentials.
    pub(super) fn isolate(&self) {
        self.0.get_or_init(|| {
            let scope = Scope::Client(NEXT_ID.fetch_add(1, Ordering::Relaxed));
            Box::new(AffinityState { scope, tasks: Mutex::default() })
        });
    }

    pub(super) fn is_isolated(&self) -> bool {
        self.0.get().is_some()
    }

    /// Records the backend that gets the credentials.
    pub(super) fn pin_to(&self, member: &PoolMember) {
        let Some(mut tasks) = self.tasks() else { return };
        tasks.retain(|task| *task != member.backend.task);
        tasks.insert(0, member.backend.task.clone());
        tasks.truncate(TASKS_MAX);
    }

    pub(super) fn scope(&self, port: &Port) -> Scope {
        self.0.get().map_or(Scope::Shared(port.namespace()), |state| state.scope)
    }

    /// Returns the result of `find` for the latest task that has one.
    pub(super) fn find_task<T>(&self, find: impl Fn(&[u8]) -> Option<T>) -> Option<T> {
        self.tasks()?.iter().find_map(|task| find(task.as_bytes()))
    }

    /// Returns the attempts of a request to a port without routes.
    pub(super) fn attempts(&self, port: &Port) -> Attempts {
        let member = self.find_task(|task| port.upstream.sticky_member(task));
        member.as_deref().map_or(Attempts::new(Unit::Request), Attempts::sticky)
    }

    fn tasks(&self) -> Option<MutexGuard<'_, Vec<String>>> {
        Some(self.0.get()?.tasks.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl Drop for AffinityState {
    fn drop(&mut self) {
        super::close_scope(self.scope);
    }
}
