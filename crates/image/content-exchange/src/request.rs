//! A request for content, and its transfer from another node.

use std::collections::BTreeMap;
use std::io;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use async_trait::async_trait;
use futures_util::{StreamExt, TryStreamExt, stream};
use image::{Content, ContentRequest, ContentSource, Digest, Fallback, NoRequest};
use tokio::sync::{oneshot, watch};
use tokio::time::Instant;
use tonic::{Code, Status};
use wire::pb;
use wire::pb::content_source::Kind as SourceKind;
use wire::pb::content_store_client::ContentStoreClient;

use crate::chunk::{self, Decoder};
use crate::exchange::Connection;
use crate::retry::{self, Failure};
use crate::session::Command;

/// The time without a leader after which a request uses its fallback.
const LEADER_TIMEOUT: Duration = Duration::from_secs(5);
/// The time after which a transfer without progress is aborted.
const STALL_TIMEOUT: Duration = Duration::from_secs(20);

/// A request to the nodes of the cluster.
pub(crate) struct NodeRequest {
    connection: Connection,
    id: u64,
    digest: Digest,
    fallback: Fallback,
    /// The node of the latest source, and the failure of its transfer.
    current_node: Option<(String, Arc<OnceLock<Failure>>)>,
    failed_nodes: BTreeMap<String, Failure>,
    /// The time at which no source was left for the first time.
    failing_since: Option<Instant>,
    is_complete: bool,
}

impl NodeRequest {
    pub fn new(connection: Connection, digest: Digest, fallback: Fallback) -> Self {
        let id = connection.next_request_id();
        let unreachable = connection.unreachable_nodes.list(fallback, Instant::now());
        let failed_nodes = unreachable.into_iter().map(|node| (node, Failure::Transient)).collect();
        Self {
            connection,
            id,
            digest,
            fallback,
            current_node: None,
            failed_nodes,
            failing_since: None,
            is_complete: false,
        }
    }

    /// Asks the leader for a source. Returns `None` if there is no leader.
    async fn ask(&self) -> Option<SourceKind> {
        let request = pb::ContentRequest {
            id: self.id,
            digest: self.digest.as_bytes().to_vec().into(),
            has_registry: self.fallback == Fallback::Registry,
            failed_nodes: self.failed_nodes.keys().cloned().collect(),
        };
        let (source, answer) = oneshot::channel();
        let ask = async {
            self.connection.commands.send(Command::Request { request, source }).await.ok()?;
            answer.await.ok()
        };
        tokio::select! {
            source = ask => source,
            () = wait_until_disconnected(self.connection.disconnected_since.clone(), self.connection.tls.latency()) => None,
        }
    }

    /// Waits for the next attempt, which includes the nodes that did not answer. Returns `false` if there is none.
    async fn wait_for_retry(&mut self, failure: Failure) -> bool {
        let failing_for = self.failing_since.map(|since| since.elapsed());
        let Some(delay) = retry::delay(self.fallback, failure, failing_for) else { return false };
        self.failing_since.get_or_insert_with(Instant::now);
        self.failed_nodes.retain(|_, failure| *failure == Failure::Permanent);
        tokio::time::sleep(delay).await;
        !self.connection.commands.is_closed()
    }

    /// Starts a transfer. If its stream fails later, it sets `failure`.
    async fn read(&self, node: &pb::NodeAddress, failure: Arc<OnceLock<Failure>>) -> Result<Content, Status> {
        let channel = identity::node_channel(&node.address, &node.node_id, &self.connection.tls);
        let mut client = ContentStoreClient::new(channel).max_decoding_message_size(chunk::BYTES_MAX);
        let request = pb::ReadRequest { digest: self.digest.as_bytes().to_vec().into(), accepts_zstd: true };
        let mut chunks = unless_stalled(client.read(request)).await?.into_inner();
        let first = unless_stalled(chunks.message()).await?.unwrap_or_default();
        let rest = stream::unfold(Some(chunks), |chunks| async move {
            let mut chunks = chunks?;
            match unless_stalled(chunks.message()).await {
                Ok(Some(chunk)) => Some((Ok(chunk), Some(chunks))),
                Ok(None) => None,
                Err(status) => Some((Err(status), None)),
            }
        });
        let rest = rest.map_err(move |status: Status| {
            failure.get_or_init(|| Failure::of(&status));
            io::Error::other(status)
        });
        let (size_bytes, mut decoder) = (first.size_bytes, Decoder::default());
        let stream = stream::iter([Ok(first)]).chain(rest).map(move |chunk| decoder.decode(chunk?));
        Ok(Content { size_bytes, stream: stream.boxed() })
    }
}

