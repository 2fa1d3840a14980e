//! The inequalities between the timeouts. Each test adds up the steps of the slowest healthy agent.

use std::time::Duration;

use proptest::prelude::*;

use crate::ManagerLoad::{Normal, Reconnecting};
use crate::{ContentTiming, SessionTiming, Timing};

/// A heartbeat waits for the tick of a follower, and then for that of the leader.
const FORWARDING: Duration = Timing::CHECK_INTERVAL.saturating_mul(2);

/// Returns the arguments of [`Timing::new`]. The defaults are frequent, since they leave the least room.
fn arguments() -> impl Strategy<Value = (Duration, usize, usize, Duration)> {
    let period = prop_oneof![Just(1000), 1..6000u64, 1..3_600_000u64].prop_map(Duration::from_millis);
    let round_trip = prop_oneof![Just(0), 100..=1000u64].prop_map(Duration::from_millis);
    (period, prop_oneof![1..500usize, 500..6000usize, 6000..50_000usize], 1..=9usize, round_trip)
}

fn timings() -> impl Strategy<Value = Timing> {
    arguments()
        .prop_map(|(period, nodes, managers, round_trip)| Timing::new(period, nodes, managers, round_trip))
}

/// Returns the time in which an agent notices that its manager is frozen.
fn detection(session: SessionTiming) -> Duration {
    let ping = SessionTiming::PING_INTERVAL + SessionTiming::PING_DELAY_MAX.min(session.queueing_delay);
    ping + SessionTiming::PING_TIMEOUT + session.stall() + session.queueing_delay
}

/// Returns the time until the leader hears from an agent that first tries some frozen managers.
fn reconnection(session: SessionTiming, frozen_managers: u32) -> Duration {
    let spreading = session.queueing_delay * (frozen_managers + 1);
    spreading + session.open_timeout() * frozen_managers + session.call() + FORWARDING
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(4096))]

    #[test]
    fn stalled_connection_and_busy_manager_take_no_node_down(timing in timings()) {
        let silence = timing.period + timing.session.stall() + timing.session.queueing_delay + FORWARDING;

        prop_assert!(silence < timing.down_timeout(Normal));
        prop_assert!(timing.period + FORWARDING < timing.overdue_after());
        prop_assert!(timing.overdue_after() < timing.down_timeout(Normal));
    }

    #[test]
    fn failure_of_a_manager_is_noticed_before_its_nodes_are_down(timing in timings()) {
        // The last heartbeat of a node can be a period before that of its manager.
        let silence = timing.period + timing.manager_failed_after() + Timing::CHECK_INTERVAL;

        prop_assert!(silence < timing.down_timeout(Normal));
        prop_assert!(timing.period + FORWARDING < timing.heartbeat_skew_max());
    }

    /// Assumes that the lost session has reset the backoff, that managers answer within the queueing delay,
    /// and that the agent knows no removed managers.
    #[test]
    fn node_is_down_only_after_its_agent_could_have_left_all_failed_managers(timing in timings()) {
        let session = timing.session;
        for failed in 1..=timing.failure_tolerance {
            let silence = timing.period + detection(session) + SessionTiming::BACKOFF_MIN + reconnection(session, failed - 1);

            prop_assert!(silence < timing.failover_timeout(Normal, failed));
            // The handshake, the session and the forwarding each wait for a busy manager.
            prop_assert!(silence + session.queueing_delay * 3 < timing.failover_timeout(Reconnecting, failed));
        }
    }

    #[test]
    fn node_is_down_only_after_its_agent_could_have_returned_from_an_outage(timing in timings()) {
        let backoffs = SessionTiming::BACKOFF_MAX * (timing.failure_tolerance + 1);

        prop_assert!(backoffs + reconnection(timing.session, timing.failure_tolerance) < timing.outage_timeout(Normal));
    }

    #[test]
    fn manager_without_a_leader_costs_its_nodes_less_than_a_frozen_one(timing in timings()) {
        prop_assert!(timing.session.leaderless_timeout() < detection(timing.session));
        prop_assert!(timing.session.read_timeout() < timing.session.open_timeout());
    }

    #[test]
    fn interrupted_leader_starts_again_before_it_takes_nodes_down(timing in timings()) {
        prop_assert!(timing.period + timing.session.suspension_max() <= timing.down_timeout(Normal));
    }

    #[test]
    fn restart_leaves_the_daemon_time_and_is_not_ended_by_a_stale_heartbeat(timing in timings()) {
        let session = timing.session;
        let overhead = session.announcement_timeout() + reconnection(session, 0);

        prop_assert!(overhead + Duration::from_secs(25) < session.restart_timeout());
        prop_assert!(timing.period + session.announcement_timeout() <= timing.down_timeout(Normal));
        prop_assert!(Timing::HEARTBEAT_AGE_MAX + session.forward_timeout() <= timing.restart_heartbeat_window());
    }

    #[test]
    fn lookups_wait_for_two_attempts_and_for_the_slowest_failover((period, nodes, managers, round_trip) in arguments()) {
        let (timing, idle) = (Timing::new(period, nodes, managers, round_trip), ContentTiming::idle(nodes));
        let detection = idle.probe_interval() + idle.probe_timeout(round_trip);
        let delays = ContentTiming::RETRY_BACKOFF * 2 + idle.reconnect_delay(0, 1.0) + idle.reconnect_delay(1, 1.0);
        let by_default = Timing::new(Timing::PERIOD_MIN, nodes, managers, round_trip);

        prop_assert!(detection + delays + timing.session.open_timeout() < timing.content_report_timeout());
        prop_assert!(by_default.failover_timeout(Reconnecting, 1) <= timing.content_report_timeout());
    }

    #[test]
    fn no_timeout_shrinks_when_an_argument_grows(a in arguments(), b in arguments()) {
        let timeouts = |it: Timing| {
            [it.down_timeout(Normal), it.failover_timeout(Normal, u32::MAX), it.outage_timeout(Normal), it.content_report_timeout()]
        };

        let smaller = timeouts(Timing::new(a.0, a.1, a.2, a.3));
        let larger = timeouts(Timing::new(a.0.max(b.0), a.1.max(b.1), a.2.max(b.2), a.3.max(b.3)));

        prop_assert!(smaller.iter().zip(&larger).all(|(smaller, larger)| smaller <= larger));
    }
}
