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

use crate::format4;
use crate::format4::copies::{AnnouncedCopies, ImageCopy, Scope};
use crate::format4::disconnected::DisconnectedNodes;
use crate::relay::{self, Relay};
use crate::tracker::{Answer, InventoryChange, Request, Source, TaggedImage, Tracker};

/// The maximum number of queued messages to a node. A node that does not read them loses its session.
const OUTBOX_CAPACITY: usize = 4096;
/// The maximum size of a message: the inventory of 200,000 digests.
const MESSAGE_BYTES_MAX: usize = 16 << 20;
/// Longer than the name of any image.
const NAME_BYTES_MAX: usize = 1024;
/// The interval in which leadership and the copies of images are checked.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The interval after which nodes are told again which images to keep.
const COPIES_INTERVAL: Duration = Duration::from_secs(24 * 60 * 60);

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
    disconnected: DisconnectedNodes,
    last_session: u64,
    announced: AnnouncedCopies,
    announced_at: Instant,
    /// An expected node that has not reported. While that is so, the others need no check.
    awaited: Option<NodeId>,
    latency: Latency,
    /// The view of the last periodic check.
    checked_view: View,
    /// Nodes or their content have changed since the copies of all services were planned.
    are_copies_stale: bool,
}

struct Session {
    number: u64,
    address: String,
    /// Boxed, because even an empty queue has room for 32 messages.
    outbox: mpsc::Sender<Box<Notice>>,
    /// The first inventory has arrived.
    has_reported: bool,
    waiting_queries: Vec<pb::ImageNameQuery>,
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
            let scope = tokio::select! {
                // The status changes with each write.
                changed = statuses.changed() => if changed.is_ok() { Scope::Written } else { return },
                _ = tick.tick() => Scope::All,
            };
            let view = self.proposer.view();
            let conversion = self.lock_current().as_mut().and_then(|leadership| {
                leadership.check(&view, scope);
                let has_all_tags = leadership.tracker.is_complete() && leadership.disconnected.is_empty();
                has_all_tags.then(|| format4::conversion(&view, &leadership.tracker)).flatten()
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
        let now = Instant::now();
        Self {
            term,
            since: now,
            tracker: Tracker::default(),
            sessions: BTreeMap::new(),
            disconnected: DisconnectedNodes::default(),
            last_session: 0,
            announced: AnnouncedCopies::default(),
            announced_at: now,
            awaited: None,
            latency,
            checked_view: View::default(),
            are_copies_stale: true,
        }
    }

    /// Starts a session, which replaces the node's former one, and returns its number.
    fn connect(&mut self, node: NodeId, outbox: mpsc::Sender<Box<Notice>>) -> u64 {
        self.last_session += 1;
        let number = self.last_session;
        self.disconnected.insert(node, self.tracker.tags_of(node), Instant::now());
        let answers = self.tracker.connect(node);
        let session = Session {
            number,
            address: String::new(),
            outbox,
            has_reported: false,
            waiting_queries: Vec::new(),
        };
        self.sessions.insert(node, session);
        // The node may have restarted before it had the images.
        self.announced.remove_node(node);
        self.are_copies_stale = true;
        self.send(answers);
        number
    }

    fn has_session(&self, node: NodeId, number: u64) -> bool {
        self.sessions.get(&node).is_some_and(|session| session.number == number)
    }

    fn apply(&mut self, node: NodeId, report: Report) -> Result<(), Status> {
        self.are_copies_stale |= matches!(report, Report::Inventory(_) | Report::End(_));
        let answers = match report {
            Report::Inventory(inventory) => {
                self.disconnected.remove(node);
                if let Some(session) = self.sessions.get_mut(&node) {
                    session.has_reported = true;
                    if !inventory.address.is_empty() {
                        session.address.clone_from(&inventory.address);
                    }
                }
                let change = inventory_change(inventory)?;
                self.announced.remove_content(node, &change);
                self.tracker.update(node, change)
            }
            Report::Request(request) => self.tracker.request(node, content_request(request)?),
            Report::End(pb::RequestEnd { id, is_complete }) => {
                self.tracker.end_request(node, id, is_complete)
            }
            Report::Query(query) => {
                self.answer_query(node, query);
                Vec::new()
            }
        };
        self.send(answers);
        Ok(())
    }

    /// Answers a query, or keeps it while the node with the newest image may not have reported. One without a name is a probe.
    fn answer_query(&mut self, node: NodeId, query: pb::ImageNameQuery) {
        let known = self.tracker.find_image(&query.name);
        let may_wait = (1..=NAME_BYTES_MAX).contains(&query.name.len())
            && (!self.tracker.is_complete() || self.disconnected.have_newer_image(&query.name, known));
        match self.sessions.get_mut(&node).filter(|_| may_wait) {
            Some(session) if session.waiting_queries.len() < OUTBOX_CAPACITY => {
                session.waiting_queries.push(query)
            }
            Some(_) => self.disconnect(node),
            None => self.notify(node, Notice::Answer(name_answer(query.id, known))),
        }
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
        self.are_copies_stale |= self.sessions.remove(&node).is_some();
        self.disconnected.insert(node, self.tracker.tags_of(node), Instant::now());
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
            self.answer_waiting_queries();
        }
    }

