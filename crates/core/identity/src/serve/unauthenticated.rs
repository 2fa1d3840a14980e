//! A limit on connections without a client certificate: those of nodes that are about to join, and of anyone else who
//! reaches the port. A connection counts as one of them until its handshake has shown a certificate.
//!
//! Above the limit, the oldest connection of the address with the most of them is evicted, so that no host keeps the others
//! out by holding connections open. Recent connections are not evicted: when a manager comes back, all nodes connect at
//! once, and each needs the time for its handshake.

use std::collections::BTreeMap;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::{Notify, oneshot};
use tokio::time::{Instant, timeout};

/// The maximum number of open connections: half of the default limit of file descriptors. Joining takes a fraction of a
/// second.
const CONNECTIONS_MAX: usize = 512;
/// The age from which a connection may be evicted. Clients wait for two seconds, some of which they may spend in the
/// listener's backlog.
const EVICTION_AGE_MIN: Duration = Duration::from_millis(500);
/// The same for an address with no more connections than a node opens at once. If those fill the table, the server is
/// busy with handshakes, and an eviction only adds another one.
const NODE_EVICTION_AGE_MIN: Duration = Duration::from_secs(2);
const CONNECTIONS_PER_NODE: usize = 2;

/// The open connections without a client certificate.
#[derive(Clone, Default)]
pub(super) struct UnauthenticatedConnections {
    state: Arc<Mutex<State>>,
    /// Notified when a slot is released.
    released: Arc<Notify>,
}

#[derive(Default)]
struct State {
    next_id: u64,
    /// In the order in which they were accepted. A connection is evicted by dropping its sender.
    open: BTreeMap<u64, OpenConnection>,
    /// The address of the last connection that has shown a certificate, and when it did.
    last_authenticated: Option<(IpAddr, Instant)>,
}

struct OpenConnection {
    remote: IpAddr,
    since: Instant,
    _evict: oneshot::Sender<()>,
}

/// The slot of one connection, released when dropped.
pub(super) struct Slot {
    connections: UnauthenticatedConnections,
    id: u64,
    evicted: oneshot::Receiver<()>,
}

impl UnauthenticatedConnections {
    /// Takes a slot for a connection, evicting another one or waiting for room if there is none.
    pub async fn acquire(&self, remote: IpAddr, queueing_delay: Duration) -> Slot {
        loop {
            // A statement of its own, so that the lock is free again.
            let result = self.lock().make_room(Instant::now(), queueing_delay);
            let Err(wait) = result else { return self.insert(remote) };
            let _either = timeout(wait, self.released.notified()).await;
        }
    }

    /// Evicts a connection, if there is one, so that its file descriptor is free again.
    pub fn evict_one(&self) {
        let mut state = self.lock();
        if let Some((id, _)) = state.candidate(Duration::ZERO) {
            state.open.remove(&id);
        }
    }

    fn insert(&self, remote: IpAddr) -> Slot {
        let (evict, evicted) = oneshot::channel();
        let mut state = self.lock();
        state.next_id += 1;
        let id = state.next_id;
        state.open.insert(id, OpenConnection { remote, since: Instant::now(), _evict: evict });
        drop(state);
        Slot { connections: self.clone(), id, evicted }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        // The table is consistent after each operation, so poisoning can be ignored.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    /// Makes room for one more, or returns how long it takes until a connection may be evicted.
    fn make_room(&mut self, now: Instant, queueing_delay: Duration) -> Result<(), Duration> {
        if self.open.len() < CONNECTIONS_MAX {
            return Ok(());
        }
        let Some((id, evictable_at)) = self.candidate(queueing_delay) else { return Ok(()) };
        if evictable_at > now {
            return Err(evictable_at - now);
        }
        self.open.remove(&id);
        Ok(())
    }

    /// Returns the connection to evict next, and from when it may be evicted.
    fn candidate(&self, queueing_delay: Duration) -> Option<(u64, Instant)> {
        let id = eviction_candidate(self.open.iter().map(|(id, open)| (*id, open.remote)))?;
        let candidate = self.open.get(&id)?;
        let count = self.open.values().filter(|open| open.remote == candidate.remote).count();
        let is_single_node = count <= CONNECTIONS_PER_NODE;
        let age = if is_single_node { NODE_EVICTION_AGE_MIN } else { EVICTION_AGE_MIN };
        // While handshakes succeed, the others are probably queued. Many from one address may be those of nodes behind a NAT.
        let progress =
            self.last_authenticated.filter(|(remote, _)| is_single_node || *remote == candidate.remote);
        let queued_for = progress.map_or(Duration::ZERO, |(_, time)| time.duration_since(candidate.since));
        Some((id, candidate.since + queued_for.min(queueing_delay) + age))
    }
}

impl Slot {
    /// Releases the slot of a connection that has shown a certificate.
    pub fn release_authenticated(self) {
        let mut state = self.connections.lock();
        state.last_authenticated = state.open.get(&self.id).map(|open| (open.remote, Instant::now()));
        // Dropping the slot takes the lock again.
        drop(state);
    }

