//! The round-trip times to other nodes. A timeout between nodes is its value for a LAN, plus a number of round trips.
//! The crate `timing` derives those of sessions, also from the size of the cluster.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use timing::{CALL_ROUND_TRIPS, SessionTiming};
use tokio::time::error::Elapsed;
use tokio::time::{Instant, timeout_at};

use crate::role::Role;

/// Shorter round trips count as zero: the timeouts for a LAN cover them, and delayed acknowledgements alone take 40 ms.
const ROUND_TRIP_MIN: Duration = Duration::from_millis(100);
/// Longer round trips count as this one, so that no node can postpone the detection of failures without a limit.
const ROUND_TRIP_MAX: Duration = Duration::from_secs(1);
/// A measurement counts for one to two windows. It has to outlast the timeouts that begin when its node fails.
const WINDOW: Duration = Duration::from_secs(30);

/// The longest recent round-trip times from this node; zero in a LAN. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct Latency(Arc<Shared>);

#[derive(Debug, Default)]
struct Shared {
    windows: Mutex<Windows>,
    cluster_size: AtomicUsize,
}

#[derive(Debug, Default)]
struct Windows {
    current_since: Option<Instant>,
    current: Maxima,
    previous: Maxima,
}

#[derive(Debug, Default)]
struct Maxima {
    managers: Duration,
    any_node: Duration,
    by_node: BTreeMap<String, Duration>,
}

impl Latency {
    /// Returns the times of sessions with the most distant manager.
    pub fn session_timing(&self) -> SessionTiming {
        SessionTiming::new(self.0.cluster_size.load(Ordering::Relaxed), self.to_managers())
    }

    /// Returns the [tolerated queueing delay](SessionTiming::queueing_delay) of this cluster, without taking a lock.
    pub fn queueing_delay(&self) -> Duration {
        SessionTiming::new(self.0.cluster_size.load(Ordering::Relaxed), Duration::ZERO).queueing_delay
    }

    /// Records the number of nodes in the cluster.
    pub fn set_cluster_size(&self, nodes: usize) {
        self.0.cluster_size.store(nodes, Ordering::Relaxed);
    }

    /// Returns the round-trip time to the most distant manager.
    pub fn to_managers(&self) -> Duration {
        self.lock().max(|maxima| maxima.managers)
    }

    /// Returns the round-trip time to the most distant node.
    pub fn to_any_node(&self) -> Duration {
        self.lock().max(|maxima| maxima.any_node)
    }

    /// Returns the round-trip time to a node.
    pub fn to_node(&self, node_id: &str) -> Duration {
        self.lock().max(|maxima| maxima.by_node.get(node_id).copied().unwrap_or_default())
    }

    /// Returns the timeout of a call that involves only managers.
    pub fn manager_timeout(&self, in_lan: Duration) -> Duration {
        in_lan + self.to_managers() * CALL_ROUND_TRIPS
    }

    /// Returns the timeout of a call that may involve any node.
    pub fn node_timeout(&self, in_lan: Duration) -> Duration {
        in_lan + self.to_any_node() * CALL_ROUND_TRIPS
    }

    /// Limits a call to the [`manager_timeout`](Self::manager_timeout). That is determined late, since the call itself may
    /// make the first measurement.
    pub fn timeout<T>(
        &self,
        in_lan: Duration,
        call: impl Future<Output = T>,
    ) -> impl Future<Output = Result<T, Elapsed>> {
        growing_timeout(move || self.manager_timeout(in_lan), call)
    }

    /// Limits a call to one of the times of sessions, which is likewise determined late.
    pub async fn session_timeout<T>(
        &self,
        limit: fn(SessionTiming) -> Duration,
        call: impl Future<Output = T>,
    ) -> Result<T, Elapsed> {
        growing_timeout(|| limit(self.session_timing()), call).await
    }

