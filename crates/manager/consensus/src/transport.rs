//! Transport to the other members: Raft messages and snapshots.
//!
//! Each member has a queue and a task that sends its messages over one long-lived stream. A message is
//! dropped if the queue is full or there is no connection: raft retransmits what matters.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use file_system::unblock;
use protobuf::Message as _;
use raft::eraftpb::{Message, MessageType};
use rand::Rng;
use timing::Backoff;
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tokio::task::AbortHandle;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;
use wire::pb;
use wire::pb::raft_client::RaftClient;

use crate::command::Command;
use crate::config::Config;
use crate::disk::store::SnapshotStore;
use crate::forward::was_never_sent;
use crate::log::Position;
use crate::member::Peer;
use crate::replica::CapturedState;
use crate::snapshot::SnapshotMeta;

/// The number of messages that may wait for one member. Raft's own limit of appends in flight is lower.
const QUEUE_MAX: usize = 1024;
/// The number of snapshot bytes in a gRPC message, well below the 4 MiB that a receiver accepts.
const CHUNK_BYTES: usize = 1 << 20;
const BACKOFF: Backoff = Backoff { min: Duration::from_millis(50), max: Duration::from_millis(1000) };
/// The time limit of the connection that tests whether a member still listens.
const PROBE_TIMEOUT: Duration = Duration::from_millis(100);
/// The time limit of sending a snapshot. Raft then requests it again.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(600);
/// The status details with which a removed member is rejected.
pub(crate) const REMOVED: &[u8] = identity::NODE_REMOVED_DETAILS;
/// The metadata key for the address of the manager that opens a stream.
pub(crate) const SENDER_ADDRESS_KEY: &str = "drover-sender-address";
/// The metadata keys for the fork point in that status.
pub(crate) const FORK_INDEX_KEY: &str = "drover-held-index";
pub(crate) const FORK_TERM_KEY: &str = "drover-held-term";

pub(crate) struct Transport {
    runtime: Handle,
    tls: identity::Tls,
    commands: mpsc::Sender<Command>,
    snapshots: SnapshotStore,
    raft_id: u64,
    own_address: String,
    peers: BTreeMap<u64, Peer>,
    /// Managers that have sent messages, but whose addition is not in this log yet.
    unlisted_peers: BTreeMap<u64, Peer>,
    links: BTreeMap<u64, Link>,
    disk_full: Arc<AtomicBool>,
    writing: Option<SnapshotWrite>,
}

/// The task that writes the latest snapshot.
struct SnapshotWrite {
    task: AbortHandle,
    /// Disconnects when the snapshot is written, or its writing has failed or will not start.
    done: std::sync::mpsc::Receiver<Infallible>,
}

struct Link {
    address: String,
    queue: mpsc::Sender<Message>,
    task: AbortHandle,
}

impl Drop for Link {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Drop for Transport {
    /// Waits for a snapshot that is being written, because another process may open the directory next.
    fn drop(&mut self) {
        let Some(writing) = self.writing.take() else { return };
        writing.task.abort();
        // Otherwise the task writes without a pause, and may need this thread to end.
        if self.snapshots.dir.file_system.is_blocking() {
            let _ = writing.done.recv();
        }
    }
}

impl Transport {
    /// Creates a transport. `peers` are the members that a joining manager was told; after its first
    /// snapshot, the log has them.
    pub fn new(
        runtime: Handle,
        tls: identity::Tls,
        commands: mpsc::Sender<Command>,
        snapshot_store: SnapshotStore,
        config: &Config,
        peers: BTreeMap<u64, Peer>,
        disk_full: Arc<AtomicBool>,
    ) -> Self {
        let links = BTreeMap::new();
        Self {
            runtime,
            tls,
            commands,
            snapshots: snapshot_store,
            raft_id: config.raft_id,
            own_address: config.address.clone(),
            peers,
            unlisted_peers: BTreeMap::new(),
            links,
            disk_full,
            writing: None,
        }
    }

    /// Replaces the members and closes the streams to those that were removed or have another address.
    pub fn set_peers(&mut self, peers: &BTreeMap<u64, Peer>) {
        if peers.is_empty() || *peers == self.peers {
            return;
        }
        self.peers = peers.clone();
        self.unlisted_peers.retain(|raft_id, _| !peers.contains_key(raft_id));
        self.links.retain(|raft_id, link| {
            peers
                .get(raft_id)
                .or(self.unlisted_peers.get(raft_id))
                .is_some_and(|peer| peer.address == link.address)
        });
    }

    /// Records the address of a manager that is not among the members. If it was added while this one was away, and leads or
    /// campaigns now, this one can only catch up by answering it.
    pub fn add_unlisted_peer(&mut self, raft_id: u64, peer: Peer) {
        self.unlisted_peers.retain(|_, other| other.node_id != peer.node_id);
        self.unlisted_peers.insert(raft_id, peer);
    }

