//! The gRPC service, and the state of the leader.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use consensus::Proposer;
use futures_util::{Stream, StreamExt};
use identity::{Latency, Tls};
use image_reference::Digest;
use model::{NodeId, NodeState};
use store::{Key, View};
use timing::Timing;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request as Call, Response, Status, Streaming};
use wire::pb;
use wire::pb::content_notice::Kind as Notice;
use wire::pb::content_report::Kind as Report;
use wire::pb::content_tracker_server::{self, ContentTrackerServer};

use crate::relay::{self, Relay};
use crate::tag_conversion;
use crate::tracker::{Answer, InventoryChange, Request, Source, TaggedImage, Tracker};

/// The maximum number of queued messages to a node. A node that does not read them loses its session.
const OUTBOX_CAPACITY: usize = 4096;
/// The maximum size of a message: the inventory of 200,000 digests.
const MESSAGE_BYTES_MAX: usize = 16 << 20;
/// The interval in which leadership and the nodes are checked.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The gRPC service for the content sessions of nodes.
#[derive(Clone)]
pub struct ContentTracker {
    proposer: Proposer,
    relay: Relay,
    /// `None` while this manager does not lead.
    leadership: Arc<Mutex<Option<Leadership>>>,
}

/// The state of a leader in one term.
struct Leadership {
    term: u64,
    since: Instant,
    tracker: Tracker,
    sessions: BTreeMap<NodeId, Session>,
    last_session: u64,
    /// An expected node that has not reported. While that is so, the others need no check.
    awaited: Option<NodeId>,
    latency: Latency,
    /// The view of the last periodic check.
    checked_view: View,
}

struct Session {
    number: u64,
    address: String,
    /// Boxed, because even an empty queue has room for 32 messages.
    outbox: mpsc::Sender<Box<Notice>>,
    /// The first inventory has arrived.
    has_reported: bool,
}

impl ContentTracker {
    /// Creates the service, and the background loop that must run beside it.
    pub fn new(proposer: Proposer, tls: Tls) -> (Self, impl Future<Output = ()> + Send) {
        let tracker = Self { proposer, relay: Relay::new(tls), leadership: Arc::default() };
        (tracker.clone(), tracker.run())
    }

    /// Returns the gRPC service.
    pub fn service(&self) -> ContentTrackerServer<Self> {
        ContentTrackerServer::new(self.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX)
    }

    async fn run(self) {
        let mut statuses = self.proposer.statuses();
        let mut tick = tokio::time::interval(CHECK_INTERVAL);
        loop {
            let is_periodic = tokio::select! {
                // The status changes with each write.
                changed = statuses.changed() => if changed.is_ok() { false } else { return },
                _ = tick.tick() => true,
            };
            let view = self.proposer.view();
            let conversion = self.lock_current().as_mut().and_then(|leadership| {
                if !leadership.tracker.is_complete() {
                    leadership.check_reports(&view);
                }
                if is_periodic {
                    leadership.check_nodes(&view);
                }
                leadership
                    .tracker
                    .is_complete()
                    .then(|| tag_conversion::conversion(&view, &leadership.tracker))
                    .flatten()
            });
            if let Some(changes) = conversion
                && let Err(error) = self.proposer.propose(changes).await
            {
                tracing::debug!(%error, "the conversion of tags is repeated");
            }
        }
    }

    /// Returns the state of the current term. Sessions of a former one end.
    fn lock_current(&self) -> MutexGuard<'_, Option<Leadership>> {
        let status = self.proposer.status();
        // Each event is applied completely, so poisoning can be ignored.
        let mut leadership = self.leadership.lock().unwrap_or_else(PoisonError::into_inner);
        if !status.is_leader() {
            *leadership = None;
        } else if leadership.as_ref().is_none_or(|leadership| leadership.term != status.term) {
            *leadership = Some(Leadership::new(status.term, self.proposer.raft().latency().clone()));
        }
        leadership
    }

    fn connect(&self, node: NodeId, outbox: &mpsc::Sender<Box<Notice>>) -> Option<u64> {
        Some(self.lock_current().as_mut()?.connect(node, outbox.clone()))
    }

    /// Returns the time for which the content of a node outlasts its session, which may have ended with a follower.
    fn reconnection_timeout(&self) -> Option<Duration> {
        let view = Some(self.proposer.view()).filter(relay::is_active)?;
        Some(self.lock_current().as_ref()?.report_timeout(&view))
    }

    /// Handles the messages of a node until its session ends.
    async fn receive(self, node: NodeId, session: u64, mut reports: Streaming<pb::ContentReport>) {
        while let Ok(Some(report)) = reports.message().await {
            let mut leadership = self.lock_current();
            let Some(leadership) = leadership.as_mut().filter(|it| it.has_session(node, session)) else {
                return;
            };
            if let Some(report) = report.kind
                && let Err(status) = leadership.apply(node, report)
            {
                tracing::warn!(%node, %status, "a node has reported invalid content");
                leadership.disconnect(node);
                return;
            }
        }
        drop(reports);
        if let Some(timeout) = self.reconnection_timeout() {
            tokio::time::sleep(timeout).await;
        }
        let mut leadership = self.lock_current();
        if let Some(leadership) = leadership.as_mut().filter(|it| it.has_session(node, session)) {
            leadership.disconnect(node);
        }
    }
}

