//! Tracks the log index up to which all live nodes have applied changes of their networks.
//!
//! A task that has to stop is first removed from DNS, virtual IPs and published ports. It is stopped once no live
//! node routes traffic to it any more. Each manager tracks the nodes of its own sessions and streams the result to
//! its peers, so that this works independently of the leader.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use consensus::Proposer;
use futures_util::{Stream, stream};
use identity::Tls;
use model::NodeId;
use tokio::sync::{Notify, mpsc, watch};
use tokio::task::JoinSet;
use tonic::Status;
use wire::pb;
use wire::pb::dispatcher_client::DispatcherClient;

use crate::assignment::ManagerAddresses;
use crate::progress::Progress;

/// The minimum time between two computations, so that a burst of changes causes only one.
const DEBOUNCE: Duration = Duration::from_millis(1);
/// The further time for each node, since a computation visits all.
const DEBOUNCE_PER_NODE: Duration = Duration::from_micros(20);
/// The pause before a lost stream of another manager is opened again.
const RETRY_BACKOFF: Duration = Duration::from_millis(200);

/// The progress of the nodes connected to one manager.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct ManagerReport {
    /// The log index that all of these nodes have applied.
    log_index: u64,
    /// Ordered.
    nodes: Arc<[NodeId]>,
}

/// The log indexes applied by the nodes of the cluster.
#[derive(Clone, Default)]
pub(crate) struct AppliedIndexes {
    progress: Arc<Mutex<Progress>>,
    changed: Arc<Notify>,
    own_report: watch::Sender<ManagerReport>,
    applied_by_all: watch::Sender<u64>,
}

impl AppliedIndexes {
    /// Records an event of a session.
    pub fn update<T>(&self, event: impl FnOnce(&mut Progress) -> T) -> T {
        let result = event(&mut self.progress());
        self.changed.notify_one();
        result
    }

    /// Returns a watch on the log index that all live nodes have applied, which never decreases.
    pub fn applied_by_all(&self) -> watch::Receiver<u64> {
        self.applied_by_all.subscribe()
    }

    /// Returns the messages for a peer: the current state, then each change.
    pub fn messages(&self) -> impl Stream<Item = Result<pb::AppliedByNodes, Status>> + Send + 'static {
        let mut reports = self.own_report.subscribe();
        reports.mark_changed();
        stream::unfold((reports, None), |(mut reports, last_nodes)| async move {
            reports.changed().await.ok()?;
            let report = reports.borrow_and_update().clone();
            let nodes = (last_nodes.as_ref() != Some(&report.nodes))
                .then(|| pb::NodeIds { ids: report.nodes.iter().map(|node| (*node).into()).collect() });
            let message = pb::AppliedByNodes { log_index: report.log_index, nodes };
            Some((Ok(message), (reports, Some(report.nodes))))
        })
    }

    /// Updates the own report and the cluster-wide log index until the dispatcher stops.
    pub async fn run(self, proposer: Proposer, tls: Tls, mut managers: watch::Receiver<ManagerAddresses>) {
        let (report_sender, mut report_receiver) = mpsc::unbounded_channel();
        let mut listeners = JoinSet::new();
        let mut listeners_by_address: BTreeMap<String, tokio::task::AbortHandle> = BTreeMap::new();
        let mut reports: BTreeMap<String, ManagerReport> = BTreeMap::new();
        let mut views = proposer.views();
        managers.mark_changed();
        loop {
            tokio::select! {
                () = self.changed.notified() => {}
                Some((address, report)) = report_receiver.recv() => update_report(&mut reports, address, report),
                Ok(()) = views.changed() => {}
                Ok(()) = managers.changed() => {
                    let addresses: BTreeSet<String> = managers.borrow_and_update().values().cloned().collect();
                    for (address, listener) in listeners_by_address.extract_if(.., |address, _| !addresses.contains(address)) {
                        listener.abort();
                        reports.remove(&address);
                    }
                    for address in addresses {
                        listeners_by_address.entry(address.clone()).or_insert_with(|| {
                            listeners.spawn(watch_manager(address, tls.clone(), report_sender.clone()))
                        });
                    }
                }
                else => return,
            }
            while let Ok((address, report)) = report_receiver.try_recv() {
                update_report(&mut reports, address, report);
            }
            let view = views.borrow_and_update().clone();
            let pause = DEBOUNCE + DEBOUNCE_PER_NODE * view.node_count() as u32;
            self.recompute(&reports, view);
            tokio::time::sleep(pause).await;
        }
    }

    /// Recomputes the own report and the cluster-wide log index.
    fn recompute(&self, reports: &BTreeMap<String, ManagerReport>, view: store::View) {
        let down = view.down_nodes().map(|node| node.id).collect();
        let (nodes, log_index) = self.progress().summary(&down);
        let report = ManagerReport { log_index, nodes: nodes.into() };
        self.own_report.send_if_modified(|own_report| {
            let differs = *own_report != report;
            own_report.clone_from(&report);
            differs
        });
        let unready: BTreeSet<_> = view.unready_nodes().map(|node| node.id).collect();
        let ready_nodes = view.node_ids().filter(|node| !unready.contains(node));
        let reports: Vec<_> = reports.values().chain([&report]).collect();
        let known = *self.applied_by_all.borrow();
        let applied = applied_by_nodes(known, ready_nodes, &reports).unwrap_or(view.index());
        self.applied_by_all.send_if_modified(|applied_by_all| {
            let grows = *applied_by_all < applied;
            *applied_by_all = applied.max(*applied_by_all);
            grows
        });
    }

    fn progress(&self) -> MutexGuard<'_, Progress> {
        // The table is consistent after each operation, so poisoning can be ignored.
        self.progress.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns the log index that all nodes have applied, at least `known`; `None` without nodes. For each node, the maximum of what
