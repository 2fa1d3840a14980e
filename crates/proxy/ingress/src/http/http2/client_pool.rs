//! The pool of connections to backends for requests of HTTP/2 clients, one per worker thread.

use std::cell::RefCell;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use load_balancer::{HttpVersion, PoolMember};
use tokio::sync::{Mutex, OwnedMutexGuard};

use super::backend_connection::Http2Connection;
use super::sender::{Http1Connection, Sender};
use crate::http::connection_pool::{AGE_MAX_WITHOUT_RETRY, Retry};
use crate::http::early_expiry::EarlyExpiry;
use crate::port::Namespace;
use crate::virtual_ip;

/// The limit of the idle time of a connection, except for the first one of HTTP/2.
const AGE_MAX: Duration = Duration::from_secs(30);
/// The time for which a backend that has not answered the version probe is presumed to speak HTTP/1.
const PRESUMPTION_TIME: Duration = Duration::from_secs(1);

thread_local! {
    static SENDERS: RefCell<HashMap<(Namespace, u64), Senders>> = RefCell::default();
}

/// The connections to one backend.
struct Senders {
    member: Arc<PoolMember>,
    /// HTTP/2 connections; a further one is opened when all are at the backend's limit of streams.
    shared: Vec<Http2Connection>,
    /// HTTP/1 connections; the most recently used one is last.
    idle: Vec<(Http1Connection, Instant)>,
    expiry: EarlyExpiry,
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
    namespace: Namespace,
    member: &PoolMember,
    retry: Retry,
    http_version: HttpVersion,
) -> Option<Sender> {
    let age_max = if retry == Retry::Allowed { AGE_MAX } else { AGE_MAX_WITHOUT_RETRY };
    SENDERS.with_borrow_mut(|senders| {
        let senders = senders.get_mut(&(namespace, member.id))?;
        if http_version == HttpVersion::Http2 {
            return senders.shared.iter_mut().find_map(Http2Connection::reserve).map(Sender::Http2);
        }
        // The most recently used one is last; older ones stay for requests that may be repeated.
        while let Some((sender, _)) = senders.idle.pop_if(|(_, since)| since.elapsed() < age_max) {
            if sender.is_ready() {
                return Some(Sender::Http1(sender));
            }
        }
        None
    })
}

/// Adds an HTTP/2 connection to the pool.
pub(super) fn share(namespace: Namespace, member: &Arc<PoolMember>, connection: Http2Connection) {
    keep(namespace, member, |senders| {
        senders.shared.retain_mut(Http2Connection::is_open);
        senders.shared.push(connection);
    });
}

/// Returns an HTTP/1 connection to the pool, once its response has ended.
pub(super) fn put_back(namespace: Namespace, member: Arc<PoolMember>, mut sender: Http1Connection) {
    let key = (namespace, member.id);
    let put = move |sender| {
        keep(namespace, &member, |senders| {
            senders.idle.push((sender, Instant::now()));
            senders.expiry.restart(&member, move || close_idle(key));
        })
    };
    // A short response has ended already, and needs no task.
    if sender.is_ready() {
        return put(sender);
    }
    tokio::spawn(async move {
        if sender.ready().await.is_ok() {
            put(sender);
        }
    });
}

fn close_idle(key: (Namespace, u64)) {
    SENDERS.with_borrow_mut(|senders| {
        if let Some(senders) = senders.get_mut(&key) {
            senders.idle.clear();
        }
    });
}

/// Records that a backend has closed a version probe without an answer.
pub(super) fn record_failed_probe(namespace: Namespace, member: &Arc<PoolMember>) {
    keep(namespace, member, |senders| senders.probe_failed_at = Some(Instant::now()));
}

/// Returns `true` if a version probe has failed so recently that it is not repeated yet.
pub(super) fn has_probe_failed(namespace: Namespace, member: &PoolMember) -> bool {
    SENDERS.with_borrow(|senders| senders.get(&(namespace, member.id)).is_some_and(Senders::has_probe_failed))
}

impl Senders {
    fn new(member: &Arc<PoolMember>) -> Senders {
        let (shared, idle) = (Vec::new(), Vec::new());
        Senders {
            member: member.clone(),
            shared,
            idle,
            expiry: EarlyExpiry::default(),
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
pub(super) async fn lock_connect(
    namespace: Namespace,
    member: &Arc<PoolMember>,
) -> OwnedMutexGuard<LastConnect> {
    let connect_lock = SENDERS.with_borrow_mut(|senders| {
        let senders = senders.entry((namespace, member.id)).or_insert_with(|| Senders::new(member));
        senders.connect_lock.clone()
    });
    connect_lock.lock_owned().await
}

fn keep(namespace: Namespace, member: &Arc<PoolMember>, keep: impl FnOnce(&mut Senders)) {
    let is_cleared = matches!(namespace, Namespace::Container(id) if !virtual_ip::has_connections(id));
    if is_cleared || member.is_draining() {
        return;
    }
    SENDERS.with_borrow_mut(|senders| {
        let entry = senders.entry((namespace, member.id));
        keep(entry.or_insert_with(|| Senders::new(member)));
    });
}

/// Closes expired connections and those to draining backends. Active requests go on.
pub(crate) fn trim() {
    SENDERS.with_borrow_mut(|senders| {
        senders.retain(|_, senders| {
            senders.shared.retain_mut(Http2Connection::is_open);
            while senders.shared.len() > 1 && senders.shared.pop_if(|last| last.is_idle(AGE_MAX)).is_some() {}
            senders.idle.retain(|(sender, since)| sender.is_ready() && since.elapsed() < AGE_MAX);
            let is_used = Arc::strong_count(&senders.connect_lock) > 1 || senders.has_probe_failed();
            let is_empty = senders.shared.is_empty() && senders.idle.is_empty() && !is_used;
            !senders.member.is_draining() && !is_empty
        });
    });
}

/// Closes the idle connections of a namespace.
pub(crate) fn clear_namespace(namespace: Namespace) {
    // The pool is gone once the thread ends.
    let _ = SENDERS.try_with(|senders| senders.borrow_mut().retain(|key, _| key.0 != namespace));
}

/// Closes all idle connections.
pub(crate) fn clear() {
    SENDERS.take();
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpStream;

    use super::*;
    use crate::Backend;

    #[tokio::test]
    async fn request_that_cannot_be_repeated_needs_a_connection_used_just_before() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let member =
            load_balancer::BackendRegistry::default().register(Backend::new(address, "t"), &Arc::default());
        let stream = TcpStream::connect(address).await.unwrap();
        let sender = Sender::handshake(Namespace::Worker, &member, stream, HttpVersion::Http1).await.unwrap();
        let Sender::Http1(mut sender) = sender else { panic!("an HTTP/1 connection") };
        sender.ready().await.unwrap();
        let since = Instant::now().checked_sub(Duration::from_secs(5)).unwrap();

        keep(Namespace::Worker, &member, |senders| senders.idle.push((sender, since)));

        assert!(take(Namespace::Worker, &member, Retry::Forbidden, HttpVersion::Http1).is_none());
        assert!(take(Namespace::Worker, &member, Retry::Allowed, HttpVersion::Http1).is_some());
    }
}
