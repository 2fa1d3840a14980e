//! The pool of idle keep-alive connections to backends, one per worker thread.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use crate::coarse_timer::Tick;
use load_balancer::PoolMember;
use tokio::net::TcpStream;

use super::early_expiry::EarlyExpiry;
use crate::port::Namespace;

/// The limit of the idle time. Servers close idle connections after 5 s (Node.js) to 75 s (nginx). An idempotent
/// request that meets a closed one is retried, so that the limit need not be below all of these.
const AGE_MAX: Duration = Duration::from_secs(30);
/// The limit for requests that must not be retried: below the keep-alive timeout of any common server.
const AGE_MAX_WITHOUT_RETRY: Duration = Duration::from_secs(1);
/// The capacity of a worker's pool; further connections are closed after their request.
const CONNECTIONS_MAX: usize = 4096;

thread_local! {
    static POOL: RefCell<ConnectionPool> = RefCell::default();
}

/// The clients that may use a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Scope {
    Shared(Namespace),
    /// One connection of a client, by the id of its [`Affinity`](super::affinity::Affinity).
    Client(u64),
}

/// The idle connections by their scope and the id of their backend.
#[derive(Default)]
struct ConnectionPool {
    members: BTreeMap<(Scope, u64), IdleStreams>,
    count: usize,
}

/// The idle connections to one backend, the most recently used one last.
struct IdleStreams {
    member: Arc<PoolMember>,
    streams: Vec<(TcpStream, Tick)>,
    expiry: EarlyExpiry,
}

/// The permission to retry a request whose pooled connection turns out to be closed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Retry {
    Allowed,
    Forbidden,
}

/// Takes an open connection to a backend out of the pool.
pub(crate) fn take(scope: Scope, member: &PoolMember, repeat: Retry) -> Option<TcpStream> {
    // A new connection cannot replace one that is authenticated.
    let needs_recent = repeat == Retry::Forbidden && matches!(scope, Scope::Shared(_));
    POOL.with_borrow_mut(|idle| {
        let waiting = idle.members.get_mut(&(scope, member.id))?;
        while let Some((stream, since)) = waiting.streams.pop() {
            idle.count -= 1;
            if needs_recent && since.elapsed() > AGE_MAX_WITHOUT_RETRY {
                // All others have been idle for longer.
                idle.count += 1;
                waiting.streams.push((stream, since));
                return None;
            }
            if is_open(&stream) {
                return Some(stream);
            }
        }
        None
    })
}

/// Returns `true` if the pool has a connection to a backend.
pub(crate) fn has_idle(scope: Scope, member: &PoolMember) -> bool {
    POOL.with_borrow(|idle| idle.members.get(&(scope, member.id)).is_some_and(|it| !it.streams.is_empty()))
}

/// Returns a connection to the pool.
pub(crate) fn put(scope: Scope, member: &Arc<PoolMember>, stream: TcpStream) {
    POOL.with_borrow_mut(|idle| {
        if member.is_draining() || idle.count >= CONNECTIONS_MAX {
            return;
        }
        let key = (scope, member.id);
        let waiting = idle.members.entry(key);
        let waiting = waiting.or_insert_with(|| IdleStreams {
            member: member.clone(),
            streams: Vec::new(),
            expiry: EarlyExpiry::default(),
        });
        waiting.streams.push((stream, crate::coarse_timer::now()));
        waiting.expiry.restart(member, move || close_idle(key));
        idle.count += 1;
    });
}

fn close_idle(key: (Scope, u64)) {
    POOL.with_borrow_mut(|idle| {
        idle.count -= idle.members.remove(&key).map_or(0, |waiting| waiting.streams.len())
    });
}

/// Closes connections that are expired, were closed by their backend, or lead to draining backends.
pub(crate) fn trim() {
    POOL.with_borrow_mut(|idle| {
        idle.members.retain(|_, waiting| {
            if waiting.member.is_draining() {
                return false;
            }
            waiting.streams.retain(|(stream, since)| since.elapsed() < AGE_MAX && is_open(stream));
            !waiting.streams.is_empty()
        });
        idle.count = idle.members.values().map(|waiting| waiting.streams.len()).sum();
    });
}

/// Closes the connections of a scope.
pub(crate) fn clear_scope(scope: Scope) {
    // The pool is gone once the thread ends.
    let _ = POOL.try_with(|idle| {
        let idle = &mut *idle.borrow_mut();
        let closed = idle.members.extract_if((scope, 0)..=(scope, u64::MAX), |_, _| true);
        idle.count -= closed.map(|(_, waiting)| waiting.streams.len()).sum::<usize>();
    });
}

/// Closes all connections.
pub(crate) fn clear() {
    POOL.take();
}

/// Returns `true` if an idle connection is unchanged: neither closed nor with unexpected data.
///
/// This takes a system call only if epoll reported an event.
fn is_open(stream: &TcpStream) -> bool {
    matches!(stream.try_read(&mut [0]), Err(error) if error.kind() == io::ErrorKind::WouldBlock)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Backend;

    #[tokio::test]
    async fn request_that_cannot_be_repeated_needs_a_connection_used_just_before() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let member =
            load_balancer::BackendRegistry::default().register(Backend::new(address, "t"), &Arc::default());
        put(Scope::Shared(Namespace::Worker), &member, TcpStream::connect(address).await.unwrap());
        let since = crate::coarse_timer::now();

        while since.elapsed() <= AGE_MAX_WITHOUT_RETRY {
            tokio::time::sleep(crate::coarse_timer::TICK).await;
            crate::coarse_timer::tick();
        }

        assert!(take(Scope::Shared(Namespace::Worker), &member, Retry::Forbidden).is_none());
        assert!(take(Scope::Shared(Namespace::Worker), &member, Retry::Allowed).is_some());
    }
}