    /// Sends a message, or drops it.
    pub fn send(&mut self, message: Message) {
        // raft-rs lets a follower pass on the reads of others under their ids. If such a sender was removed, the refusal
        // would be taken for the removal of this manager. The sender repeats its read.
        if message.from != self.raft_id {
            return;
        }
        let to = message.to;
        let Some(peer) = self.peers.get(&to).or_else(|| self.unlisted_peers.get(&to)) else {
            return tracing::debug!(to, "the address of a member is unknown");
        };
        if message.msg_type == MessageType::MsgSnapshot {
            // Creating a channel spawns the task of its connection.
            let _runtime = self.runtime.enter();
            let client = client(&peer.address, &self.tls);
            self.runtime.spawn(send_snapshot(client, message, self.snapshots.clone(), self.commands.clone()));
            return;
        }
        if !self.links.contains_key(&to) {
            self.links.insert(to, self.open_link(to, peer));
        }
        if self.links[&to].queue.try_send(message).is_err() {
            // If the command queue is full, this notice is lost; the next message that cannot be queued
            // repeats it.
            let _ = self.commands.try_send(Command::Unreachable(to));
        }
    }

    /// Returns the round-trip time to the most distant manager; zero in a LAN.
    pub fn round_trip(&self) -> Duration {
        self.tls.latency().to_managers()
    }

    /// Connects to all members if that can take long. Followers send each other nothing before an election. If they had to
    /// connect then, all would become candidates meanwhile, and split the vote.
    pub fn preconnect(&mut self) {
        if !needs_preconnect(self.tls.latency()) {
            return;
        }
        for (&to, peer) in &self.peers {
            if to != self.raft_id && !self.links.contains_key(&to) {
                self.links.insert(to, self.open_link(to, peer));
            }
        }
    }

    fn open_link(&self, to: u64, peer: &Peer) -> Link {
        let _runtime = self.runtime.enter();
        let (queue, messages) = mpsc::channel(QUEUE_MAX);
        let sender = PeerSender {
            client: RaftClient::new(identity::raft_channel(&peer.address, &self.tls)),
            latency: self.tls.latency().clone(),
            to,
            address: peer.address.clone(),
            own_address: self.own_address.clone(),
            commands: self.commands.clone(),
            messages,
            disk_full: self.disk_full.clone(),
        };
        Link { address: peer.address.clone(), queue, task: self.runtime.spawn(sender.run()).abort_handle() }
    }

    /// Encodes and writes a snapshot in the background.
    pub fn write_snapshot(&mut self, capture: CapturedState, commands: mpsc::Sender<Command>) {
        let snapshot_store = self.snapshots.clone();
        let raft_id = self.raft_id;
        let (done_sender, done_receiver) = std::sync::mpsc::channel();
        let file_system = snapshot_store.dir.file_system.clone();
        let write = move || {
            let _written = done_sender;
            let CapturedState { meta, encode } = capture;
            let state = encode();
            match snapshot_store.write_snapshot(&meta, &state) {
                Ok(()) => Command::SnapshotWritten { meta, size_bytes: state.len() },
                Err(error) => {
                    tracing::warn!(%error, raft_id, "a snapshot could not be written; the log grows until one can");
                    Command::SnapshotFailed
                }
            }
        };
        let task = self.runtime.spawn(async move {
            let _stopped = commands.send(unblock(&*file_system, write).await).await;
        });
        self.writing = Some(SnapshotWrite { task: task.abort_handle(), done: done_receiver });
    }
}

/// Returns `true` if managers are distant, or if the nodes of a failed leader can delay their handshakes.
fn needs_preconnect(latency: &identity::Latency) -> bool {
    !(latency.to_managers() + latency.queueing_delay()).is_zero()
}

/// Returns a client for the manager at an address, which connects on its first call.
pub(crate) fn client(address: &str, tls: &identity::Tls) -> RaftClient<Channel> {
    RaftClient::new(identity::channel(address, tls)).max_decoding_message_size(MESSAGE_BYTES_MAX)
}

/// The largest gRPC message: an append holds one entry or a batch of them, plus headers.
pub(crate) const MESSAGE_BYTES_MAX: usize = 16 << 20;

/// The task that sends one member's messages.
struct PeerSender {
    client: RaftClient<Channel>,
    latency: identity::Latency,
    to: u64,
    address: String,
    own_address: String,
    commands: mpsc::Sender<Command>,
    messages: mpsc::Receiver<Message>,
    disk_full: Arc<AtomicBool>,
}

impl PeerSender {
    async fn run(mut self) {
        let mut backoff = BACKOFF.min;
        loop {
            let mut next = None;
            if !needs_preconnect(&self.latency) {
                let Some(first) = self.messages.recv().await else { return };
                next = Some(first);
            }
            let (stream, messages) = mpsc::channel(64);
            let mut client = self.client.clone();
            let mut request = tonic::Request::new(ReceiverStream::new(messages));
            if let Ok(address) = self.own_address.parse() {
                request.metadata_mut().insert(SENDER_ADDRESS_KEY, address);
            }
            let call = client.step(request);
            tokio::pin!(call);
            let mut sent = 0_u64;
            let status = loop {
                let message = match next.take() {
                    Some(message) => message,
                    None => tokio::select! {
                        message = self.messages.recv() => match message {
                            Some(message) => message,
                            None => return,
                        },
                        ended = &mut call => break ended.err(),
                    },
                };
                let Some(data) = encode(&message) else { continue };
                let disk_full = self.disk_full.load(Ordering::Relaxed);
                tokio::select! {
                    result = stream.send(pb::RaftMessage { data, disk_full }) => match result {
                        Ok(()) => sent += 1,
                        Err(_) => break (&mut call).await.err(),
                    },
                    ended = &mut call => break ended.err(),
                }
            };
            // A stream that sent many messages had a healthy connection, so the backoff starts again.
            backoff = if sent > 64 { BACKOFF.min } else { BACKOFF.next(backoff) };
            let was_connected = !status.as_ref().is_some_and(was_never_sent);
            self.report(status);
            if was_connected {
                self.probe().await;
            }
            let jitter = rand::rng().random_range(0.5..1.0);
            tokio::time::sleep(backoff.mul_f64(jitter)).await;
            while self.messages.try_recv().is_ok() {}
        }
    }

