//! Splits a response body into gRPC messages.

use anyhow::Result;
use wire::framing::PREFIX_BYTES;

/// The start of an incomplete frame. It holds no memory between frames, since a complete set can have a megabyte.
#[derive(Default)]
pub struct FrameReader {
    partial: Vec<u8>,
}

impl FrameReader {
    /// Calls `handle` with each message that ends in this chunk.
    pub fn read(&mut self, mut chunk: &[u8], mut handle: impl FnMut(&[u8]) -> Result<()>) -> Result<()> {
        while !chunk.is_empty() {
            if self.partial.is_empty()
                && let Some(frame) = chunk.split_off(..needed_bytes(chunk))
            {
                handle(&frame[PREFIX_BYTES..])?;
                continue;
            }
            let missing = needed_bytes(&self.partial) - self.partial.len();
            let (part, rest) = chunk.split_at(missing.min(chunk.len()));
            self.partial.reserve_exact(needed_bytes(&self.partial).next_power_of_two() - self.partial.len());
            self.partial.extend_from_slice(part);
            chunk = rest;
            if self.partial.len() == needed_bytes(&self.partial) {
                handle(&std::mem::take(&mut self.partial)[PREFIX_BYTES..])?;
            }
        }
        Ok(())
    }
}

/// Returns the size of the frame with this start, or that of the prefix while it is incomplete.
fn needed_bytes(start: &[u8]) -> usize {
    let prefix = start.first_chunk::<PREFIX_BYTES>();
    PREFIX_BYTES + prefix.map_or(0, |[_compression, length @ ..]| u32::from_be_bytes(*length) as usize)
}

#[cfg(test)]
mod tests {
    use wire::{framing, pb};

    use super::*;

    #[test]
    fn messages_are_found_in_chunks_of_any_size() {
        let sent = [3, 0, 300, 0].map(|length| pb::LogsEnd { id: "x".repeat(length) });
        let body = sent.each_ref().map(framing::frame).concat();

        for size in 1..=body.len() {
            let (mut reader, mut received) = (FrameReader::default(), Vec::<pb::LogsEnd>::new());
            for chunk in body.chunks(size) {
                let handle = |message: &[u8]| {
                    received.push(framing::decode(message)?);
                    Ok(())
                };
                reader.read(chunk, handle).unwrap();
            }

            assert_eq!(received, sent, "chunks of {size}");
        }
    }
}
