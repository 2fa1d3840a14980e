//! Tracks the log index up to which all live nodes have applied changes of their networks.
//!
//! A task that has to stop is first removed from DNS, virtual IPs and published ports. It is stopped once no live
//! node routes traffic to it any more. Each manager tracks the nodes of its own sessions and streams the result to
//! its peers, so that this works independently of the leader.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use consensus::Proposer;
use futures_util::{Stream, stream};
use identity::Tls;
use model::{NodeId, NodeState};
use tokio::sync::{Notify, mpsc, watch};
use tokio::task::JoinSet;
use tonic::Status;
use wire::pb;
use wire::pb::dispatcher_client::DispatcherClient;

use crate::assignment::ManagerAddresses;
use crate::progress::AssignmentProgress;

/// The minimum time between two computations, so that a burst of changes causes only one.
const DEBOUNCE: Duration = Duration::from_millis(1);
/// The pause before a lost stream of another manager is opened again.
const RETRY_BACKOFF: Duration = Duration::from_millis(200);

/// The progress of the nodes connected to one manager.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct ManagerReport {
    /// The log index that all of these nodes have applied.
    log_index: u64,
    nodes: Arc<BTreeSet<NodeId>>,
}

/// The log indexes applied by the nodes of the cluster.
#[derive(Clone, Default)]
pub(crate) struct AppliedIndexes {
    sessions: Arc<Mutex<Sessions>>,
    changed: Arc<Notify>,
    own_report: watch::Sender<ManagerReport>,
    applied_by_all: watch::Sender<u64>,
}

#[derive(Default)]
struct Sessions {
    last_number: u64,
    /// The node and applied log index of each session.
    active: BTreeMap<u64, (NodeId, u64)>,
}

/// The entry of a session, which is removed when this is dropped.
pub(crate) struct SessionTracker {
    applied_indexes: AppliedIndexes,
    number: u64,
    progress: AssignmentProgress,
}

impl AppliedIndexes {
    /// Starts to track the node of a session.
    pub fn track(&self, node: NodeId) -> SessionTracker {
        let number = self.with_sessions(|sessions| {
            sessions.last_number += 1;
            sessions.active.insert(sessions.last_number, (node, 0));
            sessions.last_number
        });
        SessionTracker { applied_indexes: self.clone(), number, progress: AssignmentProgress::default() }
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
            self.update(&mut reports, views.borrow_and_update().clone());
            tokio::time::sleep(DEBOUNCE).await;
        }
    }

    /// Recomputes the own report and the cluster-wide log index.
    fn update(&self, reports: &mut BTreeMap<String, ManagerReport>, view: store::View) {
        let report = self.with_sessions(|sessions| report(sessions.active.values().copied()));
        self.own_report.send_if_modified(|own_report| {
            let differs = *own_report != report;
            own_report.clone_from(&report);
            differs
        });
        let ready_nodes =
            view.nodes().filter(|node| node.status.state == NodeState::Ready).map(|node| node.id);
        let reports = || reports.values().chain([&report]);
        let applied = ready_nodes.map(|node| applied_by_node(node, reports())).min().unwrap_or(view.index());
        self.applied_by_all.send_if_modified(|applied_by_all| {
            let grows = *applied_by_all < applied;
            *applied_by_all = applied.max(*applied_by_all);
            grows
        });
    }

    fn with_sessions<T>(&self, operation: impl FnOnce(&mut Sessions) -> T) -> T {
        // The table is consistent after each operation, so poisoning can be ignored.
        operation(&mut self.sessions.lock().unwrap_or_else(PoisonError::into_inner))
    }
}

impl SessionTracker {
    /// Records an event of the session.
    pub fn update(&mut self, event: impl FnOnce(&mut AssignmentProgress)) {
        event(&mut self.progress);
        let applied = self.progress.applied_index();
        self.applied_indexes.with_sessions(|sessions| {
            if let Some((_, log_index)) = sessions.active.get_mut(&self.number) {
                *log_index = applied;
            }
        });
        self.applied_indexes.changed.notify_one();
    }
}

impl Drop for SessionTracker {
    fn drop(&mut self) {
        self.applied_indexes.with_sessions(|sessions| sessions.active.remove(&self.number));
        self.applied_indexes.changed.notify_one();
    }
}

/// Returns the report on these sessions. If a node has two sessions, one of them is stale and has not been closed
/// yet, so the later log index counts.
fn report(sessions: impl Iterator<Item = (NodeId, u64)>) -> ManagerReport {
    let mut log_indexes: BTreeMap<NodeId, u64> = BTreeMap::new();
    for (node, applied) in sessions {
        let log_index = log_indexes.entry(node).or_default();
        *log_index = applied.max(*log_index);
    }
    let log_index = log_indexes.values().min().copied().unwrap_or_default();
    ManagerReport { log_index, nodes: Arc::new(log_indexes.into_keys().collect()) }
}

/// Returns the log index that a node has applied, the maximum of what managers report. A log index that was applied
/// once stays applied.
fn applied_by_node<'a>(node: NodeId, reports: impl Iterator<Item = &'a ManagerReport>) -> u64 {
    let log_indexes = reports.filter(|report| report.nodes.contains(&node)).map(|report| report.log_index);
    log_indexes.max().unwrap_or_default()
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
    let mut nodes = Arc::new(BTreeSet::new());
    while let Some(pb::AppliedByNodes { log_index, nodes: changed }) = messages.message().await? {
        if let Some(changed) = changed {
            nodes = Arc::new(changed.ids.into_iter().map(NodeId::from).collect());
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
    fn manager_reports_the_log_index_of_its_slowest_node() {
        let cases = [
            (vec![], 0, 0),
            (vec![(1, 9), (2, 7)], 7, 2),
            (vec![(1, 9), (1, 3)], 9, 1),
            (vec![(1, 9), (2, 0)], 0, 2),
        ];

        for (sessions, log_index, nodes) in cases {
            let report = report(sessions.iter().map(|(id, log_index)| (node(*id), *log_index)));

            assert_eq!((report.log_index, report.nodes.len()), (log_index, nodes), "{sessions:?}");
        }
    }

    #[test]
    fn applied_index_of_a_node_is_the_highest_that_any_manager_reports() {
        let reports = [
            ManagerReport { log_index: 5, nodes: Arc::new([node(1), node(2)].into()) },
            ManagerReport { log_index: 8, nodes: Arc::new([node(2)].into()) },
        ];

        let log_indexes = [1, 2, 3].map(|id| applied_by_node(node(id), reports.iter()));

        assert_eq!(log_indexes, [5, 8, 0], "no manager reports on the third");
    }
}
