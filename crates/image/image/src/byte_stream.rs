//! Adapters between async streams of bytes and blocking readers and writers.

use std::io::{self, Read, Write};

use bytes::{Buf, Bytes};
use futures_util::StreamExt;
use futures_util::stream::{self, BoxStream};
use tokio::sync::mpsc;

/// Capacity of a channel between both sides. When it is full, the sender waits.
const CHUNKS_MAX: usize = 16;
const CHUNK_BYTES: usize = 64 << 10;

/// A stream of bytes, which ends after an error.
pub type ByteStream = BoxStream<'static, io::Result<Bytes>>;

/// Content of known size.
pub struct Content {
    pub size_bytes: u64,
    pub stream: ByteStream,
}

enum Chunk {
    Bytes(Bytes),
    /// The stream is complete. Without it, a canceled transfer would look like a shorter one.
    End,
    Failed(io::Error),
}

/// Runs a blocking function, and returns the bytes that it writes.
pub(crate) fn from_writer(
    write: impl FnOnce(&mut ChunkWriter) -> io::Result<()> + Send + 'static,
) -> ByteStream {
    let (sender, receiver) = mpsc::channel(CHUNKS_MAX);
    blocking_task::spawn_blocking(move || {
        let mut out = ChunkWriter { sender, buffer: Vec::with_capacity(CHUNK_BYTES) };
        let end = match write(&mut out).and_then(|()| out.flush()) {
            Ok(()) => Chunk::End,
            Err(error) => Chunk::Failed(error),
        };
        // The receiver may have been dropped.
        let _ = out.sender.blocking_send(end);
    });
    let chunks = stream::unfold(Some(receiver), |receiver| async move {
        let mut receiver = receiver?;
        match receiver.recv().await {
            Some(Chunk::Bytes(bytes)) => Some((Ok(bytes), Some(receiver))),
            Some(Chunk::End) => None,
            Some(Chunk::Failed(error)) => Some((Err(error), None)),
            None => Some((Err(io::ErrorKind::ConnectionAborted.into()), None)),
        }
    });
    chunks.boxed()
}

/// A blocking writer that sends its output in chunks to an async task.
pub(crate) struct ChunkWriter {
    sender: mpsc::Sender<Chunk>,
    buffer: Vec<u8>,
}

impl Write for ChunkWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.buffer.extend_from_slice(bytes);
        if self.buffer.len() >= CHUNK_BYTES {
            self.flush()?;
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        if self.buffer.is_empty() {
            return Ok(());
        }
        let full = std::mem::replace(&mut self.buffer, Vec::with_capacity(CHUNK_BYTES));
        let sent = self.sender.blocking_send(Chunk::Bytes(full.into()));
        sent.map_err(|_closed| io::ErrorKind::BrokenPipe.into())
    }
}

/// Returns a blocking reader, and the async side that sends its input.
pub(crate) fn reader() -> (ChunkSender, ChunkReader) {
    let (sender, receiver) = mpsc::channel(CHUNKS_MAX);
    (ChunkSender(sender), ChunkReader { receiver, current: Bytes::new(), is_ended: false })
}

/// Sends the input of a [`ChunkReader`]. Without [`finish`](Self::finish), reading fails.
pub(crate) struct ChunkSender(mpsc::Sender<Chunk>);

impl ChunkSender {
    /// Sends a chunk. Returns `false` if the reader is gone; it returns the reason itself.
    pub(crate) async fn send(&self, bytes: Bytes) -> bool {
        self.0.send(Chunk::Bytes(bytes)).await.is_ok()
    }

    /// Ends the input.
    pub(crate) async fn finish(self) {
        // If the reader is gone, it returns the reason itself.
        let _ = self.0.send(Chunk::End).await;
    }
}

/// A blocking reader of the chunks that an async task sends.
pub(crate) struct ChunkReader {
    receiver: mpsc::Receiver<Chunk>,
    current: Bytes,
    is_ended: bool,
}

impl Read for ChunkReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.current.is_empty() {
            if self.is_ended {
                return Ok(0);
            }
            match self.receiver.blocking_recv() {
                Some(Chunk::Bytes(bytes)) => self.current = bytes,
                Some(Chunk::End) => self.is_ended = true,
                Some(Chunk::Failed(error)) => return Err(error),
                None => return Err(io::ErrorKind::ConnectionAborted.into()),
            }
        }
        let count = buffer.len().min(self.current.len());
        self.current.copy_to_slice(&mut buffer[..count]);
        Ok(count)
    }
}