    /// Waits until the connection must be closed to make room.
    pub async fn evicted(&mut self) {
        // Nothing is ever sent.
        let _dropped = (&mut self.evicted).await;
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        self.connections.lock().open.remove(&self.id);
        self.connections.released.notify_one();
    }
}

/// Returns the first connection of the address that has the most; of equal addresses the one that came first.
fn eviction_candidate(open: impl Iterator<Item = (u64, IpAddr)>) -> Option<u64> {
    let mut by_address: BTreeMap<IpAddr, (usize, u64)> = BTreeMap::new();
    for (id, remote) in open {
        let (count, _first) = by_address.entry(remote).or_insert((0, id));
        *count += 1;
    }
    let busiest = by_address.into_values().max_by_key(|(count, first)| (*count, std::cmp::Reverse(*first)));
    busiest.map(|(_, first)| first)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn address_with_the_most_connections_loses_its_oldest() {
        let cases: [(&[u8], Option<u64>); 5] = [
            (&[], None),
            (&[1], Some(0)),
            (&[1, 2, 2], Some(1)),
            (&[1, 2, 1, 2], Some(0)),
            (&[3, 1, 2, 1, 2, 2], Some(2)),
        ];

        for (hosts, expected) in cases {
            let open = (0..).zip(hosts.iter().map(|host| IpAddr::from([192, 0, 2, *host])));

            assert_eq!(eviction_candidate(open), expected, "{hosts:?}");
        }
    }

    #[tokio::test]
    async fn full_table_admits_a_new_connection_and_evicts_no_recent_connection() {
        let connections = UnauthenticatedConnections::default();
        let (flooding, other) = (IpAddr::from([192, 0, 2, 1]), IpAddr::from([192, 0, 2, 2]));
        let start = Instant::now();
        let mut joining = connections.acquire(other, Duration::ZERO).await;
        let mut slots = Vec::new();
        for _ in 1..CONNECTIONS_MAX {
            slots.push(connections.acquire(flooding, Duration::ZERO).await);
        }
        let is_open = |slot: &mut Slot| slot.evicted.try_recv() == Err(oneshot::error::TryRecvError::Empty);
        let result = connections.lock().make_room(start, Duration::ZERO);

        let _next = connections.acquire(flooding, Duration::ZERO).await;

        assert!(result.is_err());
        slots[0].evicted().await;
        assert!(is_open(&mut slots[1]) && is_open(&mut joining));
        drop((slots, joining));
        assert_eq!(connections.lock().open.len(), 1);
    }

    #[test]
    fn handshakes_of_many_nodes_are_not_evicted_while_their_clients_wait() {
        let (connections, start) = (UnauthenticatedConnections::default(), Instant::now());
        let hosts = (0..=255).cycle().take(CONNECTIONS_MAX);
        let _slots: Vec<_> = hosts.map(|host| connections.insert([192, 0, 2, host].into())).collect();

        assert!(connections.lock().make_room(start + EVICTION_AGE_MIN * 3, Duration::ZERO).is_err());
        assert!(connections.lock().make_room(Instant::now() + NODE_EVICTION_AGE_MIN, Duration::ZERO).is_ok());
    }

    #[test]
    fn handshakes_from_one_address_wait_only_while_others_from_it_succeed() {
        let connections = UnauthenticatedConnections::default();
        let (nat, other) = (IpAddr::from([192, 0, 2, 1]), IpAddr::from([192, 0, 2, 2]));
        let slots = [nat; 3].map(|remote| connections.insert(remote));
        let evicted_after = |(remote, seconds)| {
            let mut state = connections.lock();
            let since = state.open[&slots[0].id].since;
            state.last_authenticated = Some((remote, since + Duration::from_secs(seconds)));
            (state.candidate(Duration::from_secs(10)).unwrap().1 - since).as_millis()
        };

        assert_eq!([(nat, 0), (nat, 4), (nat, 60), (other, 4)].map(evicted_after), [500, 4500, 10_500, 500]);
    }
}