impl Leadership {
    fn new(term: u64, latency: Latency) -> Self {
        Self {
            term,
            since: Instant::now(),
            tracker: Tracker::default(),
            sessions: BTreeMap::new(),
            last_session: 0,
            awaited: None,
            latency,
            checked_view: View::default(),
        }
    }

    /// Starts a session, which replaces the node's former one, and returns its number.
    fn connect(&mut self, node: NodeId, outbox: mpsc::Sender<Box<Notice>>) -> u64 {
        self.last_session += 1;
        let number = self.last_session;
        let answers = self.tracker.connect(node);
        let session = Session { number, address: String::new(), outbox, has_reported: false };
        self.sessions.insert(node, session);
        self.send(answers);
        number
    }

    fn has_session(&self, node: NodeId, number: u64) -> bool {
        self.sessions.get(&node).is_some_and(|session| session.number == number)
    }

    fn apply(&mut self, node: NodeId, report: Report) -> Result<(), Status> {
        let answers = match report {
            Report::Inventory(inventory) => {
                if let Some(session) = self.sessions.get_mut(&node) {
                    session.has_reported = true;
                    if !inventory.address.is_empty() {
                        session.address.clone_from(&inventory.address);
                    }
                }
                self.tracker.update(node, inventory_change(inventory)?)
            }
            Report::Request(request) => self.tracker.request(node, content_request(request)?),
            Report::End(pb::RequestEnd { id, is_complete }) => {
                self.tracker.end_request(node, id, is_complete)
            }
            Report::Query(pb::Probe { id }) => {
                self.notify(node, Notice::Answer(pb::ProbeAnswer { query_id: id }));
                Vec::new()
            }
        };
        self.send(answers);
        Ok(())
    }

    fn send(&mut self, answers: Vec<Answer>) {
        for Answer { node, request_id, source } in answers {
            let kind = match source {
                Source::Node(source) => {
                    let address = self.sessions.get(&source).map(|it| it.address.clone()).unwrap_or_default();
                    let node_id = source.to_string();
                    pb::content_source::Kind::Node(pb::NodeAddress { node_id, address })
                }
                Source::Registry => pb::content_source::Kind::Registry(pb::NoNode {}),
                Source::Missing => pb::content_source::Kind::Missing(pb::NoNode {}),
            };
            self.notify(node, Notice::Source(pb::ContentSource { request_id, kind: Some(kind) }));
        }
    }

    /// Queues a message. A node whose queue is full loses its session, and reports its content again.
    fn notify(&mut self, node: NodeId, notice: Notice) {
        let Some(session) = self.sessions.get(&node) else { return };
        if session.outbox.try_send(Box::new(notice)).is_err() {
            self.disconnect(node);
        }
    }

    fn disconnect(&mut self, node: NodeId) {
        self.sessions.remove(&node);
        let answers = self.tracker.disconnect(node);
        self.send(answers);
    }

    /// Ends the wait for the reports of nodes when all have reported, or had the time for it.
    fn check_reports(&mut self, view: &View) {
        let has_reported = |id: &NodeId| self.sessions.get(id).is_some_and(|session| session.has_reported);
        let is_awaited = |id: &NodeId| !has_reported(id) && is_expected(view, *id);
        self.awaited = self.awaited.filter(is_awaited).or_else(|| view.node_ids().find(is_awaited));
        if self.awaited.is_none() || self.since.elapsed() >= self.report_timeout(view) {
            self.awaited.into_iter().for_each(warn_of_missing_report);
            let answers = self.tracker.set_complete();
            self.send(answers);
        }
    }

    /// Returns the time after which a node that has not reported delays no requests.
    fn report_timeout(&self, view: &View) -> Duration {
        let period = view.cluster().map_or(Timing::PERIOD_MIN, |cluster| cluster.spec.heartbeat_period);
        Timing::new(period, view.node_count(), view.managers().count(), self.latency.to_any_node())
            .content_report_timeout()
    }

    /// Ends the sessions of nodes that have gone down, whose connections may take longer to time out.
    fn check_nodes(&mut self, view: &View) {
        let previous = std::mem::replace(&mut self.checked_view, view.clone());
        if previous.has_same_nodes(view) {
            return;
        }
        for difference in store::named_object_differences(&previous, view) {
            let Key::Node(id) = difference.key() else { continue };
            let was_up = state_of(&previous, id).is_some_and(|state| state != NodeState::Down);
            if was_up && state_of(view, id) == Some(NodeState::Down) {
                self.disconnect(id);
            }
        }
    }
}

type Notices = Pin<Box<dyn Stream<Item = Result<pb::ContentNotice, Status>> + Send>>;

#[tonic::async_trait]
impl content_tracker_server::ContentTracker for ContentTracker {
    type TrackStream = Notices;

