//! The compression of content on its way to another node.
//!
//! Layers are stored unpacked, and would take twice as long as from a registry on a link of 1 Gbit/s.

use std::io;

use bytes::Bytes;
use wire::pb;
use zstd::bulk::{Compressor, Decompressor};

/// The maximum size of a message, and of its content after decompression.
pub(crate) const BYTES_MAX: usize = 8 << 20;
/// One core compresses programs at about 350 MB/s with this level, so that a chunk takes a fraction of a millisecond.
const LEVEL: i32 = 1;

/// Compresses the chunks of one transfer.
pub(crate) struct Encoder(Option<Compressor<'static>>);

impl Encoder {
    /// Returns an encoder for the reader that has made this request.
    pub fn new(request: &pb::ReadRequest) -> Self {
        Self(request.accepts_zstd.then(|| Compressor::new(LEVEL).ok()).flatten())
    }

    /// Leaves data as it is unless it becomes smaller, which the blobs of a registry do not.
    pub fn encode(&mut self, data: Bytes) -> pb::ContentChunk {
        let compressed = self.0.as_mut().and_then(|compressor| compressor.compress(&data).ok());
        match compressed.filter(|compressed| compressed.len() < data.len()) {
            Some(compressed) => pb::ContentChunk {
                data: compressed.into(),
                size_bytes: 0,
                decompressed_bytes: data.len() as u64,
            },
            None => pb::ContentChunk { data, size_bytes: 0, decompressed_bytes: 0 },
        }
    }
}

/// Decompresses the chunks of one transfer.
#[derive(Default)]
pub(crate) struct Decoder(Decompressor<'static>);

impl Decoder {
    pub fn decode(&mut self, chunk: pb::ContentChunk) -> io::Result<Bytes> {
        if chunk.decompressed_bytes == 0 {
            return Ok(chunk.data);
        }
        let capacity = chunk.decompressed_bytes.min(BYTES_MAX as u64) as usize;
        self.0.decompress(&chunk.data, capacity).map(Bytes::from)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn encode(data: &Bytes, accepts_zstd: bool) -> pb::ContentChunk {
        Encoder::new(&pb::ReadRequest { digest: Bytes::new(), accepts_zstd }).encode(data.clone())
    }

    #[test]
    fn chunk_is_compressed_only_if_its_reader_accepts_that_and_it_becomes_smaller() {
        let (long, short) = (Bytes::from(vec![7; 1000]), Bytes::from("a"));
        for (data, accepts_zstd, is_compressed) in
            [(&long, true, true), (&long, false, false), (&short, true, false)]
        {
            let chunk = encode(data, accepts_zstd);

            assert_eq!(chunk.data != data, is_compressed);
            assert_eq!(Decoder::default().decode(chunk).unwrap(), data);
        }
    }

    #[test]
    fn chunk_cannot_expand_beyond_the_limit() {
        let chunk = encode(&vec![0; BYTES_MAX + 1].into(), true);

        assert!(Decoder::default().decode(chunk).is_err());
    }
}
