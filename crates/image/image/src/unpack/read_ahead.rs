//! A reader whose source is read on another thread.

use std::io::{self, Read};
use std::ops::Range;
use std::sync::mpsc::{self, Receiver, SyncSender};
use std::thread::{self, Scope};

const BUFFERS: usize = 8;
const BUFFER_BYTES: usize = 256 << 10;

/// The receiving side. After it is dropped, the thread ends with its current read.
pub(super) struct ReadAhead {
    filled: Receiver<io::Result<(Vec<u8>, usize)>>,
    consumed: SyncSender<Vec<u8>>,
    buffer: Vec<u8>,
    unread: Range<usize>,
    is_ended: bool,
}

impl ReadAhead {
    pub(super) fn spawn<'scope>(
        scope: &'scope Scope<'scope, '_>,
        mut source: impl Read + Send + 'scope,
    ) -> io::Result<Self> {
        let (sender, filled) = mpsc::sync_channel(BUFFERS);
        let (consumed, reusable) = mpsc::sync_channel::<Vec<u8>>(BUFFERS);
        thread::Builder::new().name("read-ahead".into()).spawn_scoped(scope, move || {
            loop {
                let mut buffer = reusable.try_recv().unwrap_or_default();
                buffer.resize(BUFFER_BYTES, 0);
                let result = match source.read(&mut buffer) {
                    Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                    result => result,
                };
                let is_last = !matches!(result, Ok(1..));
                if sender.send(result.map(|count| (buffer, count))).is_err() || is_last {
                    return;
                }
            }
        })?;
        Ok(Self { filled, consumed, buffer: Vec::new(), unread: 0..0, is_ended: false })
    }
}

impl Read for ReadAhead {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        if self.unread.is_empty() && !self.is_ended {
            let (buffer, count) = self.filled.recv().map_err(|_failed| io::ErrorKind::BrokenPipe)??;
            // The thread may have ended, or have enough buffers.
            let _ = self.consumed.try_send(std::mem::replace(&mut self.buffer, buffer));
            (self.unread, self.is_ended) = (0..count, count == 0);
        }
        let count = (&self.buffer[self.unread.clone()]).read(out)?;
        self.unread.start += count;
        Ok(count)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn content_longer_than_all_buffers_arrives_in_order() {
        let content = b"1234567".repeat(BUFFERS * BUFFER_BYTES / 2);
        let mut read = Vec::new();

        thread::scope(|scope| ReadAhead::spawn(scope, &*content)?.read_to_end(&mut read)).unwrap();

        assert!(read == content);
    }

    #[test]
    fn error_follows_the_content_and_is_never_taken_for_the_end() {
        let source = b"ab".chain(std::fs::File::open("/").unwrap());

        let results = thread::scope(|scope| {
            let mut reader = ReadAhead::spawn(scope, source).unwrap();
            [(); 3].map(|()| reader.read(&mut [0; 4]).map_err(|error| error.kind()))
        });

        assert_eq!(results, [Ok(2), Err(io::ErrorKind::IsADirectory), Err(io::ErrorKind::BrokenPipe)]);
    }

    #[test]
    fn dropped_reader_stops_the_thread() {
        let mut source = io::repeat(0).take(1 << 30);

        thread::scope(|scope| drop(ReadAhead::spawn(scope, &mut source).unwrap()));

        assert!(source.limit() > 1 << 29);
    }
}
