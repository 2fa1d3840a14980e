//! The packet streams of a transfer, and their use from a blocking thread.

use std::time::Duration;

use buildkit_wire::{Packet, PacketKind, Stat};
use bytes::Bytes;
use futures_util::future::{self, FutureExt as _};
use futures_util::stream::{BoxStream, Stream, StreamExt as _, TryStreamExt as _};
use tokio::sync::mpsc;

use crate::{CHUNK_BYTES, Error};

const QUEUE_LENGTH: usize = 64;
/// The time for which a failed end tries to tell the other one why.
const REPORT_TIMEOUT: Duration = Duration::from_secs(2);

/// The time for which a complete transfer stays open in the background.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(30);

/// How a successful transfer waits for the other end to close its stream.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum CloseMode {
    Awaited,
    /// Saves a round trip, for a process that outlives the transfer.
    InBackground,
}

/// The packets of one `DiffCopy` call, in both directions.
pub struct Connection {
    incoming: BoxStream<'static, Result<Packet, Error>>,
    outgoing: mpsc::Sender<Packet>,
}

/// A packet other than an error.
pub(crate) enum Message {
    /// An entry, or the end of the listing.
    Stat(Option<Stat>),
    /// A request for the content of the entry at this position.
    Request(u32),
    /// Part of a content; its end if it is empty.
    Content(u32, Bytes),
    /// Part of a content as a frame of zstd. It is received as [`Message::Content`].
    CompressedContent(u32, Bytes),
    End,
}

type Batch = Box<dyn Iterator<Item = Message> + Send>;

/// The other end, with methods that block.
pub(crate) struct Peer {
    incoming: mpsc::Receiver<Result<Packet, Error>>,
    outgoing: mpsc::Sender<Batch>,
}

impl Connection {
    /// Returns a connection that drops `outgoing` after its last packet.
    pub fn new<E: std::error::Error + Send + Sync + 'static>(
        incoming: impl Stream<Item = Result<Packet, E>> + Send + 'static,
        outgoing: mpsc::Sender<Packet>,
    ) -> Self {
        Self { incoming: incoming.map_err(|error| Error::Connection(error.into())).fuse().boxed(), outgoing }
    }

    /// Runs one end on a blocking thread.
    pub(crate) async fn run<T: Send + 'static>(
        self,
        close: CloseMode,
        work: impl FnOnce(&mut Peer) -> Result<T, Error> + Send + 'static,
    ) -> Result<T, Error> {
        let Self { mut incoming, outgoing } = self;
        let (received, received_queue) = mpsc::channel(QUEUE_LENGTH);
        let (batch_queue, batches) = mpsc::channel(QUEUE_LENGTH);
        let mut peer = Peer { incoming: received_queue, outgoing: batch_queue };
        let working = blocking_task::spawn_blocking(move || work(&mut peer))
            .map(|joined| joined.unwrap_or_else(|error| Err(Error::Connection(error.into()))));
        let reading = async {
            while let Some(packet) = incoming.next().await {
                let _is_finished = received.send(packet).await;
            }
            drop(received);
            future::pending().await
        };
        let result = tokio::select! {
            result = future::try_join(working, write(batches, &outgoing).map(Ok)) => result,
            never = reading => never,
        };
        let report = result
            .as_ref()
            .err()
            .map(|error| packet(PacketKind::Error, 0, format::error_chain(error).into()));
        let closing = async move {
            if let Some(report) = report {
                let _is_closed = outgoing.send(report).await;
            }
            drop(outgoing);
        };
        // Dropping an open stream would cancel the call, and discard the packets that are still queued.
        let ending = async move {
            let draining = async move {
                while let Some(packet) = incoming.next().await {
                    packet?;
                }
                Ok::<(), Error>(())
            };
            future::join(closing, draining).await.1
        };
        match result {
            Ok((value, ())) if close == CloseMode::InBackground => {
                tokio::spawn(tokio::time::timeout(CLOSE_TIMEOUT, ending));
                Ok(value)
            }
            Ok((value, ())) => ending.await.map(|()| value),
            Err(error) => {
                let _is_unreported = tokio::time::timeout(REPORT_TIMEOUT, ending).await;
                Err(error)
            }
        }
    }
}

async fn write(mut batches: mpsc::Receiver<Batch>, outgoing: &mpsc::Sender<Packet>) {
    while let Some(batch) = batches.recv().await {
        for message in batch {
            if outgoing.send(encode(message)).await.is_err() {
                return;
            }
        }
    }
}

impl Peer {
    pub(crate) fn receive(&mut self) -> Result<Message, Error> {
        decode(self.incoming.blocking_recv().ok_or(Error::Closed)??)
    }

    /// Queues any number of messages as one item, so that the caller can read while they are sent.
    pub(crate) fn send(
        &mut self,
        messages: impl IntoIterator<Item = Message, IntoIter: Send + 'static>,
    ) -> Result<(), Error> {
        if self.outgoing.blocking_send(Box::new(messages.into_iter())).is_ok() {
            return Ok(());
        }
        // The reason is at the end of the other direction.
        loop {
            self.receive()?;
        }
    }
}

fn packet(kind: PacketKind, id: u32, data: Bytes) -> Packet {
    Packet { kind: kind.into(), stat: None, id, data }
}

fn encode(message: Message) -> Packet {
    match message {
        Message::Stat(stat) => Packet { stat, ..packet(PacketKind::Stat, 0, Bytes::new()) },
        Message::Request(id) => packet(PacketKind::Request, id, Bytes::new()),
        Message::Content(id, bytes) => packet(PacketKind::Data, id, bytes),
        Message::CompressedContent(id, bytes) => packet(PacketKind::ZstdData, id, bytes),
        Message::End => packet(PacketKind::Fin, 0, Bytes::new()),
    }
}

fn decode(packet: Packet) -> Result<Message, Error> {
    match PacketKind::try_from(packet.kind).map_err(|_| Error::UnexpectedPacket)? {
        PacketKind::Stat => Ok(Message::Stat(packet.stat)),
        PacketKind::Request => Ok(Message::Request(packet.id)),
        PacketKind::Data => Ok(Message::Content(packet.id, packet.data)),
        PacketKind::ZstdData => {
            let bytes =
                zstd::bulk::decompress(&packet.data, CHUNK_BYTES).map_err(|_| Error::UnexpectedPacket)?;
            Ok(Message::Content(packet.id, bytes.into()))
        }
        PacketKind::Fin => Ok(Message::End),
        PacketKind::Error => Err(Error::Peer(String::from_utf8_lossy(&packet.data).into_owned())),
    }
}
