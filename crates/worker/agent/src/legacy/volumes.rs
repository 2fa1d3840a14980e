//! Transfers volume contents to and from managers.

use std::sync::Arc;

use bytes::Bytes;
use futures_util::StreamExt;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Streaming;
use tonic::transport::Channel;
use wire::pb;
use wire::pb::dispatcher_client::DispatcherClient;
use wire::pb::volume_message::Kind;

use crate::runtime::{Archive, ImportMode, Runtime, VolumeError, VolumeErrorKind};

/// The capacity of the queue of chunks. The archiver waits when it is full (backpressure).
const CHUNK_QUEUE_CAPACITY: usize = 8;

/// The transfers in progress.
#[derive(Default)]
pub(crate) struct VolumeTransfers {
    tasks: JoinSet<()>,
}

impl VolumeTransfers {
    /// Starts a transfer with a separate call to the manager.
    pub fn start(
        &mut self,
        query: pb::VolumeQuery,
        runtime: Arc<dyn Runtime>,
        mut client: DispatcherClient<Channel>,
    ) {
        while self.tasks.try_join_next().is_some() {}
        self.tasks.spawn(async move {
            let (sender, outgoing) = mpsc::channel(CHUNK_QUEUE_CAPACITY);
            let first = Kind::Query(pb::VolumeQuery { id: query.id.clone(), ..Default::default() });
            let sent = sender.try_send(message(first));
            debug_assert!(sent.is_ok(), "a new queue has room for its first message");
            match client.deliver_volume(ReceiverStream::new(outgoing)).await {
                Ok(response) => transfer(&query, &*runtime, response.into_inner(), sender).await,
                Err(status) => {
                    tracing::debug!(volume = query.volume, %status, "the manager cancelled a volume transfer");
                }
            }
        });
    }
}

/// Executes a transfer and sends the result.
async fn transfer(
    query: &pb::VolumeQuery,
    runtime: &dyn Runtime,
    mut incoming: Streaming<pb::VolumeMessage>,
    sender: mpsc::Sender<pb::VolumeMessage>,
) {
    let result = match query.action() {
        pb::VolumeAction::Export => match runtime.export_volume(&query.volume).await {
            Ok(archive) => send(archive, &sender).await,
            Err(error) => Err(error),
        },
        pb::VolumeAction::Import => {
            import(runtime, &query.volume, ImportMode::EmptyOnly, &mut incoming).await
        }
        pb::VolumeAction::Merge => import(runtime, &query.volume, ImportMode::Merge, &mut incoming).await,
        pb::VolumeAction::Unspecified => {
            let message = "this node's version does not support the request".to_owned();
            Err(VolumeError { kind: VolumeErrorKind::Failed, message })
        }
    };
    let last = match result {
        Ok(()) => Kind::End(pb::VolumeEnd {}),
        Err(error) => Kind::Failure(error.into()),
    };
    let _reader_gone = sender.send(message(last)).await;
    drop(sender);
    // The side that closes the call first discards messages in flight. So this side waits for the manager, which
    // closes it after it has received everything.
    while let Ok(Some(_)) = incoming.message().await {}
}

async fn send(mut archive: Archive, sender: &mpsc::Sender<pb::VolumeMessage>) -> Result<(), VolumeError> {
    loop {
        let next = tokio::select! {
            next = archive.next() => next,
            // The reader is gone, and an error could not be delivered.
            () = sender.closed() => return Ok(()),
        };
        match next {
            None => return Ok(()),
            Some(Ok(bytes)) => {
                let _reader_gone = sender.send(message(Kind::Archive(bytes))).await;
            }
            Some(Err(error)) => {
                return Err(VolumeError { kind: VolumeErrorKind::Failed, message: error.to_string() });
            }
        }
    }
}

async fn import(
    runtime: &dyn Runtime,
    volume: &str,
    target: ImportMode,
    incoming: &mut Streaming<pb::VolumeMessage>,
) -> Result<(), VolumeError> {
    let (bytes, archive) = mpsc::channel(CHUNK_QUEUE_CAPACITY);
    let imported = runtime.import_volume(volume, target, Box::pin(ReceiverStream::new(archive)));
    tokio::join!(imported, receive(incoming, bytes)).0
}

/// Forwards the archive from a manager until its end marker or until the importer stops reading. A missing end marker
/// is an error.
async fn receive(incoming: &mut Streaming<pb::VolumeMessage>, archive: mpsc::Sender<std::io::Result<Bytes>>) {
    loop {
        let received = tokio::select! {
            received = incoming.message() => received,
            () = archive.closed() => return,
        };
        let received = match received.map(|received| received.map(|received| received.kind)) {
            // An empty chunk would be read as the end of the archive.
            Ok(Some(Some(Kind::Archive(bytes)))) if !bytes.is_empty() => Ok(bytes),
            Ok(Some(Some(Kind::End(_)))) => return,
            Ok(Some(_)) => continue,
            Ok(None) => Err("the archive breaks off".to_owned()),
            Err(status) => Err(format!("the archive breaks off: {}", status.message())),
        };
        let has_failed = received.is_err();
        let _reader_gone = archive.send(received.map_err(std::io::Error::other)).await;
        if has_failed {
            return;
        }
    }
}

fn message(kind: Kind) -> pb::VolumeMessage {
    pb::VolumeMessage { kind: Some(kind) }
}

#[cfg(test)]
mod tests;
