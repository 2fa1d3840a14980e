//! Proposes the task statuses and node descriptions that agents report, in batches.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use consensus::Proposer;
use model::{KeptImageId, NodeDescription, NodeId, TaskStatus};
use store::{Change, Object, TaskKey, View};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use wire::assignment::KeeperReport;

use crate::{keepers, pacing};

/// The maximum number of queued reports. When the queue is full, sessions wait and stop reading, also heartbeats. So it has
/// room for a description and a batch of statuses from each node of a large cluster.
const QUEUE_CAPACITY: usize = 32 << 10;
/// The maximum size of the queued messages in KiB: four of the largest.
const QUEUE_KIB_MAX: u32 = 64 << 10;
/// The maximum size of an object with a reported status. An object that exceeds the size of a log entry would block
/// all other reports forever.
const OBJECT_BYTES_MAX: usize = 256 << 10;
/// The pause after a failed proposal, for example while there is no leader.
const RETRY_BACKOFF: Duration = Duration::from_millis(100);

/// A report of a node.
#[derive(Debug)]
pub(crate) enum Report {
    /// The statuses of tasks. `stored` is notified when they are committed.
    Statuses { node: NodeId, statuses: Vec<(TaskKey, TaskStatus)>, stored: oneshot::Sender<()> },
    /// The state of an image that the node keeps.
    Keeper { node: NodeId, report: KeeperReport },
    /// The description of the node.
    Hello { node: NodeId, description: Box<NodeDescription>, address: Option<std::net::IpAddr> },
}

/// The sending half of the queue.
#[derive(Clone)]
pub(crate) struct ReportSender {
    sender: mpsc::Sender<(Report, OwnedSemaphorePermit)>,
    capacity: Arc<Semaphore>,
}

/// An error returned when the manager is stopping and accepts no more reports.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Stopping;

/// The receiving half of the queue. It proposes all queued reports in one batch, with one proposal at a time.
pub(crate) struct ReportBatcher {
    proposer: Proposer,
    reports: mpsc::Receiver<(Report, OwnedSemaphorePermit)>,
}

/// The reports collected since the last proposal.
#[derive(Default)]
struct Batch {
    /// In the order of the store, so that an entry writes few of its blocks, and the leader plans few services for it.
    statuses: BTreeMap<TaskKey, (NodeId, TaskStatus)>,
    hellos: BTreeMap<NodeId, (NodeDescription, Option<std::net::IpAddr>)>,
    images: BTreeMap<KeptImageId, BTreeMap<NodeId, KeeperReport>>,
    waiting: Vec<oneshot::Sender<()>>,
    /// Released when the batch is stored.
    permits: Vec<OwnedSemaphorePermit>,
}

impl ReportSender {
    /// Queues a report from a message of this size, and waits while the queue is full.
    pub async fn send(&self, report: Report, message_bytes: usize) -> Result<(), Stopping> {
        let kib = u32::try_from(message_bytes.div_ceil(1024)).unwrap_or(u32::MAX).clamp(1, QUEUE_KIB_MAX);
        let room = self.capacity.clone().acquire_many_owned(kib).await.map_err(|_| Stopping)?;
        self.sender.send((report, room)).await.map_err(|_| Stopping)
    }
}

impl ReportBatcher {
    /// Creates a batcher and the sender for its queue.
    pub fn new(proposer: Proposer) -> (ReportSender, Self) {
        let (reports, waiting) = channel();
        (reports, Self { proposer, reports: waiting })
    }

    /// Runs until all senders are dropped.
    pub async fn run(mut self) {
        while let Some(first) = self.reports.recv().await {
            let mut batch = Batch::default();
            batch.add(first);
            while let Ok(more) = self.reports.try_recv() {
                batch.add(more);
            }
            self.store(&batch).await;
            let pause = pacing::pause_after_reports(batch.waiting.len());
            batch.acknowledge();
            if !pause.is_zero() {
                tokio::time::sleep(pause).await;
            }
        }
    }

    /// Proposes a batch until it is committed or contains no more changes.
    async fn store(&self, batch: &Batch) {
        loop {
            let changes = batch.changes(&self.proposer.view());
            if changes.is_empty() {
                return;
            }
            match self.proposer.propose_in_parts(changes).await {
                Ok(_) => return,
                // One of the objects was written concurrently: recompute the changes from a view that contains the
                // write.
                Err(consensus::UpdateError::Conflict(_)) => {
                    let _no_leader = self.proposer.read_linearizable().await;
                }
                Err(error) => {
                    tracing::debug!(%error, "could not propose the reports of nodes");
                    tokio::time::sleep(RETRY_BACKOFF).await;
                }
            }
        }
    }
}