    /// Records the round-trip time to a node that is not named.
    pub fn record_any_node(&self, round_trip: Duration) {
        raise(&mut self.lock().current.any_node, effective(round_trip));
    }

    /// Records the round-trip time to a node.
    pub fn record(&self, node_id: &str, role: Role, round_trip: Duration) {
        let round_trip = effective(round_trip);
        if round_trip.is_zero() {
            return;
        }
        let maxima = &mut self.lock().current;
        raise(maxima.by_node.entry(node_id.to_owned()).or_default(), round_trip);
        raise(&mut maxima.any_node, round_trip);
        if role == Role::Manager {
            raise(&mut maxima.managers, round_trip);
        }
    }

    fn lock(&self) -> MutexGuard<'_, Windows> {
        let mut windows = self.0.windows.lock().unwrap_or_else(PoisonError::into_inner);
        windows.advance(Instant::now());
        windows
    }
}

impl Windows {
    fn advance(&mut self, now: Instant) {
        let since = *self.current_since.get_or_insert(now);
        if now >= since + WINDOW * 2 {
            *self = Self { current_since: Some(now), ..Self::default() };
        } else if now >= since + WINDOW {
            self.previous = std::mem::take(&mut self.current);
            self.current_since = Some(since + WINDOW);
        }
    }

    fn max(&self, value: impl Fn(&Maxima) -> Duration) -> Duration {
        value(&self.current).max(value(&self.previous))
    }
}

async fn growing_timeout<T>(
    current_limit: impl Fn() -> Duration,
    call: impl Future<Output = T>,
) -> Result<T, Elapsed> {
    let (start, mut call) = (Instant::now(), std::pin::pin!(call));
    loop {
        let limit = current_limit();
        let result = timeout_at(start + limit, &mut call).await;
        if result.is_ok() || current_limit() <= limit {
            return result;
        }
    }
}

fn raise(maximum: &mut Duration, value: Duration) {
    *maximum = value.max(*maximum);
}

/// Returns the round-trip time that a measurement counts as.
pub(crate) fn effective(measured: Duration) -> Duration {
    if measured < ROUND_TRIP_MIN {
        return Duration::ZERO;
    }
    measured.min(ROUND_TRIP_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    #[test]
    fn timeouts_grow_with_round_trips_from_100_ms_to_1_s() {
        for (milliseconds, expected) in [(0, 5), (99, 5), (100, 7), (600, 17), (1000, 25), (u64::MAX, 25)] {
            let latency = Latency::default();

            latency.record("m", Role::Manager, Duration::from_millis(milliseconds));

            assert_eq!(latency.manager_timeout(SECOND * 5), SECOND * expected, "{milliseconds} ms");
        }
    }

    #[test]
    fn distant_worker_extends_no_timeout_of_managers_or_other_workers() {
        let latency = Latency::default();

        latency.record("far", Role::Worker, SECOND);

        assert_eq!([latency.to_node("far"), latency.to_any_node()], [SECOND; 2]);
        assert_eq!([latency.to_node("near"), latency.to_managers()], [Duration::ZERO; 2]);
    }

    #[test]
    fn measurement_expires_after_two_windows() {
        let (start, mut windows) = (Instant::now(), Windows::default());
        windows.advance(start);
        windows.current.managers = SECOND;

        let values = [29, 59, 60].map(|seconds| {
            windows.advance(start + SECOND * seconds);
            windows.max(|maxima| maxima.managers)
        });

        assert_eq!(values, [SECOND, SECOND, Duration::ZERO]);
    }

    #[test]
    fn only_large_clusters_tolerate_a_queueing_delay() {
        let latency = Latency::default();
        let delay = |nodes| {
            latency.set_cluster_size(nodes);
            latency.queueing_delay().as_millis()
        };

        assert_eq!([0, 1000, 2000, 5000, usize::MAX].map(delay), [0, 0, 2500, 10_000, 10_000]);
    }
}
