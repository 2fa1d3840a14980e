//! Ends the sessions of a manager whose heartbeats do not reach a leader.

use identity::Latency;
use tokio::sync::watch;

/// Publishes the reason to end sessions while there is one, until Raft has stopped. The status itself changes with each log
/// entry, which would wake all sessions.
pub(crate) async fn run(
    mut statuses: watch::Receiver<consensus::Status>,
    latency: Latency,
    reason: watch::Sender<Option<&'static str>>,
) {
    loop {
        reason.send_replace(Some(wait_for_isolation(statuses.clone(), latency.clone()).await));
        let has_ended = |status: &consensus::Status| status.leader.is_some() || status.stopped.is_some();
        let has_leader = statuses.wait_for(has_ended).await.is_ok_and(|status| status.stopped.is_none());
        if !has_leader || statuses.has_changed().is_err() {
            return;
        }
        reason.send_replace(None);
    }
}

/// Returns the reason to end a session: this manager has stopped, or was without a leader for too long, so that
/// heartbeats do not reach a leader.
async fn wait_for_isolation(
    mut statuses: watch::Receiver<consensus::Status>,
    latency: Latency,
) -> &'static str {
    loop {
        let is_lost = |status: &consensus::Status| status.leader.is_none() || status.stopped.is_some();
        match statuses.wait_for(is_lost).await.map(|status| status.stopped.is_some()) {
            Ok(false) => {}
            Ok(true) | Err(_) => return "this manager has stopped",
        }
        let leader_or_stop = statuses.wait_for(|status| status.leader.is_some() || status.stopped.is_some());
        let limit = latency.session_timing().leaderless_timeout();
        if tokio::time::timeout(limit, leader_or_stop).await.is_err() {
            return "this manager does not hear from a leader";
        }
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use consensus::{Member, MemberRole, Role};

    use super::*;

    pub fn status(leader_address: Option<&str>) -> consensus::Status {
        let leader = |address: &str| Member {
            raft_id: 2,
            node_id: "m2".into(),
            address: address.into(),
            role: MemberRole::Voter,
            is_reachable: true,
        };
        consensus::Status {
            raft_id: 1,
            role: Role::Follower,
            term: 1,
            leader: leader_address.map(leader),
            applied: 1,
            members: [].into(),
            removed: [].into(),
            stopped: None,
        }
    }

    #[tokio::test(start_paused = true)]
    async fn election_ends_no_session_and_a_lost_cluster_does() {
        let (statuses, watched) = watch::channel(status(Some("m2")));
        let connection_lost = wait_for_isolation(watched, Latency::default());
        tokio::pin!(connection_lost);
        let election = timing::SessionTiming::LEADERLESS_TIMEOUT_MIN / 2;

        statuses.send_replace(status(None));
        assert!(tokio::time::timeout(election, &mut connection_lost).await.is_err());
        statuses.send_replace(status(Some("m2")));
        assert!(tokio::time::timeout(election * 3, &mut connection_lost).await.is_err());
        statuses.send_replace(status(None));

        assert_eq!(connection_lost.await, "this manager does not hear from a leader");
    }
}
