//! The session with the leader: reports the content of this node, and receives the sources of requested content.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::{FutureExt, StreamExt};
use identity::{SharedChannel, Tls};
use image::{Digest, Inventory, TaggedImage};
use timing::{ContentTiming, SessionTiming};
use tokio::sync::{mpsc, oneshot, watch};
use tokio::time::Instant;
use tokio_stream::StreamMap;
use tokio_stream::wrappers::{ReceiverStream, WatchStream};
use tonic::transport::Channel;
use tonic::{Status, Streaming};
use wire::pb;
use wire::pb::content_notice::Kind as Notice;
use wire::pb::content_report::Kind as Report;
use wire::pb::content_source::Kind as SourceKind;
use wire::pb::content_tracker_client::ContentTrackerClient;

use crate::provider::{self, ContentProvider};

/// The maximum number of queued messages to the leader.
const OUTBOX_CAPACITY: usize = 256;
/// The time between a change of the content and its report, so that a burst of changes causes only one.
const REPORT_DELAY: Duration = Duration::from_millis(100);
/// The number of failures after which other managers are tried than that of the agent.
const SHARED_CHANNEL_FAILURES_MAX: u32 = 3;

/// An operation of a request or query.
pub(crate) enum Command {
    Request {
        request: pb::ContentRequest,
        source: oneshot::Sender<SourceKind>,
    },
    End {
        id: u64,
        content: Option<Digest>,
    },
    Probe {
        answered: oneshot::Sender<()>,
    },
    /// Reports the content now, without [`REPORT_DELAY`].
    ReportInventory,
}

/// The state of the session loop.
pub(crate) struct SessionLoop {
    pub tls: Tls,
    /// The connection of the agent. It counts as seen once a session has tried it.
    pub shared_channel: watch::Receiver<SharedChannel>,
    pub managers: watch::Receiver<Vec<String>>,
    /// The ids of all nodes, whose number determines the [`ContentTiming`].
    pub nodes: watch::Receiver<BTreeSet<String>>,
    /// The address at which other nodes read the content, as `host:port`.
    pub address: String,
    pub providers: Arc<[Box<dyn ContentProvider>]>,
    pub commands: mpsc::Receiver<Command>,
    /// The time since which there is no session; `None` if there is one, or if the next request would open one.
    pub disconnected_since: watch::Sender<Option<Instant>>,
    /// The connection of the current session, which calls to the leader share.
    pub leader: watch::Sender<Option<Channel>>,
    pub requests: Requests,
}

/// The unanswered requests and queries. They are sent again in each session.
#[derive(Default)]
pub(crate) struct Requests {
    content: BTreeMap<u64, (pb::ContentRequest, oneshot::Sender<SourceKind>)>,
    probes: BTreeMap<u64, oneshot::Sender<()>>,
    last_query: u64,
}

type Outbox = mpsc::Sender<pb::ContentReport>;

/// The connections to managers that have answered during the search for the leader, by address.
type Channels = BTreeMap<String, Channel>;

/// The last sign of life of the leader, or the unanswered probe after it.
#[derive(Clone, Copy)]
enum Liveness {
    HeardAt(Instant),
    ProbedAt(Instant),
}

impl SessionLoop {
    /// Opens one session after the other.
    pub async fn run(mut self) {
        let mut next_manager = 0usize;
        let mut failures = 0u32;
        let mut channels = Channels::new();
        let mut leader = None;
        loop {
            let managers = self.managers.borrow().clone();
            let any_manager = || managers.get(next_manager % managers.len().max(1)).cloned();
            let known_leader = leader.take();
            let is_redirected = known_leader.is_some();
            let shared = || self.use_shared_channel(failures, &mut channels);
            let address = known_leader.or_else(shared).or_else(any_manager);
            if let Some(address) = address {
                leader = match self.session(&address, &mut channels).await {
                    Ok(leader) => leader,
                    Err(status) => {
                        tracing::debug!(manager = %address, %status, "no content session with this manager");
                        None
                    }
                };
                self.leader.send_replace(None);
                let had_session = self.disconnected_since.borrow().is_none();
                if had_session {
                    self.disconnected_since.send_replace(Some(Instant::now()));
                    failures = 0;
                    // The lost leader is tried last. The list may have changed during the session.
                    next_manager =
                        self.managers.borrow().iter().position(|it| *it == address).unwrap_or(next_manager);
                }
            }
            let has_next_address =
                if leader.is_some() { !is_redirected } else { self.has_new_shared_channel() };
            if !has_next_address {
                next_manager += 1;
                tokio::time::sleep(ContentTiming::RETRY_BACKOFF).await;
                self.wait_while_idle(self.timing().reconnect_delay(failures, rand::random())).await;
                failures = failures.saturating_add(1);
            }
        }
    }