    /// Ends the wait for disconnected nodes that have reported again, are down, or had the time to reconnect.
    fn check_disconnected(&mut self, view: &View, now: Instant) {
        let timeout = self.report_timeout(view);
        self.disconnected.retain(|node, since| {
            let (is_expected, is_late) = (is_expected(view, node), now >= since + timeout);
            if is_expected && is_late {
                warn_of_missing_report(node);
            }
            is_expected && !is_late
        });
        self.answer_waiting_queries();
    }

    /// Returns the time after which a node that has not reported delays no requests. Nodes of earlier versions never report.
    fn report_timeout(&self, view: &View) -> Duration {
        let period = view.cluster().map_or(Timing::PERIOD_MIN, |cluster| cluster.spec.heartbeat_period);
        Timing::new(period, view.node_count(), view.managers().count(), self.latency.to_any_node())
            .content_report_timeout()
    }

    fn answer_waiting_queries(&mut self) {
        let sessions = self.sessions.iter_mut();
        let queries: Vec<_> = sessions
            .flat_map(|(node, it)| it.waiting_queries.drain(..).map(|query| (*node, query)))
            .collect();
        queries.into_iter().for_each(|(node, query)| self.answer_query(node, query));
    }

    /// Ends the sessions of nodes that have gone down, whose connections may take longer to time out.
    fn check_nodes(&mut self, view: &View) {
        let previous = std::mem::replace(&mut self.checked_view, view.clone());
        if previous.has_same_nodes(view) {
            return;
        }
        for difference in store::named_object_differences(&previous, view) {
            let Key::Node(id) = difference.key() else { continue };
            self.are_copies_stale = true;
            let was_up = state_of(&previous, id).is_some_and(|state| state != NodeState::Down);
            if was_up && state_of(view, id) == Some(NodeState::Down) {
                self.disconnect(id);
            }
        }
    }

