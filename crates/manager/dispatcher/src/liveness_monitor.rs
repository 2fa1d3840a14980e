//! The loop that forwards heartbeats to the leader, and on the leader detects failed nodes. The leader alone decides,
//! since agents can be connected to any manager.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use consensus::Proposer;
use identity::Tls;
use model::{NodeId, NodeState, Timestamp};
use store::View;
use timing::Timing;
use tokio::sync::watch;
use tonic::transport::Channel;
use wire::pb;
use wire::pb::dispatcher_client::DispatcherClient;

use crate::heartbeat_waits::HeartbeatWaits;
use crate::heartbeats::HeartbeatReceiver;
use crate::leader_call::call_leader;
use crate::liveness::{Liveness, SilentNodes};
use crate::outage::OutageDetector;
use crate::overload::Manager;
use crate::overload_monitor::OverloadMonitor;
use crate::report_digests::ReportDigests;

/// The interval of calls without heartbeats. As the next leader, this manager needs to know how distant nodes can be.
const FORWARD_INTERVAL_MAX: Duration = Duration::from_secs(2);
/// A new leader ignores older waits, since another leader may have heard their nodes.
const WAITS_AGE_MAX: Duration = Duration::from_secs(10);
/// Larger clusters are checked only once per period, since a check visits all nodes.
const IMMEDIATE_CHECK_NODES_MAX: usize = 100;
/// The shortest time between two warnings about the same manager.
const OVERLOAD_LOG_INTERVAL: Duration = Duration::from_secs(60);

/// The heartbeat loop of a manager.
pub(crate) struct LivenessMonitor {
    pub proposer: Proposer,
    pub tls: Tls,
    pub clock: fn() -> Timestamp,
    /// Heartbeats that came to this manager's sessions or through other managers.
    pub heartbeats: HeartbeatReceiver,
    pub report_digests: ReportDigests,
    pub overload: OverloadMonitor,
    pub overload_logged_at: BTreeMap<Manager, Instant>,
    pub excused_nodes: watch::Sender<BTreeMap<NodeId, Vec<NodeId>>>,
    /// Absent unless this manager detects failures.
    pub silent_nodes: watch::Sender<Option<SilentNodes>>,
    /// The waits of the leader, as far as this manager knows them.
    pub waits: watch::Sender<HeartbeatWaits>,
    pub waits_updated_at: Instant,
}

/// The nodes whose heartbeats the leader has not received yet, each with the time of its last one.
type RecentHeartbeats = BTreeMap<NodeId, Timestamp>;

/// The role of this manager in failure detection.
enum MonitorRole {
    Leader { term: u64, liveness: Box<Liveness>, checked_at: Timestamp },
    Follower { leader: Option<(String, Box<DispatcherClient<Channel>>)>, forwarded_at: Instant },
}

