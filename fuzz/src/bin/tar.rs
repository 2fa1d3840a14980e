//! Tar archives. What the observer and the caller receive is the archive, byte for byte. Nothing is extracted.

#![no_main]

use std::io::{self, Read as _};

use archive::{Observer, TarReader, TrailingData};

struct Recorder(Vec<u8>);

impl Observer for Recorder {
    fn segment(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.0.extend_from_slice(bytes);
        Ok(())
    }
}

libfuzzer_sys::fuzz_target!(|input: &[u8]| {
    let archive = with_checksums(input);
    if let Ok(reassembled) = reassemble(&archive) {
        assert_eq!(reassembled, archive);
    }
});

fn reassemble(archive: &[u8]) -> io::Result<Vec<u8>> {
    let mut reader = TarReader::with_observer(archive, Recorder(Vec::new()));
    while let Some(entry) = reader.next()? {
        let mut content = Vec::new();
        assert_eq!(reader.read_to_end(&mut content)? as u64, entry.size);
        reader.observer.0.extend(content);
    }
    reader.finish(TrailingData::ReadAll)?;
    Ok(reader.observer.0)
}

/// Corrects the checksums of headers, which nearly each mutation would break.
fn with_checksums(input: &[u8]) -> Vec<u8> {
    let mut archive = input.to_vec();
    for header in archive.chunks_exact_mut(512).filter(|block| block[257] == b'u') {
        header[148..156].fill(b' ');
        let sum: u32 = header.iter().map(|byte| u32::from(*byte)).sum();
        header[148..155].copy_from_slice(format!("{sum:06o}\0").as_bytes());
    }
    archive
}
