//! When a node opens its next session, and with which manager. Simulated nodes use the same code.

use std::time::Duration;

use identity::Latency;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::backoff;

/// The timeout for opening a session in a small cluster.
const OPEN_TIMEOUT: Duration = Duration::from_secs(5);
/// The minimum time for which a successful session is open. A shorter one counts as a failure, so that reconnects are delayed.
const STABLE_AFTER: Duration = Duration::from_secs(5);

/// The delays between the attempts to open a session.
#[derive(Debug, Default)]
pub struct SessionBackoff {
    /// The attempts since the last stable session.
    failures: u32,
    opened_at: Option<Instant>,
}

impl SessionBackoff {
    /// Records that a manager has welcomed the node.
    pub fn record_open(&mut self, now: Instant) {
        self.opened_at = Some(now);
    }

    /// Records the end of a session, or of an attempt that has opened none.
    pub fn record_end(&mut self, now: Instant) {
        let was_stable = self.opened_at.take().is_some_and(|opened_at| now - opened_at >= STABLE_AFTER);
        self.failures = if was_stable { 0 } else { self.failures + 1 };
    }

    /// Waits for the backoff, and then for a random part of the queueing delay or until a lease is requested.
    pub async fn wait(&self, manager_count: usize, latency: &Latency, lease_requested: &Notify) {
        // All managers are tried once without a delay, before the backoff starts.
        let rounds = self.failures / manager_count.max(1) as u32;
        if self.failures == 0 || rounds > 0 {
            tokio::time::sleep(backoff::delay(rounds, rand::random())).await;
        }
        spread_reconnection(latency.queueing_delay(), lease_requested).await;
    }
}

/// Returns the timeout for opening a session in a LAN.
pub fn session_open_timeout(latency: &Latency) -> Duration {
    OPEN_TIMEOUT + latency.queueing_delay()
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
pub fn failover_order(mut managers: Vec<String>, node_id: &str) -> Vec<String> {
    if let Some(others) = managers.get_mut(1..).filter(|others| !others.is_empty()) {
        others.rotate_left(node_id.bytes().map(usize::from).sum::<usize>() % others.len());
    }
    managers
}

/// Returns the manager after the previous one. Positions in the list change with promotions and demotions.
///
/// Addresses that the cluster does not advertise are tried once the others have failed: they may be those of removed
/// managers, and each attempt takes most of the time until the node is down.
pub(crate) fn next_manager<'a>(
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
    use super::*;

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
