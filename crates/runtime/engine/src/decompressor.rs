//! Decompression of archives from clients.

use std::io::{self, Read};

/// A reader of a stream that may be compressed. The compression is detected by the first read, since only that may
/// block.
pub(crate) struct Decompressor(State);

enum State {
    Undetected(Box<dyn Read + Send>),
    Detected(Box<dyn Read + Send>),
    Failed,
}

impl Decompressor {
    pub fn new(stream: impl Read + Send + 'static) -> Decompressor {
        Decompressor(State::Undetected(Box::new(stream)))
    }
}

impl Read for Decompressor {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0 = match std::mem::replace(&mut self.0, State::Failed) {
            State::Undetected(stream) => State::Detected(image::decompress(stream)?),
            state => state,
        };
        match &mut self.0 {
            State::Detected(stream) => stream.read(buffer),
            State::Undetected(_) | State::Failed => Err(io::Error::other("the archive could not be read")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Unreadable;

    impl Read for Unreadable {
        fn read(&mut self, _buffer: &mut [u8]) -> io::Result<usize> {
            Err(io::Error::other("the client is gone"))
        }
    }

    #[test]
    fn unreadable_archive_fails_every_read() {
        let mut plain = String::new();
        let mut unreadable = Decompressor::new(Unreadable);

        Decompressor::new(&b"a plain text"[..]).read_to_string(&mut plain).unwrap();
        let errors = [(); 2].map(|()| unreadable.read(&mut [0; 8]).unwrap_err().to_string());

        assert_eq!(plain, "a plain text");
        assert_eq!(errors, ["the client is gone", "the archive could not be read"]);
    }
}