    /// Returns `true` if the session has to move to the connection of the agent.
    fn has_new_shared_channel(&self) -> bool {
        let is_relayed = ContentTiming::is_relayed(self.nodes.borrow().len());
        let shared = self.shared_channel.borrow();
        is_relayed && shared.has_changed() && shared.is_some()
    }

    /// Adds the connection of the agent to `channels` and returns its address, if the next session has to use it.
    fn use_shared_channel(&mut self, failures: u32, channels: &mut Channels) -> Option<String> {
        let is_relayed = ContentTiming::is_relayed(self.nodes.borrow().len());
        if !is_relayed || (failures > SHARED_CHANNEL_FAILURES_MAX && !self.has_new_shared_channel()) {
            return None;
        }
        let (address, channel) = self.shared_channel.borrow_and_update().clone()?;
        channels.insert(address.clone(), channel);
        Some(address)
    }

    fn timing(&self) -> ContentTiming {
        if self.requests.is_waiting() {
            ContentTiming::SHORTEST
        } else {
            ContentTiming::idle(self.nodes.borrow().len())
        }
    }

    /// Waits until the delay has passed, or a request needs the leader.
    async fn wait_while_idle(&mut self, delay: Duration) {
        if delay.is_zero() {
            return;
        }
        // This time must not count towards the fallback of a request.
        self.disconnected_since.send_replace(None);
        let end = Instant::now() + delay;
        while !self.requests.is_waiting()
            && let Ok(Some(command)) = tokio::time::timeout_at(end, self.commands.recv()).await
        {
            // The next session starts with the inventory and all open requests.
            self.requests.start(command);
        }
        self.disconnected_since.send_replace(Some(Instant::now()));
    }

    /// Returns the time of the next probe, or at which the open one has failed.
    fn deadline(&self, liveness: Liveness) -> Instant {
        match liveness {
            Liveness::HeardAt(time) => time + self.timing().probe_interval(),
            Liveness::ProbedAt(time) => time + self.timing().probe_timeout(self.tls.latency().to_managers()),
        }
    }

