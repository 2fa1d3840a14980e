//! Measures the scheduling delay of this manager's runtime, and reports overloads to the leader.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::Poll;
use std::time::Duration;

use consensus::Proposer;
use identity::Tls;
use timing::Timing;
use tokio::time::Instant;
use tonic::transport::Channel;
use wire::pb;
use wire::pb::dispatcher_client::DispatcherClient;

use crate::leader_call::call_leader;
use crate::overload::{Manager, RECOVERY_TIME_MAX, recovery_time};

/// The overload of this manager, and on the leader also that of the others. Clones share it.
#[derive(Clone, Default)]
pub(crate) struct OverloadMonitor(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    /// Shows a delay to readers before the probe has run.
    probe_due_at: Option<Instant>,
    overloaded_until: BTreeMap<Manager, Instant>,
}

impl OverloadMonitor {
    /// Returns the time for which the overload of this manager still lasts; zero if there is none.
    fn remaining(&self) -> Duration {
        let (state, now) = (self.lock(), Instant::now());
        let delay = state.probe_due_at.map_or(Duration::ZERO, |time| now.saturating_duration_since(time));
        let recorded = state
            .overloaded_until
            .get(&Manager::Local)
            .map_or(Duration::ZERO, |time| time.saturating_duration_since(now));
        recorded.max(recovery_time(delay))
    }

    /// Returns the managers that are overloaded now.
    pub fn managers(&self) -> BTreeSet<Manager> {
        let local = (!self.remaining().is_zero()).then_some(Manager::Local);
        let (mut state, now) = (self.lock(), Instant::now());
        state.overloaded_until.retain(|_, until| now < *until);
        state.overloaded_until.keys().copied().chain(local).collect()
    }

    /// Records an overload that lasts for this time.
    pub fn record(&self, manager: Manager, remaining: Duration) {
        let until = Instant::now() + remaining.min(RECOVERY_TIME_MAX);
        self.lock()
            .overloaded_until
            .entry(manager)
            .and_modify(|known| *known = until.max(*known))
            .or_insert(until);
    }

    /// Measures the delays of the current runtime. Never returns.
    pub async fn probe(self) {
        loop {
            let due_at = Instant::now() + Timing::CHECK_INTERVAL;
            self.lock().probe_due_at = Some(due_at);
            tokio::time::sleep_until(due_at).await;
            wait_in_run_queue().await;
            self.record(Manager::Local, recovery_time(due_at.elapsed()));
        }
    }

    /// Reports overloads while this manager follows. It needs another runtime than the measured one. Never returns.
    pub async fn report(self, proposer: Proposer, tls: Tls) {
        let mut connection: Option<(String, Channel)> = None;
        loop {
            tokio::time::sleep(Timing::CHECK_INTERVAL).await;
            let overloaded_for_ms = self.remaining().as_millis() as u32;
            let status = proposer.status();
            if overloaded_for_ms == 0 || status.is_leader() {
                continue;
            }
            let Some(leader) = status.leader.map(|leader| leader.address) else { continue };
            let known = connection.take().filter(|(address, _)| *address == leader);
            let channel = known.map_or_else(|| identity::raft_channel(&leader, &tls), |(_, channel)| channel);
            let mut client = DispatcherClient::new(channel.clone());
            connection = Some((leader.clone(), channel));
            let call = client.relay(pb::RelayRequest { overloaded_for_ms, ..Default::default() });
            let limit = tls.latency().session_timing().forward_timeout();
            let is_reported =
                matches!(call_leader(proposer.statuses(), &leader, limit, call).await, Some(Ok(_)));
            tracing::debug!(overloaded_for_ms, is_reported, "sent an overload to the leader");
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        // The state is consistent after each operation, so poisoning can be ignored.
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Waits behind the runnable tasks of this thread. A task that a timer or `yield_now` wakes can overtake them in tokio's
/// LIFO slot, unlike one that wakes itself.
async fn wait_in_run_queue() {
    let mut has_waited = false;
    std::future::poll_fn(|context| {
        if std::mem::replace(&mut has_waited, true) {
            return Poll::Ready(());
        }
        context.waker().wake_by_ref();
        Poll::Pending
    })
    .await;
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn overload_is_known_before_the_late_probe_runs_and_ends_by_itself() {
        for (delay_ms, expected_ms) in [(0, 0), (199, 0), (200, 800), (2000, 8000), (60_000, 10_000)] {
            let monitor = OverloadMonitor::default();
            let mut probe = Box::pin(monitor.clone().probe());
            assert!(probe.as_mut().now_or_never().is_none());

            tokio::time::advance(Timing::CHECK_INTERVAL + Duration::from_millis(delay_ms)).await;
            assert_eq!(monitor.remaining().as_millis(), expected_ms);

            tokio::time::timeout(Duration::from_millis(500), &mut probe).await.unwrap_err();
            assert_eq!(monitor.remaining() > Duration::from_secs(1), delay_ms >= 2000);
            tokio::time::timeout(RECOVERY_TIME_MAX, &mut probe).await.unwrap_err();
            assert_eq!(monitor.remaining(), Duration::ZERO);
        }
    }
}