impl LivenessMonitor {
    /// Runs until the dispatcher stops.
    pub async fn run(mut self) {
        let mut role = MonitorRole::Follower { leader: None, forwarded_at: Instant::now() };
        let mut recent = RecentHeartbeats::new();
        let mut outages = OutageDetector::default();
        let mut tick = tokio::time::interval(Timing::CHECK_INTERVAL);
        tick.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            let nodes = self.proposer.view().node_count();
            // The agent of a new manager learns the size only in its first session.
            self.tls.latency().set_cluster_size(nodes);
            let is_small = nodes <= IMMEDIATE_CHECK_NODES_MAX;
            tokio::select! {
                // A node that becomes ready does not have to wait for the next tick.
                woken = self.heartbeats.wait_for_unready_node(), if is_small => if woken.is_none() { return },
                _ = tick.tick() => {}
            }
            self.log_overloads();
            self.process_heartbeats(&mut role, &mut recent, &mut outages).await;
        }
    }

    async fn process_heartbeats(
        &mut self,
        role: &mut MonitorRole,
        recent: &mut RecentHeartbeats,
        outages: &mut OutageDetector,
    ) {
        let status = self.proposer.status();
        let now = (self.clock)();
        let follows_outage = status.leader.is_some() && outages.record_leader(now);
        // Heartbeats that were received during a long proposal count as well.
        record(recent, self.heartbeats.drain(), now);
        let is_same_leader = matches!(role, MonitorRole::Leader { term, .. } if *term == status.term);
        if !is_same_leader && self.waits_updated_at.elapsed() > WAITS_AGE_MAX {
            self.set_waits(HeartbeatWaits::default());
        }
        let latency = self.tls.latency();
        let to_managers = latency.to_managers();
        // Failure detection also restarts after the clock was set back.
        let suspension_max = latency.session_timing().suspension_max();
        match (&mut *role, status.is_leader()) {
            (MonitorRole::Leader { term, liveness, checked_at: last_check }, true)
                if *term == status.term && (*last_check..last_check.plus(suspension_max)).contains(&now) =>
            {
                liveness.set_round_trip_max(latency.to_any_node());
                let is_lan = latency.to_any_node().is_zero();
                for node in std::mem::take(recent).into_keys() {
                    let round_trip = if is_lan { Duration::ZERO } else { latency.to_node(&node.to_string()) };
                    liveness.set_round_trip(node, round_trip.max(to_managers));
                    liveness.record_heartbeat(node, now);
                }
                liveness.record_overload(*last_check..now, self.overload.managers());
                self.check_liveness(liveness, now).await;
                *last_check = now;
            }
            (_, true) => {
                self.silent_nodes.send_replace(None);
                let liveness = match follows_outage {
                    true => Liveness::after_outage(now, status.members.len()),
                    false => Liveness::new(now),
                };
                let liveness = Box::new(liveness.with_waits(self.waits.borrow().clone()));
                *role = MonitorRole::Leader { term: status.term, liveness, checked_at: now };
            }
            (MonitorRole::Follower { leader: known_leader, forwarded_at }, false) => {
                let Some(leader) = &status.leader else { return };
                if known_leader.as_ref().is_none_or(|(address, _)| *address != leader.address) {
                    let client = DispatcherClient::new(identity::channel(&leader.address, &self.tls));
                    *known_leader = Some((leader.address.clone(), Box::new(client)));
                }
                if let Some((address, client)) = known_leader
                    && (!recent.is_empty() || forwarded_at.elapsed() >= FORWARD_INTERVAL_MAX)
                {
                    *forwarded_at = Instant::now();
                    self.forward_heartbeats(address, client, recent).await;
                }
            }
            (MonitorRole::Leader { .. }, false) => {
                self.silent_nodes.send_replace(None);
                *role = MonitorRole::Follower { leader: None, forwarded_at: Instant::now() };
            }
        }
    }

    async fn forward_heartbeats(
        &mut self,
        leader: &str,
        client: &mut DispatcherClient<Channel>,
        recent: &mut RecentHeartbeats,
    ) {
        let latency = self.tls.latency();
        let round_trip = |node_id: &String| {
            let round_trip_ms = latency.to_node(node_id).as_millis() as u32;
            (round_trip_ms > 0).then(|| pb::NodeRoundTrip { node_id: node_id.clone(), round_trip_ms })
        };
        let live: Vec<_> = recent.keys().map(NodeId::to_string).collect();
        let round_trips = live.iter().filter_map(round_trip).collect();
        let report = |(node, digest): (NodeId, u64)| pb::ReportDigest { node_id: node.to_string(), digest };
        let reports = self.report_digests.take().into_iter().map(report).collect();
        let limit = latency.session_timing().forward_timeout();
        let request = pb::RelayRequest { live, reports, round_trips, overloaded_for_ms: 0 };
        match call_leader(self.proposer.statuses(), leader, limit, client.relay(request)).await {
            Some(Ok(response)) => {
                recent.clear();
                let pb::RelayResponse { round_trip_max_ms, waits } = response.into_inner();
                latency.record_any_node(Duration::from_millis(round_trip_max_ms.into()));
                self.set_waits(waits.unwrap_or_default().into());
            }
            Some(Err(status)) => tracing::debug!(leader, %status, "the leader refused forwarded heartbeats"),
            None => tracing::debug!(leader, "the leader did not answer in time"),
        }
    }

    fn set_waits(&mut self, waits: HeartbeatWaits) {
        self.waits.send_replace(waits);
        self.waits_updated_at = Instant::now();
    }

    fn log_overloads(&mut self) {
        self.overload_logged_at.retain(|_, time| time.elapsed() < OVERLOAD_LOG_INTERVAL);
        let mut managers = self.overload.managers();
        managers.retain(|manager| !self.overload_logged_at.contains_key(manager));
        for manager in managers {
            self.overload_logged_at.insert(manager, Instant::now());
            let view = self.proposer.view();
            let Some(node) = self.node_id(manager).and_then(|id| view.node(id)) else { continue };
            tracing::warn!(name = node.name(), node = %node.id, "manager is overloaded, which can delay failovers");
        }
    }

    fn node_id(&self, manager: Manager) -> Option<NodeId> {
        match manager {
            Manager::Local => self.tls.identity().node_id().parse().ok(),
            Manager::Follower(id) => Some(id),
        }
    }

    async fn check_liveness(&mut self, liveness: &mut Liveness, now: Timestamp) {
        let view = self.proposer.view();
        self.silent_nodes.send_replace(Some(liveness.silent_nodes(&view, now)));
        let changes = liveness.changes(&view, now);
        self.set_waits(liveness.waits().clone());
        self.excused_nodes.send_replace(
            liveness
                .excused_nodes(&view, now)
                .into_iter()
                .filter_map(|(manager, nodes)| Some((self.node_id(manager)?, nodes)))
                .collect(),
        );
        if changes.is_empty() {
            return;
        }
        // A refused change is computed again at the next tick.
        if let Err(error) = self.proposer.propose_in_parts(changes).await {
            tracing::debug!(%error, "could not propose the states of nodes");
        }
        log_state_changes(&view, &self.proposer.view());
    }
}

