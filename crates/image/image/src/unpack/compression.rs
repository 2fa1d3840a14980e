//! Decompression of gzip, zstd, xz and bzip2 streams, which are detected by their magic numbers.

use std::io::{self, BufReader, Cursor, Read};

use flate2::bufread::MultiGzDecoder;
use lzma_rust2::XzReader;

const ZSTD: [u8; 4] = [0x28, 0xb5, 0x2f, 0xfd];
/// Limit for the window of a zstd stream: the 2 GiB of `zstd --long=31`. Its pages are only used as the window fills.
const ZSTD_WINDOW_LOG_MAX: u32 = 31;
const GZIP_BUFFER_BYTES: usize = 128 << 10;
const XZ_BUFFER_BYTES: usize = 64 << 10;
/// Limit for the memory of an xz stream, whose header determines it. Level 9 needs 64 MiB.
const XZ_MEMORY_MIB_MAX: u32 = 257;

/// Returns the decompressed stream, or the stream itself if it is not compressed.
pub fn decompress<'a>(reader: impl Read + Send + 'a) -> io::Result<Box<dyn Read + Send + 'a>> {
    decompress_boxed(Box::new(reader))
}

/// Not generic, because each type of reader would add a copy of all decoders to the binary.
fn decompress_boxed<'a>(mut reader: Box<dyn Read + Send + 'a>) -> io::Result<Box<dyn Read + Send + 'a>> {
    let mut start = Vec::with_capacity(6);
    reader.by_ref().take(6).read_to_end(&mut start)?;
    let whole = Cursor::new(start.clone()).chain(reader);
    match start.as_slice() {
        [0x1f, 0x8b, ..] => {
            Ok(Box::new(MultiGzDecoder::new(BufReader::with_capacity(GZIP_BUFFER_BYTES, whole))))
        }
        [a, b, c, d, ..] if [*a, *b, *c, *d] == ZSTD || is_skippable([*a, *b, *c, *d]) => {
            let mut decoder = zstd::Decoder::new(whole)?;
            decoder.window_log_max(ZSTD_WINDOW_LOG_MAX)?;
            Ok(Box::new(decoder))
        }
        // The digit is the size of blocks, so that no stream needs more than 4 MB.
        [b'B', b'Z', b'h', b'1'..=b'9', ..] => Ok(Box::new(bzip2::read::MultiBzDecoder::new(whole))),
        [0xfd, b'7', b'z', b'X', b'Z', 0] => {
            let whole = BufReader::with_capacity(XZ_BUFFER_BYTES, whole);
            Ok(Box::new(Xz(XzReader::new_mem_limit(whole, true, XZ_MEMORY_MIB_MAX << 10))))
        }
        _ => Ok(Box::new(whole)),
    }
}

/// A reader of an xz stream that names its limit.
struct Xz<R: Read>(XzReader<R>);

impl<R: Read> Read for Xz<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer).map_err(|error| match error.kind() {
            io::ErrorKind::OutOfMemory => io::Error::new(
                io::ErrorKind::InvalidData,
                format!(
                    "the xz stream needs more than {XZ_MEMORY_MIB_MAX} MiB of memory; compress it with a smaller \
                     dictionary"
                ),
            ),
            _ => error,
        })
    }
}

/// Formats for lazy pulling such as zstd:chunked have their metadata in skippable frames.
fn is_skippable(magic: [u8; 4]) -> bool {
    u32::from_le_bytes(magic) & 0xffff_fff0 == 0x184d_2a50
}

#[cfg(test)]
mod tests {
    use std::io::{Seek, Write};
    use std::process::Command;

    use super::*;

    fn zstd(bytes: &[u8]) -> Vec<u8> {
        zstd::encode_all(bytes, 1).unwrap()
    }

    fn gzip(bytes: &[u8]) -> Vec<u8> {
        let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        encoder.write_all(bytes).unwrap();
        encoder.finish().unwrap()
    }

    /// Compresses bytes with a program of the host.
    fn compressed_by(program: &str, bytes: &[u8]) -> Vec<u8> {
        let mut file = tempfile::tempfile().unwrap();
        file.write_all(bytes).unwrap();
        file.rewind().unwrap();
        let output = Command::new(program).arg("-c").stdin(file).output().unwrap();
        assert!(output.status.success(), "{program}");
        output.stdout
    }

    fn check(packed: &[u8], expected: &[u8]) {
        let mut plain = Vec::new();
        decompress(packed).unwrap().read_to_end(&mut plain).unwrap();
        assert_eq!(plain, expected);
    }

    #[test]
    #[ignore = "needs outside compressors"]
    fn every_frame_and_member_is_read() {
        let skipped = [&[0x53, 0x2a, 0x4d, 0x18, 3, 0, 0, 0][..], b"abc"].concat();
        check(&[zstd(b"one "), skipped.clone(), zstd(b"two")].concat(), b"one two");
        check(&[skipped, zstd(b"one")].concat(), b"one");
        check(&[gzip(b"one "), gzip(b"two")].concat(), b"one two");
        for program in ["xz", "bzip2"] {
            let parts = [compressed_by(program, b"one "), compressed_by(program, b"two")];
            check(&parts.concat(), b"one two");
        }
        check(b"BZhello", b"BZhello");
        check(b"plain", b"plain");
        check(b"", b"");
    }

    #[test]
    #[ignore = "needs outside compressors"]
    fn truncated_and_invalid_streams_are_errors() {
        let random: Vec<u8> = (0..2000_u32).map(|n| (n.wrapping_mul(2_654_435_761) >> 24) as u8).collect();
        for packed in
            [zstd(&random), gzip(&random), compressed_by("xz", &random), compressed_by("bzip2", &random)]
        {
            for length in [7, packed.len() / 2, packed.len() - 1] {
                let mut plain = Vec::new();
                let read =
                    decompress(&packed[..length]).and_then(|mut reader| reader.read_to_end(&mut plain));
                assert!(read.is_err(), "{length} of {} bytes", packed.len());
            }
        }
    }

    #[test]
    fn zstd_windows_of_up_to_2_gib_are_accepted() {
        // A header with the size of the window, and one raw block of 2 bytes.
        let frame = |window_log: u8| [&ZSTD[..], &[0, (window_log - 10) << 3, 0x11, 0, 0], b"ok"].concat();

        check(&[frame(27), frame(31)].concat(), b"okok");
        let error = decompress(&*frame(32)).unwrap().read_to_end(&mut Vec::new()).unwrap_err();

        assert!(error.to_string().contains("too much memory"), "{error}");
    }

    #[test]
    #[ignore = "needs outside compressors"]
    fn xz_stream_cannot_claim_all_memory() {
        let mut packed = compressed_by("xz", b"text");
        // The block header begins with its length and ends with a checksum. The filter LZMA2 has one property.
        let header = 12..12 + 4 * (usize::from(packed[12]) + 1);
        let filter = packed[header.clone()].windows(2).position(|bytes| bytes == [0x21, 1]).unwrap();
        packed[header.start + filter + 2] = 40; // 4 GiB
        let mut checksum = flate2::Crc::new();
        checksum.update(&packed[header.start..header.end - 4]);
        packed[header.end - 4..header.end].copy_from_slice(&checksum.sum().to_le_bytes());

        let error = decompress(&*packed).unwrap().read_to_end(&mut Vec::new()).unwrap_err();

        assert!(error.to_string().contains("needs more than 257 MiB"), "{error}");
    }
}
