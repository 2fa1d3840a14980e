//! Splits output into lines.

use crate::LogStream;

/// Longer lines are split into parts of this size, as in Docker.
pub const PART_BYTES: usize = 16 * 1024;

/// A destination of lines.
pub trait LineSink {
    /// Takes lines that were read at the same time.
    fn write<'a>(&mut self, stream: LogStream, lines: impl Iterator<Item = &'a [u8]> + Clone);
}

/// Splits a byte stream into lines, and long lines into parts.
#[derive(Default)]
pub struct LineSplitter {
    rest: Vec<u8>,
}

impl LineSplitter {
    /// Adds output and writes all complete lines and parts; returns `true` if there were any.
    pub fn push(&mut self, bytes: &[u8], writer: &mut impl LineSink, stream: LogStream) -> bool {
        self.rest.extend_from_slice(bytes);
        let mut cuts = Vec::new();
        let mut from = 0;
        loop {
            let window = &self.rest[from..self.rest.len().min(from + PART_BYTES)];
            let length = match window.iter().position(|byte| *byte == b'\n') {
                Some(end) => end + 1,
                None if window.len() == PART_BYTES => PART_BYTES,
                None => break,
            };
            cuts.push(from..from + length);
            from += length;
        }
        writer.write(stream, cuts.iter().map(|cut| &self.rest[cut.clone()]));
        self.rest.drain(..from);
        if self.rest.is_empty() {
            // Frees the buffer, so that the shim of a silent container stays small.
            self.rest = Vec::new();
        }
        !cuts.is_empty()
    }

    /// Writes the incomplete last line.
    pub fn finish(&mut self, writer: &mut impl LineSink, stream: LogStream) {
        let rest = std::mem::take(&mut self.rest);
        if !rest.is_empty() {
            writer.write(stream, std::iter::once(rest.as_slice()));
        }
    }
}