    async fn track(
        &self,
        call: Call<Streaming<pb::ContentReport>>,
    ) -> Result<Response<Self::TrackStream>, Status> {
        let node = identity::require_node(&call)?.node_id;
        let node: NodeId = node.parse().map_err(|_| Status::internal("the certificate names no node id"))?;
        let relayed_node = relay::relayed_node(&call, &self.proposer.view())?;
        let node = relayed_node.unwrap_or(node);
        if self.proposer.view().node(node).is_none() {
            // This manager may be behind the one that admitted the node.
            return Err(Status::unavailable(format!("node {node} is not known to this manager yet")));
        }
        let (outbox, notices) = mpsc::channel(OUTBOX_CAPACITY);
        match self.connect(node, &outbox) {
            Some(session) => drop(tokio::spawn(self.clone().receive(node, session, call.into_inner()))),
            None => {
                let leader = self.proposer.status().leader.map(|leader| leader.address).unwrap_or_default();
                if relayed_node.is_none() && !leader.is_empty() && relay::is_active(&self.proposer.view()) {
                    let from_leader = self.relay.open(&leader, node, call.into_inner()).await?;
                    drop(tokio::spawn(relay::forward(from_leader, outbox)));
                } else {
                    let notice = Box::new(Notice::Leader(leader));
                    outbox.try_send(notice).map_err(|_| Status::internal("a new queue has room"))?;
                }
            }
        }
        let notices = ReceiverStream::new(notices).map(|notice| pb::ContentNotice { kind: Some(*notice) });
        Ok(Response::new(Box::pin(notices.map(Ok))))
    }
}

fn state_of(view: &View, node: NodeId) -> Option<NodeState> {
    view.node(node).map(|node| node.status.state)
}

/// Returns `true` if a node may still report. After a restore, the state of healthy nodes is `Unknown`.
fn is_expected(view: &View, node: NodeId) -> bool {
    matches!(state_of(view, node), Some(NodeState::Ready | NodeState::Unknown))
}

fn warn_of_missing_report(node: NodeId) {
    tracing::warn!(%node, "a node has not reported its images, so that lookups lack them");
}

fn digest(bytes: &[u8]) -> Result<Digest, Status> {
    Digest::from_bytes(bytes).ok_or_else(|| Status::invalid_argument("a digest has 32 bytes"))
}

fn inventory_change(inventory: pb::ContentInventory) -> Result<InventoryChange, Status> {
    let pb::ContentInventory { address: _, added, removed, tagged, untagged } = inventory;
    let tagged = tagged.into_iter().map(|tagged| {
        let pb::TaggedImage { name, image, tagged_at_ms, is_from_registry } = tagged;
        Ok((name, TaggedImage { tagged_at_ms, image: digest(&image)?, is_from_registry }))
    });
    Ok(InventoryChange {
        added: added.iter().map(|bytes| digest(bytes)).collect::<Result<_, _>>()?,
        removed: removed.iter().map(|bytes| digest(bytes)).collect::<Result<_, _>>()?,
        tagged: tagged.collect::<Result<_, Status>>()?,
        untagged,
    })
}

fn content_request(request: pb::ContentRequest) -> Result<Request, Status> {
    let pb::ContentRequest { id, digest: bytes, has_registry, failed_nodes } = request;
    let failed_nodes = failed_nodes.iter().filter_map(|node| node.parse().ok()).collect();
    Ok(Request { id, digest: digest(&bytes)?, has_registry, failed_nodes })
}

#[cfg(test)]
mod tests {
    use testkit::notation;

    use super::*;

    #[test]
    fn new_leader_waits_until_an_idle_or_distant_node_can_have_reconnected() {
        let is_complete = [(0, 5), (0, 11), (400, 11), (400, 23)].map(|(round_trip_ms, seconds)| {
            let mut leadership = Leadership::new(1, Latency::default());
            leadership.latency.record_any_node(Duration::from_millis(round_trip_ms));
            leadership.since -= Duration::from_secs(seconds);
            leadership.check_reports(&notation::parse("node a"));
            leadership.tracker.is_complete()
        });

        assert_eq!(is_complete, [false, true, false, true]);
    }

    #[test]
    fn new_leader_waits_for_restored_nodes_until_they_are_down() {
        let is_complete = ["node a unknown", "node a down"].map(|cluster| {
            let mut leadership = Leadership::new(1, Latency::default());
            leadership.check_reports(&notation::parse(cluster));
            leadership.tracker.is_complete()
        });

        assert_eq!(is_complete, [false, true]);
    }

    #[test]
    fn node_is_disconnected_when_it_goes_down_and_can_return_before_it_is_ready() {
        let (mut leadership, node) =
            (Leadership::new(1, Latency::default()), NodeId::from_bits(notation::id_bits("a")));

        let is_connected = ["node a", "node a down", "node a down drain"].map(|cluster| {
            let view = notation::parse(cluster);
            let session = leadership.connect(node, mpsc::channel(1).0);
            leadership.check_nodes(&view);
            leadership.has_session(node, session)
        });

        assert_eq!(is_connected, [true, false, true]);
    }
}