    /// Opens a session and returns when it has ended, with the address of the leader if it is another manager.
    async fn session(&mut self, address: &str, channels: &mut Channels) -> Result<Option<String>, Status> {
        let channel =
            channels.remove(address).unwrap_or_else(|| identity::long_keep_alive_channel(address, &self.tls));
        let (outbox, reports) = mpsc::channel(OUTBOX_CAPACITY);
        let mut changes = self.watch_providers();
        let mut reported = provider::inventory(&self.providers);
        let complete = difference(&Inventory::default(), &reported);
        send(&outbox, Report::Inventory(pb::ContentInventory { address: self.address.clone(), ..complete }))
            .await?;
        let (mut notices, first) = self.open(channel.clone(), &outbox, reports).await?;
        if let Notice::Leader(leader) = first {
            channels.insert(address.to_owned(), channel);
            return Ok(Some(leader).filter(|leader| !leader.is_empty()));
        }
        channels.clear();
        self.leader.send_replace(Some(channel));
        self.handle(first);
        for report in self.requests.reports() {
            send(&outbox, report).await?;
        }
        self.disconnected_since.send_replace(None);
        let mut report_at = None;
        let mut liveness = Liveness::HeardAt(Instant::now());
        let mut shared_channel = self.shared_channel.clone();
        while !self.has_new_shared_channel() {
            let deadline = self.deadline(liveness);
            tokio::select! {
                // An answer that has arrived takes precedence over its deadline.
                biased;
                notice = notices.message() => {
                    let Some(notice) = notice?.and_then(|notice| notice.kind) else { return Ok(None) };
                    liveness = Liveness::HeardAt(Instant::now());
                    self.handle(notice);
                }
                () = tokio::time::sleep_until(deadline) => {
                    if let Liveness::ProbedAt(_) = liveness {
                        return Err(Status::deadline_exceeded("no answer to a probe"));
                    }
                    send(&outbox, probe()).await?;
                    liveness = Liveness::ProbedAt(Instant::now());
                }
                command = self.commands.recv() => {
                    let Some(command) = command else { return Ok(None) };
                    if let Command::End { content: Some(digest), .. } = &command {
                        // The leader learns it from the command.
                        reported.digests.insert(*digest);
                    }
                    // Its answer confirms that the leader knows the content.
                    if matches!(command, Command::Probe { .. })
                        && (report_at.take().is_some() || changes.next().now_or_never().flatten().is_some())
                    {
                        self.report_changes(&outbox, &mut reported).await?;
                    }
                    match self.requests.start(command) {
                        Some(report) => send(&outbox, report).await?,
                        None => self.report_changes(&outbox, &mut reported).await?,
                    }
                }
                Some(_) = changes.next() => {
                    report_at = report_at.or(Some(Instant::now() + REPORT_DELAY));
                }
                () = wait_until(report_at) => {
                    report_at = None;
                    self.report_changes(&outbox, &mut reported).await?;
                }
                Ok(()) = shared_channel.changed() => {}
            }
        }
        Ok(None)
    }

    fn watch_providers(&self) -> StreamMap<usize, WatchStream<()>> {
        self.providers
            .iter()
            .map(|provider| WatchStream::from_changes(provider.watch()))
            .enumerate()
            .collect()
    }

    /// Starts the call, and waits for the first notice, which shows whether the manager leads.
    async fn open(
        &self,
        channel: Channel,
        outbox: &Outbox,
        reports: mpsc::Receiver<pb::ContentReport>,
    ) -> Result<(Streaming<pb::ContentNotice>, Notice), Status> {
        send(outbox, probe()).await?;
        let latency = self.tls.latency();
        let opened = latency.session_timeout(SessionTiming::open_timeout, async {
            let mut client = ContentTrackerClient::new(channel);
            let mut notices = client.track(ReceiverStream::new(reports)).await?.into_inner();
            let first = notices.message().await?.and_then(|notice| notice.kind);
            Ok((notices, first.ok_or_else(|| Status::unavailable("the session has ended"))?))
        });
        opened.await.map_err(|_| Status::deadline_exceeded("no answer in time"))?
    }

    async fn report_changes(&self, outbox: &Outbox, reported: &mut Inventory) -> Result<(), Status> {
        let current = provider::inventory(&self.providers);
        let change = difference(reported, &current);
        if change != pb::ContentInventory::default() {
            send(outbox, Report::Inventory(change)).await?;
        }
        *reported = current;
        Ok(())
    }

    fn handle(&mut self, notice: Notice) {
        match notice {
            Notice::Leader(_) => {}
            Notice::Source(pb::ContentSource { request_id, kind }) => {
                if let Some((_, source)) = self.requests.content.remove(&request_id) {
                    // The request may have been dropped.
                    let _dropped = source.send(kind.unwrap_or(SourceKind::Missing(pb::NoNode {})));
                }
            }
            Notice::Answer(pb::ProbeAnswer { query_id }) => {
                if let Some(answered) = self.requests.probes.remove(&query_id) {
                    let _dropped = answered.send(());
                }
            }
        }
    }
}

impl Requests {
    /// Returns `true` if a caller waits for an answer.
    fn is_waiting(&self) -> bool {
        self.content.values().any(|(_, source)| !source.is_closed())
            || self.probes.values().any(|answered| !answered.is_closed())
    }

