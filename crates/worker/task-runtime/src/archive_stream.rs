//! Streams of tar archives, between nodes and the engine.

use std::io::{self, Read};

use agent::Archive;
use bytes::Bytes;
use engine::ArchiveChunks;
use futures_util::StreamExt;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::io::{StreamReader, SyncIoBridge};

/// Streams an archive while it is packed.
pub fn byte_stream(chunks: ArchiveChunks) -> Archive {
    Box::pin(ReceiverStream::new(chunks).map(|chunk| chunk.map(Bytes::from)))
}

/// A blocking reader of an archive, which decompresses it if needed.
pub struct ArchiveReader(State);

enum State {
    /// The compression is not detected yet.
    Undetected(Box<dyn Read + Send>),
    Decompressed(Box<dyn Read + Send>),
    Failed,
}

impl ArchiveReader {
    /// Creates a reader. Must be called within the tokio runtime.
    pub fn new(archive: Archive) -> Self {
        Self(State::Undetected(Box::new(SyncIoBridge::new(StreamReader::new(archive)))))
    }
}

impl Read for ArchiveReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0 = match std::mem::replace(&mut self.0, State::Failed) {
            State::Undetected(compressed) => State::Decompressed(image::decompress(compressed)?),
            state => state,
        };
        match &mut self.0 {
            State::Decompressed(reader) => reader.read(buffer),
            State::Undetected(_) | State::Failed => Err(io::Error::other("the archive could not be read")),
        }
    }
}
