//! Streams of bytes, events and progress.

use std::io::Read;
use std::pin::Pin;

use bytes::Bytes;
use engine::ArchiveChunks;
use engine_json as json;
use futures_util::{Stream, StreamExt};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::io::{StreamReader, SyncIoBridge};

/// The progress of a long operation; an error is its last record.
pub type ProgressStream = Pin<Box<dyn Stream<Item = json::Progress> + Send>>;
/// A streamed body.
pub type ByteStream = Pin<Box<dyn Stream<Item = Result<Bytes, std::io::Error>> + Send>>;
/// A stream of events.
pub type EventStream = Pin<Box<dyn Stream<Item = json::Event> + Send>>;
/// A client's connection.
pub type Connection = Box<dyn Duplex>;

/// A bidirectional byte stream.
pub trait Duplex: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Duplex for T {}

/// Streams an archive while it is packed.
pub(crate) fn from_chunks(chunks: ArchiveChunks) -> ByteStream {
    ReceiverStream::new(chunks).map(|chunk| chunk.map(Bytes::from)).boxed()
}

/// Returns a blocking reader of a streamed body. Must be called within the tokio runtime.
pub(crate) fn into_reader(body: ByteStream) -> impl Read + Send + 'static {
    SyncIoBridge::new(StreamReader::new(body))
}