impl Batch {
    fn add(&mut self, (report, room): (Report, OwnedSemaphorePermit)) {
        self.permits.push(room);
        match report {
            Report::Statuses { node, statuses, stored } => {
                self.statuses.extend(statuses.into_iter().map(|(task, status)| (task, (node, status))));
                self.waiting.push(stored);
            }
            Report::Keeper { node, report } => {
                self.images.entry(report.image).or_default().insert(node, report);
            }
            Report::Hello { node, description, address } => {
                self.hellos.insert(node, (*description, address));
            }
        }
    }

    fn acknowledge(self) {
        for stored in self.waiting {
            let _session_gone = stored.send(());
        }
    }

    fn changes(&self, view: &View) -> Vec<Change> {
        let statuses =
            self.statuses.iter().filter_map(|(key, (node, status))| status_change(view, key, *node, status));
        // Includes the earlier reports of this batch, so that two nodes do not get the same key.
        let mut updated = view.clone();
        let hellos = self.hellos.iter().filter_map(|(id, (description, address))| {
            let mut node = (**view.node(*id)?).clone();
            let tunnel = crate::hello::tunnel_to_store(&updated, &node, description.tunnel.as_ref());
            let description = NodeDescription { tunnel, ..description.clone() };
            let is_unchanged =
                node.description.as_deref() == Some(&description) && node.status.address == *address;
            node.description = Some(Box::new(description));
            node.status.address = *address;
            let change = (!is_unchanged).then(|| Change::Put(Object::from(node)))?;
            updated.apply_unchecked(&change);
            Some(change)
        });
        let images = self.images.iter().filter_map(|(id, reports)| keepers::change(view, *id, reports));
        statuses.chain(hellos).chain(images).filter(has_valid_size).collect()
    }
}

fn channel() -> (ReportSender, mpsc::Receiver<(Report, OwnedSemaphorePermit)>) {
    let (sender, waiting) = mpsc::channel(QUEUE_CAPACITY);
    (ReportSender { sender, capacity: Arc::new(Semaphore::new(QUEUE_KIB_MAX as usize)) }, waiting)
}

fn has_valid_size(change: &Change) -> bool {
    let size = wire::entry::size_of(change);
    if size > OBJECT_BYTES_MAX {
        tracing::error!(object = %change.key(), size, limit = OBJECT_BYTES_MAX, "ignored an oversized report");
    }
    size <= OBJECT_BYTES_MAX
}

/// Returns the change with a task's new status, or `None` if the task is not assigned to the node or its state is
/// already later.
fn status_change(view: &View, key: &TaskKey, node: NodeId, status: &TaskStatus) -> Option<Change> {
    let task = view.task_by_key(key)?;
    let is_owner = task.node == Some(node);
    // The node has yet to receive the verdict of the orchestrator.
    let is_outdated = task.is_unhealthy() && status.check_failure == Some(model::CheckFailure::Unresponsive);
    if !is_owner || is_outdated || status.state < task.status.state || *status == task.status {
        return None;
    }
    let mut task = (**task).clone();
    task.apply_status(status.clone());
    Some(Change::Put(Object::from(task)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn queued_reports_are_bounded_in_bytes() {
        let (reports, mut waiting) = channel();
        let report = || {
            let (stored, _) = oneshot::channel();
            Report::Statuses { node: NodeId::from_bits(1), statuses: Vec::new(), stored }
        };
        let largest = 16 << 20;
        for _ in 0..4 {
            reports.send(report(), largest).await.unwrap();
        }

        let mut next = std::pin::pin!(reports.send(report(), 1));
        let has_room =
            std::future::poll_fn(|context| std::task::Poll::Ready(next.as_mut().poll(context).is_ready()));
        assert!(!has_room.await);

        let mut batch = Batch::default();
        batch.add(waiting.recv().await.unwrap());
        drop(batch);
        next.await.unwrap();
        drop(waiting);
        assert_eq!(reports.send(report(), 1).await, Err(Stopping));
    }

    #[test]
    fn oversized_report_is_ignored_and_others_are_stored() {
        let view = testkit::notation::parse("node a | node b");
        let mut batch = Batch::default();
        for (node, bytes) in view.nodes().zip([256 << 10, 250 << 10]) {
            let description =
                NodeDescription { hostname: "h".repeat(bytes), ..*node.description.clone().unwrap() };
            batch.hellos.insert(node.id, (description, None));
        }

        let changes = batch.changes(&view);

        let keys: Vec<_> = changes.iter().map(Change::key).collect();
        assert_eq!(keys, [store::Key::from(view.nodes().nth(1).unwrap().id)]);
    }
}