    /// Reports a member whose process has ended, which the loss of a connection alone does not show.
    async fn probe(&self) {
        // The kernel closes the sockets of a process one by one.
        tokio::time::sleep(PROBE_TIMEOUT / 10).await;
        let limit = PROBE_TIMEOUT + self.latency.to_managers() * 2;
        let connected = tokio::time::timeout(limit, identity::tcp::connect(&self.address)).await;
        if matches!(connected, Ok(Err(error)) if error.kind() == std::io::ErrorKind::ConnectionRefused) {
            let _ = self.commands.try_send(Command::ConnectionRefused(self.to));
        }
    }

    fn report(&self, status: Option<tonic::Status>) {
        let _ = self.commands.try_send(Command::Unreachable(self.to));
        let Some(status) = status else { return };
        if status.details() == REMOVED {
            let _ = self.commands.try_send(Command::Refused { by: self.to, fork_point: fork_point(&status) });
        }
        tracing::debug!(to = %format_args!("{:x}", self.to), %status, "the stream to a manager ended");
    }
}

fn fork_point(refusal: &tonic::Status) -> Option<Position> {
    let number = |key| refusal.metadata().get(key)?.to_str().ok()?.parse().ok();
    Some(Position { index: number(FORK_INDEX_KEY)?, term: number(FORK_TERM_KEY)? })
}

fn encode(message: &Message) -> Option<bytes::Bytes> {
    match message.write_to_bytes() {
        Ok(bytes) => Some(bytes.into()),
        Err(error) => {
            tracing::error!(%error, "a message could not be encoded");
            None
        }
    }
}

/// Sends the newest snapshot, which is at least as new as the one that raft requested.
async fn send_snapshot(
    mut client: RaftClient<Channel>,
    message: Message,
    snapshot_store: SnapshotStore,
    commands: mpsc::Sender<Command>,
) {
    let raft_id = message.to;
    let file_system = snapshot_store.dir.file_system.clone();
    let read = unblock(&*file_system, move || snapshot_store.newest_snapshot()).await;
    let sent = match read {
        Ok(Some((meta, state))) => {
            let call = client.install(tokio_stream::iter(chunks(message, meta, state.into())));
            match tokio::time::timeout(TRANSFER_TIMEOUT, call).await {
                Ok(done) => done.map(drop).map_err(|status| status.to_string()),
                Err(_) => Err("it took too long".to_owned()),
            }
        }
        Ok(None) => Err("there is none".to_owned()),
        Err(error) => Err(error.to_string()),
    };
    if let Err(error) = &sent {
        tracing::warn!(to = %format_args!("{raft_id:x}"), %error, "a snapshot could not be sent");
    }
    let _stopped = commands.send(Command::SnapshotSent { raft_id, is_delivered: sent.is_ok() }).await;
}

fn chunks(
    mut message: Message,
    meta: SnapshotMeta,
    state: bytes::Bytes,
) -> impl Iterator<Item = pb::SnapshotChunk> {
    use pb::snapshot_chunk::Part;
    let mut snapshot = meta.to_raft();
    snapshot.data = meta.encode_with_state(&[]).into();
    message.set_snapshot(snapshot);
    let count = state.len().div_ceil(CHUNK_BYTES);
    let data = (0..count).map(move |chunk| {
        let start = chunk * CHUNK_BYTES;
        Part::Data(state.slice(start..state.len().min(start + CHUNK_BYTES)))
    });
    let head = encode(&message).map(Part::Message);
    head.into_iter().chain(data).map(|part| pb::SnapshotChunk { part: Some(part) })
}