/// Logs the nodes that have gone down or returned.
fn log_state_changes(before: &View, after: &View) {
    let is_in_state = |view: &View, id, state| view.node(id).is_some_and(|node| node.status.state == state);
    for node in after.down_nodes().filter(|node| !is_in_state(before, node.id, NodeState::Down)) {
        tracing::warn!(name = node.name(), node = %node.id, reason = node.status.message, "node is down");
    }
    for node in before.down_nodes().filter(|node| is_in_state(after, node.id, NodeState::Ready)) {
        tracing::info!(name = node.name(), node = %node.id, "node is ready again");
    }
}

/// Records heartbeats, and drops those that have waited for a leader for too long.
fn record(recent: &mut RecentHeartbeats, nodes: BTreeSet<NodeId>, now: Timestamp) {
    recent.extend(nodes.into_iter().map(|node| (node, now)));
    recent.retain(|_, received_at| now.duration_since(*received_at) < Timing::HEARTBEAT_AGE_MAX);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn returning_leader_receives_heartbeats_only_of_live_nodes() {
        let [died, lives] = [1, 2].map(NodeId::from_bits);
        let at = |seconds| Timestamp(0).plus(Duration::from_secs(seconds));
        let mut recent = RecentHeartbeats::new();

        record(&mut recent, [died, lives].into(), at(10));
        record(&mut recent, [lives].into(), at(11));
        let after_a_second: Vec<_> = recent.keys().copied().collect();
        record(&mut recent, [lives].into(), at(12));

        assert_eq!(after_a_second, [died, lives]);
        assert_eq!(recent.into_keys().collect::<Vec<_>>(), [lives]);
    }
}