/// managers report counts: a log index that was applied once stays applied.
fn applied_by_nodes(
    known: u64,
    nodes: impl Iterator<Item = NodeId>,
    reports: &[&ManagerReport],
) -> Option<u64> {
    let mut minimum = None;
    for node in nodes {
        let later = reports.iter().filter(|it| it.log_index > known && it.nodes.binary_search(&node).is_ok());
        let Some(applied) = later.map(|report| report.log_index).max() else { return Some(known) };
        minimum = Some(applied.min(minimum.unwrap_or(applied)));
    }
    minimum
}

fn update_report(
    reports: &mut BTreeMap<String, ManagerReport>,
    address: String,
    report: Option<ManagerReport>,
) {
    match report {
        Some(report) => reports.insert(address, report),
        None => reports.remove(&address),
    };
}

/// Receives the reports of another manager, and `None` while it cannot be reached.
async fn watch_manager(
    address: String,
    tls: Tls,
    reports: mpsc::UnboundedSender<(String, Option<ManagerReport>)>,
) {
    let mut client = DispatcherClient::new(identity::channel(&address, &tls));
    while !reports.is_closed() {
        if let Err(status) = receive_reports(&mut client, &address, &reports).await {
            tracing::debug!(manager = %address, %status, "could not watch the log indexes applied by a manager's nodes");
        }
        let _stopping = reports.send((address.clone(), None));
        tokio::time::sleep(RETRY_BACKOFF).await;
    }
}

async fn receive_reports(
    client: &mut DispatcherClient<tonic::transport::Channel>,
    address: &str,
    reports: &mpsc::UnboundedSender<(String, Option<ManagerReport>)>,
) -> Result<(), Status> {
    let mut messages = client.watch_settled(pb::WatchAppliedRequest {}).await?.into_inner();
    let mut nodes = Arc::<[NodeId]>::default();
    while let Some(pb::AppliedByNodes { log_index, nodes: changed }) = messages.message().await? {
        if let Some(changed) = changed {
            let mut ids: Vec<_> = changed.ids.into_iter().map(NodeId::from).collect();
            ids.sort_unstable();
            nodes = ids.into();
        }
        let report = ManagerReport { log_index, nodes: nodes.clone() };
        if reports.send((address.to_owned(), Some(report))).is_err() {
            return Ok(());
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(bits: u128) -> NodeId {
        NodeId::from_bits(bits)
    }

    #[test]
    fn applied_index_of_a_node_is_the_highest_that_any_manager_reports() {
        let reports = [
            ManagerReport { log_index: 5, nodes: [node(1), node(2)].into() },
            ManagerReport { log_index: 8, nodes: [node(2)].into() },
        ];

        let log_indexes =
            [1..2, 2..3, 1..3, 1..4].map(|ids| applied_by_nodes(3, ids.map(node), &reports.each_ref()));

        assert_eq!(log_indexes, [5, 8, 5, 3].map(Some), "no manager reports on the third");
    }
}