    /// Follows the state of nodes, and announces images to keep.
    fn check(&mut self, view: &View, mut scope: Scope) {
        if !self.tracker.is_complete() {
            self.check_reports(view);
        }
        if self.announced_at.elapsed() >= COPIES_INTERVAL {
            self.announced = AnnouncedCopies::default();
            self.announced_at = Instant::now();
        }
        if let Scope::All = scope {
            self.check_nodes(view);
            self.check_disconnected(view, Instant::now());
            if !std::mem::take(&mut self.are_copies_stale) {
                scope = Scope::Written;
            }
        }
        if !format4::is_active(view) {
            // Its view would keep old state in memory.
            self.announced = AnnouncedCopies::default();
            return;
        }
        for ImageCopy { node, owner, image, digest: _ } in self.announced.update(view, &self.tracker, scope) {
            self.notify(node, Notice::Keep(pb::ImageToKeep { service_id: owner, image }));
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

fn name_answer(query_id: u64, tagged: Option<TaggedImage>) -> pb::ImageNameAnswer {
    let Some(TaggedImage { tagged_at_ms, image, is_from_registry }) = tagged else {
        return pb::ImageNameAnswer { query_id, ..pb::ImageNameAnswer::default() };
    };
    pb::ImageNameAnswer { query_id, image: image.as_bytes().to_vec().into(), tagged_at_ms, is_from_registry }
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

    fn query(name: &str) -> pb::ImageNameQuery {
        pb::ImageNameQuery { id: 1, name: name.into() }
    }

    #[test]
    fn new_leader_resolves_tags_only_after_all_reports() {
        let view = notation::parse("node a | node b");
        let (mut leadership, node) =
            (Leadership::new(1, Latency::default()), view.node_ids().next().unwrap());
        let (outbox, notices) = mpsc::channel(2);
        view.node_ids().for_each(|node| _ = leadership.connect(node, outbox.clone()));

        leadership.answer_query(node, query("shop:1"));
        leadership.answer_query(node, query(""));
        leadership.check_reports(&view);
        assert_eq!(notices.len(), 1, "only the probe is answered");

        for node in view.node_ids() {
            leadership.apply(node, Report::Inventory(pb::ContentInventory::default())).unwrap();
        }
        leadership.check_reports(&view);
        assert_eq!(notices.len(), 2);
    }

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

    fn report_tag(leadership: &mut Leadership, node: NodeId, version: u8) {
        let (name, image) = ("shop:1".into(), vec![version; 32].into());
        let tagged =
            vec![pb::TaggedImage { name, image, tagged_at_ms: version.into(), is_from_registry: false }];
        leadership
            .apply(node, Report::Inventory(pb::ContentInventory { tagged, ..Default::default() }))
            .unwrap();
    }

    #[test]
    fn tag_is_not_resolved_while_the_node_with_its_newest_image_reconnects() {
        let [a, b] = ["a", "b"].map(|name| NodeId::from_bits(notation::id_bits(name)));
        let view = notation::parse("node a | node b");
        // The version on b, whether it reports again, its later state, the seconds that pass, and the answer.
        for (version, reports, later, seconds, expected) in [
            (3, false, "node b", 5, None),
            (3, true, "node b", 5, Some(3)),
            (3, false, "node b down", 5, Some(2)),
            (3, false, "node b", 60, Some(2)),
            (1, false, "node b", 0, Some(2)),
        ] {
            let (mut leadership, (outbox, mut notices)) =
                (Leadership::new(1, Latency::default()), mpsc::channel(2));
            for (node, version) in [(a, 2), (b, version)] {
                leadership.connect(node, outbox.clone());
                report_tag(&mut leadership, node, version);
            }
            leadership.check_reports(&view);
            let (later, now) = (notation::parse(later), Instant::now());

            leadership.disconnect(b);
            leadership.answer_query(a, query("shop:1"));
            leadership.connect(b, outbox);
            if reports {
                report_tag(&mut leadership, b, version);
            }
            leadership.check_disconnected(&later, now + Duration::from_secs(seconds));

            let answer = notices.try_recv().ok().map(|notice| *notice);
            let answer =
                answer.map(|it| if let Notice::Answer(it) = it { it.image[0] } else { panic!("{it:?}") });
            assert_eq!(answer, expected);
        }
    }

    #[test]
    fn node_with_too_many_waiting_queries_loses_its_session() {
        let view = notation::parse("node a | node b");
        let (mut leadership, node) =
            (Leadership::new(1, Latency::default()), view.node_ids().next().unwrap());
        let session = leadership.connect(node, mpsc::channel(1).0);

        let refused = (0..=OUTBOX_CAPACITY).find(|_| {
            leadership.answer_query(node, query("shop:1"));
            !leadership.has_session(node, session)
        });

        assert_eq!(refused, Some(OUTBOX_CAPACITY));
    }

    #[test]
    fn node_is_disconnected_when_it_goes_down_and_can_return_before_it_is_ready() {
        let (mut leadership, node) =
            (Leadership::new(1, Latency::default()), NodeId::from_bits(notation::id_bits("a")));

        let is_connected = ["node a", "node a down", "node a down drain"].map(|cluster| {
            let view = notation::parse(cluster);
            let session = leadership.connect(node, mpsc::channel(1).0);
            leadership.check(&view, Scope::All);
            leadership.has_session(node, session)
        });

        assert_eq!(is_connected, [true, false, true]);
    }
}