    /// Records a command, and returns its message; `None` stands for the inventory.
    fn start(&mut self, command: Command) -> Option<Report> {
        Some(match command {
            Command::ReportInventory => return None,
            Command::Request { request, source } => {
                self.content.insert(request.id, (request.clone(), source));
                Report::Request(request)
            }
            Command::End { id, content } => {
                self.content.remove(&id);
                Report::End(pb::RequestEnd { id, is_complete: content.is_some() })
            }
            Command::Probe { answered } => {
                self.last_query += 1;
                self.probes.insert(self.last_query, answered);
                Report::Query(pb::Probe { id: self.last_query })
            }
        })
    }

    /// Returns the messages of all unanswered requests.
    fn reports(&mut self) -> Vec<Report> {
        self.content.retain(|_, (_, source)| !source.is_closed());
        self.probes.retain(|_, answered| !answered.is_closed());
        let content = self.content.values().map(|(request, _)| Report::Request(request.clone()));
        content.chain(self.probes.keys().map(|id| Report::Query(pb::Probe { id: *id }))).collect()
    }
}

/// Returns a probe for whose answer no caller waits. No other has its id, 0.
fn probe() -> Report {
    Report::Query(pb::Probe::default())
}

async fn wait_until(time: Option<Instant>) {
    match time {
        Some(time) => tokio::time::sleep_until(time).await,
        None => std::future::pending().await,
    }
}

async fn send(outbox: &Outbox, report: Report) -> Result<(), Status> {
    let sent = outbox.send(pb::ContentReport { kind: Some(report) }).await;
    sent.map_err(|_closed| Status::unavailable("the session has ended"))
}

/// Returns the message with the difference between two inventories.
fn difference(before: &Inventory, after: &Inventory) -> pb::ContentInventory {
    let bytes = |digest: &Digest| digest.as_bytes().to_vec().into();
    let is_new = |(name, image): &(&String, &TaggedImage)| before.tagged.get(*name) != Some(*image);
    let tagged = after.tagged.iter().filter(is_new).map(|(name, image)| {
        let TaggedImage { id, tagged_at_ms, is_from_registry } = *image;
        let tagged_at_ms = i64::try_from(tagged_at_ms).unwrap_or(i64::MAX);
        pb::TaggedImage { name: name.clone(), image: bytes(&id), tagged_at_ms, is_from_registry }
    });
    pb::ContentInventory {
        address: String::new(),
        added: after.digests.difference(&before.digests).map(bytes).collect(),
        removed: before.digests.difference(&after.digests).map(bytes).collect(),
        tagged: tagged.collect(),
        untagged: before.tagged.keys().filter(|name| !after.tagged.contains_key(*name)).cloned().collect(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn inventory(digests: &[&str], tagged: &[(&str, &str)]) -> Inventory {
        let tagged_image = |text: &str| TaggedImage {
            id: Digest::of(text.as_bytes()),
            tagged_at_ms: text.len() as u64,
            is_from_registry: false,
        };
        Inventory {
            digests: digests.iter().map(|text| Digest::of(text.as_bytes())).collect(),
            tagged: tagged.iter().map(|(name, image)| ((*name).to_owned(), tagged_image(image))).collect(),
        }
    }

    #[test]
    fn only_differences_are_reported() {
        let before = inventory(&["a", "b"], &[("same", "a"), ("moved", "a"), ("gone", "b")]);
        let after = inventory(&["b", "c"], &[("same", "a"), ("moved", "cc"), ("new", "b")]);

        let change = difference(&before, &after);

        assert_eq!(change.added, [Digest::of(b"c").as_bytes().to_vec()]);
        assert_eq!(change.removed, [Digest::of(b"a").as_bytes().to_vec()]);
        assert_eq!(change.tagged.iter().map(|it| it.name.as_str()).collect::<Vec<_>>(), ["moved", "new"]);
        assert_eq!(change.untagged, ["gone"]);
        assert_eq!(difference(&after, &after), pb::ContentInventory::default());
    }
}