async fn unless_stalled<T>(step: impl Future<Output = Result<T, Status>>) -> Result<T, Status> {
    let next = tokio::time::timeout(STALL_TIMEOUT, step).await;
    next.unwrap_or_else(|_| {
        Err(Status::deadline_exceeded(format!("no data for {} s", STALL_TIMEOUT.as_secs())))
    })
}

/// Waits until there was no session for some time.
async fn wait_until_disconnected(
    mut disconnected_since: watch::Receiver<Option<Instant>>,
    latency: &identity::Latency,
) {
    loop {
        let since = match disconnected_since.wait_for(Option::is_some).await {
            Ok(since) => *since,
            Err(_session_loop_ended) => return,
        };
        let reconnected = disconnected_since.wait_for(Option::is_none);
        let timeout =
            since.map_or_else(Instant::now, |since| since + latency.manager_timeout(LEADER_TIMEOUT));
        match tokio::time::timeout_at(timeout, reconnected).await {
            Ok(Ok(_)) => {}
            Ok(Err(_)) | Err(_) => return,
        }
    }
}

#[async_trait]
impl ContentRequest for NodeRequest {
    async fn next_source(&mut self) -> ContentSource {
        loop {
            if let Some((node, failure)) = self.current_node.take() {
                // If the transfer has not failed, the caller has refused the content.
                self.failed_nodes.insert(node, failure.get().copied().unwrap_or(Failure::Permanent));
            }
            let node = match self.ask().await {
                Some(SourceKind::Node(node)) => node,
                Some(SourceKind::Registry(_)) => return ContentSource::Registry,
                Some(SourceKind::Missing(_)) => {
                    let transient = self.failed_nodes.values().copied().find(|it| *it == Failure::Transient);
                    if self.wait_for_retry(transient.unwrap_or(Failure::Permanent)).await {
                        continue;
                    }
                    return ContentSource::Missing;
                }
                None => {
                    if self.wait_for_retry(Failure::Transient).await {
                        continue;
                    }
                    return NoRequest(self.fallback).next_source().await;
                }
            };
            let failure = Arc::new(OnceLock::new());
            match self.read(&node, Arc::clone(&failure)).await {
                Ok(content) => {
                    self.current_node = Some((node.node_id.clone(), failure));
                    return ContentSource::Node(content);
                }
                Err(status) => {
                    self.failed_nodes.insert(node.node_id.clone(), Failure::of(&status));
                    if status.code() == Code::Unavailable {
                        self.connection.unreachable_nodes.add(node.node_id.clone(), Instant::now());
                    }
                    let error = status.message();
                    tracing::warn!(
                        node = node.node_id, address = node.address, digest = %self.digest, error,
                        "cannot read image content from another node"
                    );
                }
            }
        }
    }

    fn complete(mut self: Box<Self>) {
        self.is_complete = true;
    }
}

impl Drop for NodeRequest {
    fn drop(&mut self) {
        let end = Command::End { id: self.id, content: self.is_complete.then_some(self.digest) };
        // If the queue is full, the session sends the end later.
        if let Err(tokio::sync::mpsc::error::TrySendError::Full(end)) = self.connection.commands.try_send(end)
        {
            let commands = self.connection.commands.clone();
            tokio::spawn(async move {
                let _session_ended = commands.send(end).await;
            });
        }
    }
}
