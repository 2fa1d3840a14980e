//! The loop of controllers that derive a part of the cluster object from the reports of nodes.

use std::time::Duration;

use consensus::{Proposer, UpdateError};
use model::Cluster;
use store::{Change, View};

/// The minimum interval between two checks. While tasks start, views change much faster than nodes.
const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// Proposes the results of `decide` while this manager is the leader, until Raft has stopped. `log` gets those that were
/// committed. `decide` is not repeated while the nodes and the cluster object stay the same.
pub(crate) async fn run(proposer: Proposer, decide: fn(&View) -> Option<Cluster>, log: fn(&Cluster)) {
    let (mut views, mut statuses) = (proposer.views(), proposer.statuses());
    let mut settled: Option<View> = None;
    loop {
        let status = statuses.borrow_and_update().clone();
        if status.stopped.is_some() {
            return;
        }
        let view = views.borrow_and_update().clone();
        let is_settled =
            settled.take().is_some_and(|last| last.has_same_nodes(&view) && last.cluster() == view.cluster());
        let next = if status.is_leader() && !is_settled { decide(&view) } else { None };
        settled = (status.is_leader() && next.is_none()).then_some(view);
        if let Some(cluster) = &next {
            match proposer.propose(vec![Change::Put(cluster.clone().into())]).await {
                Ok(_) => log(cluster),
                // The cluster object was written concurrently; the next iteration uses the new view.
                Err(UpdateError::Conflict(_)) => {}
                Err(error) => tracing::warn!(%error, "could not update the cluster object, retrying"),
            }
        }
        tokio::time::sleep(CHECK_INTERVAL).await;
        if next.is_none() {
            tokio::select! {
                changed = views.changed() => if changed.is_err() { return },
                changed = statuses.changed() => if changed.is_err() { return },
            }
        }
    }
}
