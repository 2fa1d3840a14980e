//! Transfer of volume contents between a client of any manager and the node with the volume.
//!
//! The manager that the client uses calls the manager with the session of the node's agent. That one requests a stream
//! from the agent ([`StreamBroker`]), and joins the two. Archives are forwarded in chunks with backpressure.

use bytes::Bytes;
use futures_util::{Stream, StreamExt};
use identity::Tls;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;
use tonic::{Status, Streaming};
use wire::legacy::{VolumeError, VolumeErrorKind};
use wire::pb;
use wire::pb::dispatcher_client::DispatcherClient;
use wire::pb::volume_message::Kind;

use crate::stream_broker::{MESSAGE_QUEUE_CAPACITY, NodeStream, StreamBroker, open_through_managers};

/// The maximum size of a chunk, well below the limit of a message.
const CHUNK_BYTES_MAX: usize = 256 << 10;

/// The two directions of a volume stream.
pub(crate) type VolumeStream = NodeStream<pb::VolumeMessage>;

/// The transfers whose agent has not opened its stream yet.
pub(crate) type VolumeBroker = StreamBroker<pb::VolumeMessage>;

/// Reads the query, which is the first message of a stream.
pub(crate) async fn read_query(
    incoming: &mut Streaming<pb::VolumeMessage>,
) -> Result<pb::VolumeQuery, Status> {
    match incoming.message().await? {
        Some(pb::VolumeMessage { kind: Some(Kind::Query(query)) }) => Ok(query),
        Some(_) | None => Err(Status::invalid_argument("the call does not begin with a query")),
    }
}

/// Opens a stream to a node's volume, through the manager with which the node has its session.
pub(crate) async fn open_stream(
    managers: Vec<String>,
    tls: &Tls,
    query: pb::VolumeQuery,
) -> Result<VolumeStream, VolumeError> {
    let opened = open_through_managers(managers, tls, |client| call(client, query.clone())).await;
    opened.map_err(|error| VolumeError { kind: VolumeErrorKind::Unavailable, message: error.to_string() })
}

async fn call(mut client: DispatcherClient<Channel>, query: pb::VolumeQuery) -> Result<VolumeStream, Status> {
    let (sender, outgoing) = mpsc::channel(MESSAGE_QUEUE_CAPACITY);
    let sent = sender.try_send(message(Kind::Query(query)));
    debug_assert!(sent.is_ok(), "a new queue has room for its first message");
    let incoming = client.carry_volume(ReceiverStream::new(outgoing)).await?.into_inner();
    Ok(VolumeStream { incoming, outgoing: sender })
}

/// Returns the archive that a node sends. An error before the first chunk is returned directly; a stream without an
/// end marker ends with an error.
pub(crate) async fn receive_archive(
    mut stream: VolumeStream,
) -> Result<impl Stream<Item = Result<Bytes, VolumeError>> + Send + 'static, VolumeError> {
    let first = next_chunk(&mut stream.incoming).await?;
    let remaining = futures_util::stream::unfold(Some(stream), |stream| async move {
        let mut stream = stream?;
        match next_chunk(&mut stream.incoming).await {
            Ok(Some(bytes)) => Some((Ok(bytes), Some(stream))),
            Ok(None) => None,
            Err(error) => Some((Err(error), None)),
        }
    });
    let has_more = first.is_some();
    let remaining = remaining.take(if has_more { usize::MAX } else { 0 });
    Ok(futures_util::stream::iter(first.map(Ok)).chain(remaining))
}

/// Sends an archive to a node and waits until it is unpacked.
pub(crate) async fn send_archive(
    stream: VolumeStream,
    archive: impl Stream<Item = std::io::Result<Bytes>> + Send,
) -> Result<(), VolumeError> {
    let VolumeStream { mut incoming, outgoing } = stream;
    let sending = send_chunks(archive, outgoing);
    let done = async {
        while next_chunk(&mut incoming).await?.is_some() {}
        Ok(())
    };
    tokio::pin!(sending, done);
    // The node may refuse or fail before it has received everything.
    tokio::select! {
        biased;
        done = &mut done => done,
        sent = &mut sending => match sent {
            Ok(_still_open) => done.await,
            Err(error) => Err(error),
        },
    }
}

/// Sends all chunks, and returns the sender to keep the stream open until the node has answered.
async fn send_chunks(
    archive: impl Stream<Item = std::io::Result<Bytes>> + Send,
    sender: mpsc::Sender<pb::VolumeMessage>,
) -> Result<mpsc::Sender<pb::VolumeMessage>, VolumeError> {
    tokio::pin!(archive);
    while let Some(bytes) = archive.next().await {
        let interrupted = |error: std::io::Error| VolumeError {
            kind: VolumeErrorKind::Invalid,
            message: format!("the archive breaks off: {error}"),
        };
        let mut bytes = bytes.map_err(interrupted)?;
        while !bytes.is_empty() {
            let part = bytes.split_to(bytes.len().min(CHUNK_BYTES_MAX));
            // If the node has stopped receiving, it sends the reason itself.
            let _node_gone = sender.send(message(Kind::Archive(part))).await;
        }
    }
    let _node_gone = sender.send(message(Kind::End(pb::VolumeEnd {}))).await;
    Ok(sender)
}

/// Returns the next chunk from a node, or `None` at the end marker.
async fn next_chunk(incoming: &mut Streaming<pb::VolumeMessage>) -> Result<Option<Bytes>, VolumeError> {
    let interrupted = |cause: &str| VolumeError {
        kind: VolumeErrorKind::Failed,
        message: format!("the connection to the node breaks off{cause}"),
    };
    loop {
        let received =
            incoming.message().await.map_err(|status| interrupted(&format!(": {}", status.message())))?;
        match received.ok_or_else(|| interrupted(""))?.kind {
            Some(Kind::Archive(bytes)) => return Ok(Some(bytes)),
            Some(Kind::End(_)) => return Ok(None),
            Some(Kind::Failure(failure)) => return Err(failure.into()),
            Some(Kind::Query(_)) | None => {}
        }
    }
}

fn message(kind: Kind) -> pb::VolumeMessage {
    pb::VolumeMessage { kind: Some(kind) }
}

#[cfg(test)]
mod tests;
