//! When a node opens its next session, and with which manager. Simulated nodes use the same code.

use std::collections::BTreeMap;
use std::time::Duration;

use identity::Latency;
use timing::SessionTiming;
use tokio::sync::Notify;
use tokio::time::Instant;

/// The attempts of a node to open sessions.
#[derive(Debug, Default)]
pub struct Reconnection {
    /// The managers at the latest attempt, in the order of a failover.
    managers: Vec<String>,
    /// The manager of that attempt.
    current: String,
    /// The error of each manager that has failed since the last session.
    errors: BTreeMap<String, String>,
    backoff: SessionBackoff,
}

impl Reconnection {
    /// Starts an attempt, and returns its manager. The preferred one is the first of `managers`.
    pub fn next_attempt(
        &mut self,
        managers: Vec<String>,
        node_id: &str,
        is_advertised: impl Fn(&str) -> bool,
    ) -> Option<String> {
        self.managers = failover_order(managers, node_id);
        let has_failed = |address: &str| self.errors.contains_key(address);
        let next = next_manager(&self.managers, &self.current, is_advertised, has_failed)?;
        self.current.clone_from(next);
        Some(next.clone())
    }

    /// Records that the manager has welcomed the node.
    pub fn record_open(&mut self) {
        self.errors.clear();
        self.backoff.record_open(Instant::now());
    }

    /// Records that the attempt has opened no session.
    pub fn record_failure(&mut self, error: &str) {
        self.errors.insert(self.current.clone(), format!("{}: {error}", self.current));
    }

    /// Returns the error of each manager once all have failed, and otherwise an empty text.
    pub(crate) fn connection_error(&self) -> String {
        let all: Option<Vec<&str>> =
            self.managers.iter().map(|manager| self.errors.get(manager).map(String::as_str)).collect();
        all.unwrap_or_default().join("; ")
    }

    /// Ends the attempt or its session, and waits until the next one is due.
    pub async fn wait(&mut self, latency: &Latency, lease_requested: &Notify) {
        self.backoff.record_end(Instant::now());
        self.backoff.wait(self.managers.len(), latency, lease_requested).await;
    }
}

/// The delays between the attempts to open a session.
#[derive(Debug, Default)]
struct SessionBackoff {
    /// The attempts since the last stable session.
    failures: u32,
    opened_at: Option<Instant>,
}

impl SessionBackoff {
    /// Records that a manager has welcomed the node.
    fn record_open(&mut self, now: Instant) {
        self.opened_at = Some(now);
    }

    /// Records the end of a session, or of an attempt that has opened none.
    fn record_end(&mut self, now: Instant) {
        let was_stable =
            self.opened_at.take().is_some_and(|opened_at| now - opened_at >= SessionTiming::STABLE_AFTER);
        self.failures = if was_stable { 0 } else { self.failures + 1 };
    }

    /// Waits for the backoff, and then for a random part of the queueing delay or until a lease is requested.
    async fn wait(&self, manager_count: usize, latency: &Latency, lease_requested: &Notify) {
        // All managers are tried once without a delay, before the backoff starts.
        let rounds = self.failures / manager_count.max(1) as u32;
        if self.failures == 0 || rounds > 0 {
            tokio::time::sleep(SessionTiming::BACKOFF.with_jitter(rounds, rand::random())).await;
        }
        spread_reconnection(latency.queueing_delay(), lease_requested).await;
    }
}

/// Waits for a random part of the delay, since thousands of nodes may have lost their sessions at once. A node with leases
/// cannot afford that.
async fn spread_reconnection(delay_max: Duration, lease_requested: &Notify) {
    if !delay_max.is_zero() {
        let _either =
            tokio::time::timeout(delay_max.mul_f64(rand::random()), lease_requested.notified()).await;
    }
}

/// Keeps the preferred manager first. The others are rotated by the node's id, so that the nodes of a failed manager spread.
fn failover_order(mut managers: Vec<String>, node_id: &str) -> Vec<String> {
    if let Some(others) = managers.get_mut(1..).filter(|others| !others.is_empty()) {
        others.rotate_left(node_id.bytes().map(usize::from).sum::<usize>() % others.len());
    }
    managers
}

