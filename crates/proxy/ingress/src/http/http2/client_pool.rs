//! The pool of HTTP/2 connections to backends, one per worker thread. HTTP/1 connections are in the pool that HTTP/1
//! clients use.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use load_balancer::{HttpVersion, PoolMember};
use tokio::sync::{Mutex, OwnedMutexGuard};

use super::backend_connection::Http2Connection;
use super::sender::Sender;
use crate::http::connection_pool::{self, Retry, Scope};
use crate::port::Namespace;
use crate::virtual_ip;

/// The limit of the idle time of a connection, except for the first one.
const AGE_MAX: Duration = Duration::from_secs(30);
/// The time for which a backend that has not answered the version probe is presumed to speak HTTP/1.
const PRESUMPTION_TIME: Duration = Duration::from_secs(1);

thread_local! {
    static SENDERS: RefCell<BTreeMap<(Scope, u64), Senders>> = RefCell::default();
}

/// The connections to one backend.
struct Senders {
    member: Arc<PoolMember>,
    /// HTTP/2 connections; a further one is opened when all are at the backend's limit of streams.
    shared: Vec<Http2Connection>,
    /// Held while connecting, unless the backend speaks HTTP/1: others may share the new connection.
    connect_lock: Arc<Mutex<LastConnect>>,
    /// The time at which the backend last closed a version probe without an answer.
    probe_failed_at: Option<Instant>,
}

/// The outcome of the last attempt to connect to a backend.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(super) enum LastConnect {
    #[default]
    Succeeded,
    Failed,
}

/// Takes an open connection out of the pool, or shares one. Without a retry, an HTTP/1 connection must have been
/// used just before, so that the backend is not about to close it.
pub(super) fn take(
    scope: Scope,
    member: &PoolMember,
    retry: Retry,
    http_version: HttpVersion,
) -> Option<Sender> {
    let key = (scope, member.id);
    if http_version == HttpVersion::Http2 {
        return SENDERS.with_borrow_mut(|senders| {
            senders.get_mut(&key)?.shared.iter_mut().find_map(Http2Connection::reserve).map(Sender::Http2)
        });
    }
    // Connections of HTTP/1 clients must not replace the probe: the backend may speak both versions.
    let is_probed = member.http_version().is_some()
        || SENDERS.with_borrow(|senders| senders.get(&key).is_some_and(|it| it.probe_failed_at.is_some()));
    is_probed.then(|| connection_pool::take(scope, member, retry))?.map(Sender::Http1)
}

/// Adds an HTTP/2 connection to the pool.
pub(super) fn share(scope: Scope, member: &Arc<PoolMember>, connection: Http2Connection) {
    keep(scope, member, |senders| {
        senders.shared.retain_mut(Http2Connection::is_open);
        senders.shared.push(connection);
    });
}

/// Records that a backend has closed a version probe without an answer.
pub(super) fn record_failed_probe(scope: Scope, member: &Arc<PoolMember>) {
    keep(scope, member, |senders| senders.probe_failed_at = Some(Instant::now()));
}

/// Returns `true` if a version probe has failed so recently that it is not repeated yet.
pub(super) fn has_probe_failed(scope: Scope, member: &PoolMember) -> bool {
    SENDERS.with_borrow(|senders| senders.get(&(scope, member.id)).is_some_and(Senders::has_probe_failed))
}

impl Senders {
    fn new(member: &Arc<PoolMember>) -> Senders {
        Senders {
            member: member.clone(),
            shared: Vec::new(),
            connect_lock: Arc::default(),
            probe_failed_at: None,
        }
    }

    fn has_probe_failed(&self) -> bool {
        self.probe_failed_at.is_some_and(|since| since.elapsed() < PRESUMPTION_TIME)
    }
}

/// Waits for the right to connect to a backend: a burst of requests opens a single connection if that can carry them
/// all.
pub(super) async fn lock_connect(scope: Scope, member: &Arc<PoolMember>) -> OwnedMutexGuard<LastConnect> {
    let connect_lock = SENDERS.with_borrow_mut(|senders| {
        let senders = senders.entry((scope, member.id)).or_insert_with(|| Senders::new(member));
        senders.connect_lock.clone()
    });
    connect_lock.lock_owned().await
}

fn keep(scope: Scope, member: &Arc<PoolMember>, keep: impl FnOnce(&mut Senders)) {
    let is_cleared =
        matches!(scope, Scope::Shared(Namespace::Container(id)) if !virtual_ip::has_connections(id));
    if is_cleared || member.is_draining() {
        return;
    }
    SENDERS.with_borrow_mut(|senders| {
        let entry = senders.entry((scope, member.id));
        keep(entry.or_insert_with(|| Senders::new(member)));
    });
}

/// Closes expired connections and those to draining backends. Active requests go on.
pub(crate) fn trim() {
    SENDERS.with_borrow_mut(|senders| {
        senders.retain(|(scope, _), senders| {
            senders.shared.retain_mut(Http2Connection::is_open);
            while senders.shared.len() > 1 && senders.shared.pop_if(|last| last.is_idle(AGE_MAX)).is_some() {}
            let uses_http1 =
                senders.probe_failed_at.is_some() && connection_pool::has_idle(*scope, &senders.member);
            let is_used = Arc::strong_count(&senders.connect_lock) > 1 || senders.has_probe_failed();
            let is_empty = senders.shared.is_empty() && !uses_http1 && !is_used;
            !senders.member.is_draining() && !is_empty
        });
    });
}

/// Closes the idle connections of a scope.
pub(crate) fn clear_scope(scope: Scope) {
    // The pool is gone once the thread ends.
    let _ = SENDERS.try_with(|senders| {
        senders.borrow_mut().extract_if((scope, 0)..=(scope, u64::MAX), |_, _| true).for_each(drop)
    });
}

/// Closes all idle connections.
pub(crate) fn clear() {
    SENDERS.take();
}
