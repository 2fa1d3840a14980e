//! The loop of each manager: it leads, follows, or reports that there is no leader.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use consensus::{Proposer, Status};
use dispatcher::Dispatcher;
use model::{NodeId, Timestamp};
use node_client::NodeClient;
use problem::ProblemList;
use tokio::time::sleep;

use crate::detectors::manager;
use crate::{ProblemState, Snapshot, SnapshotFile, leader, state};

/// The time without a leader from which the quorum counts as lost. It covers a second round of an election.
const ELECTION_MAX: Duration = Duration::from_secs(2);
const RETRY_INTERVAL: Duration = Duration::from_millis(500);

/// The controller that keeps the [`ProblemState`] of a manager current.
pub struct ProblemMonitor {
    pub proposer: Proposer,
    pub dispatcher: Dispatcher,
    pub state: Arc<ProblemState>,
    pub autoscaling: Arc<autoscaler::Statuses>,
    pub file: SnapshotFile,
    pub clock: fn() -> Timestamp,
}

impl ProblemMonitor {
    /// Loads the file at once, for the controllers that start next. The future ends when the manager stops.
    pub fn run(self) -> impl Future<Output = ()> {
        let saved = Arc::new(self.file.load());
        self.state.snapshot.send_replace(saved.clone());
        async move {
            tokio::select! {
                never = self.file.save_changes(saved, &self.state.snapshot) => match never {},
                () = self.follow_elections() => {}
            }
        }
    }

    async fn follow_elections(&self) {
        let mut statuses = self.proposer.statuses();
        loop {
            let status = statuses.borrow_and_update().clone();
            if status.stopped.is_some() {
                return;
            }
            let has_changed =
                |next: &Status| leadership(next) != leadership(&status) || next.stopped.is_some();
            tokio::select! {
                never = self.act(&status) => match never {},
                changed = statuses.wait_for(has_changed) => if changed.is_err() { return },
            }
        }
    }

    async fn act(&self, status: &Status) -> Infallible {
        self.publish(self.outdated("the managers are changing their leader"));
        match leadership(status) {
            Some((_, term)) if status.is_leader() => leader::lead(self, term).await,
            Some((leader, term)) => self.copy_from(leader, term).await,
            None => self.report_lost_quorum().await,
        }
    }

    async fn copy_from(&self, leader: NodeId, term: u64) -> Infallible {
        let (client, mut known) = (NodeClient::new(self.dispatcher.clone()), None);
        loop {
            let reason = match client.problem_state::<Snapshot>(leader, known).await {
                Ok(None) => continue,
                Ok(Some(snapshot)) if snapshot.term == term => {
                    let list = snapshot.list.clone();
                    known = Some(snapshot.version);
                    self.state.snapshot.send_replace(Arc::new(snapshot));
                    self.publish(list);
                    continue;
                }
                Ok(Some(_)) => "the new leader has not checked the cluster yet".to_owned(),
                Err(error) => format!("the leader cannot be asked: {error}"),
            };
            known = None;
            self.publish(self.outdated(&reason));
            sleep(RETRY_INTERVAL).await;
        }
    }

    async fn report_lost_quorum(&self) -> Infallible {
        let since = (self.clock)();
        sleep(self.dispatcher.latency().manager_timeout(ELECTION_MAX)).await;
        loop {
            let managers = manager::entries(&self.proposer.view(), &self.proposer.status().members);
            let last = self.outdated("nothing else is checked without a quorum");
            self.publish(manager::without_quorum(&self.proposer.view(), last, managers, since));
            sleep(RETRY_INTERVAL).await;
        }
    }

    /// Returns the last list of a leader.
    fn outdated(&self, reason: &str) -> ProblemList {
        ProblemList { incomplete: reason.to_owned(), ..self.state.snapshot.borrow().list.clone() }
    }

    pub(crate) fn publish(&self, list: ProblemList) {
        let status = self.proposer.status();
        let own = status.members.iter().find(|member| member.raft_id == status.raft_id);
        let manager = own.map(|member| manager::name(&self.proposer.view(), member)).unwrap_or_default();
        self.state.publish(ProblemList { manager, ..list });
    }
}

impl Drop for ProblemMonitor {
    fn drop(&mut self) {
        self.state.publish(state::unchecked());
    }
}

/// Returns the leader and its term.
fn leadership(status: &Status) -> Option<(NodeId, u64)> {
    Some((status.leader.as_ref()?.node_id.parse().ok()?, status.term))
}