/// Returns the manager after the previous one. Positions in the list change with promotions and demotions.
///
/// Addresses that the cluster does not advertise are tried once the others have failed: they may be those of removed
/// managers, and each attempt takes most of the time until the node is down.
fn next_manager<'a>(
    managers: &'a [String],
    previous: &str,
    is_advertised: impl Fn(&str) -> bool,
    has_failed: impl Fn(&str) -> bool,
) -> Option<&'a String> {
    if previous.is_empty() {
        return managers.first();
    }
    let start = managers.iter().position(|manager| manager == previous).map_or(0, |index| index + 1);
    let candidates = || managers[start..].iter().chain(&managers[..start]);
    let untried = || candidates().filter(|manager| *manager != previous && !has_failed(manager));
    untried()
        .find(|manager| is_advertised(manager))
        .or_else(|| untried().next())
        .or_else(|| candidates().next())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use timing::{ManagerLoad, Timing};

    use super::*;

    /// Returns the time from the end of an outage until a node tries a manager that works. The first managers stay frozen.
    async fn time_to_return(timing: Timing, nodes: usize, managers: usize, refusals: u32) -> Duration {
        let (mut reconnection, latency) = (Reconnection::default(), Latency::default());
        latency.set_cluster_size(nodes);
        let addresses: Vec<_> = (0..managers).map(|number| number.to_string()).collect();
        let mut ended_at = Instant::now();
        for attempt in 0.. {
            let manager = reconnection.next_attempt(addresses.clone(), &nodes.to_string(), |_| true).unwrap();
            if attempt < refusals {
                ended_at = Instant::now();
            } else if addresses[..timing.failure_tolerance as usize].contains(&manager) {
                tokio::time::sleep(timing.session.open_timeout()).await;
            } else {
                break;
            }
            reconnection.record_failure("unavailable");
            reconnection.wait(&latency, &Notify::new()).await;
        }
        ended_at.elapsed()
    }

    proptest! {
        #[test]
        fn node_finds_a_manager_after_an_outage_before_it_is_down(
            nodes in prop_oneof![1..500usize, 500..6000usize],
            managers in 1..=7usize,
            refusals in 0..80u32,
        ) {
            let timing = Timing::new(Timing::PERIOD_MIN, nodes, managers, Duration::ZERO);
            let runtime = tokio::runtime::Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();

            let time = runtime.block_on(time_to_return(timing, nodes, managers, refusals));

            prop_assert!(time + Timing::CHECK_INTERVAL * 2 < timing.outage_timeout(ManagerLoad::Normal));
        }
    }

    #[test]
    fn lost_manager_is_tried_last_wherever_it_is_in_the_list() {
        let after_b = |managers: &str| {
            next_manager(&managers.chars().map(String::from).collect::<Vec<_>>(), "b", |_| true, |_| false)
                .cloned()
                .unwrap_or_default()
        };

        assert_eq!(["abc", "adbc", "acb", "ac", "b", ""].map(after_b), ["c", "c", "a", "a", "b", ""]);
    }

    #[test]
    fn removed_managers_are_tried_after_the_advertised_ones() {
        let managers = ["x", "a", "y", "b", "c"].map(String::from);
        let attempts_after = |lost| {
            let (mut previous, mut failed): (&str, _) = (lost, String::new());
            for _ in 0..10 {
                previous =
                    next_manager(&managers, previous, |it| "abc".contains(it), |it| failed.contains(it))
                        .unwrap();
                failed.push_str(previous);
            }
            failed
        };

        assert_eq!(["c", "a", ""].map(attempts_after), ["abcxybcxay", "bcayxaybcx", "xabcybcxay"]);
    }

    #[test]
    fn nodes_of_a_failed_manager_spread_over_the_others() {
        let order =
            |managers: &str, id| failover_order(managers.chars().map(String::from).collect(), id).concat();

        assert_eq!([order("abc", "n0"), order("abc", "n1")], ["abc", "acb"]);
        assert_eq!([order("a", "n1"), order("", "n1")], ["a", ""]);
    }

    #[test]
    fn time_to_open_a_session_does_not_make_it_stable() {
        let (start, mut backoff) = (Instant::now(), SessionBackoff::default());
        let at = |seconds| start + Duration::from_secs(seconds);

        let failures = [(None, 15), (Some(29), 33), (Some(34), 39), (None, 54)].map(|(opened, ended)| {
            if let Some(opened) = opened {
                backoff.record_open(at(opened));
            }
            backoff.record_end(at(ended));
            backoff.failures
        });

        assert_eq!(failures, [1, 2, 0, 1]);
    }

    #[tokio::test(start_paused = true)]
    async fn backoff_starts_after_all_managers_have_failed() {
        for (failures, expected_ms) in [(0, 50..=100), (2, 0..=0), (3, 50..=100), (99, 2000..=4000)] {
            let (start, backoff) = (Instant::now(), SessionBackoff { failures, opened_at: None });

            backoff.wait(3, &Latency::default(), &Notify::new()).await;

            assert!(expected_ms.contains(&start.elapsed().as_millis()), "{failures}: {:?}", start.elapsed());
        }
    }

    #[tokio::test(start_paused = true)]
    async fn reconnection_waits_in_a_large_cluster_until_a_lease_is_due() {
        let lease_requested = Notify::new();
        let mut spread = std::pin::pin!(spread_reconnection(Duration::from_secs(1 << 30), &lease_requested));

        assert!(tokio::time::timeout(Duration::ZERO, &mut spread).await.is_err());
        lease_requested.notify_waiters();
        assert!(tokio::time::timeout(Duration::ZERO, &mut spread).await.is_ok());
    }
}
