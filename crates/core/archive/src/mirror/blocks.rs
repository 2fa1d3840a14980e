//! Reads, hashes and writes sparse files in blocks.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

use nix::errno::Errno;
use nix::unistd::{Whence, lseek};
use ring::aead::{AES_128_GCM, Aad, LessSafeKey, Nonce, UnboundKey};

pub(super) const BLOCK_BYTES: u64 = 128 << 10;
const PAGE_BYTES: usize = 4096;

/// Returns the offset of the first block from `offset` that is not a hole, or `u64::MAX`. On ext4, it also waits for a
/// buffered write that is in progress.
pub(super) fn next_data(file: &File, offset: u64) -> u64 {
    match lseek(file, offset as i64, Whence::SeekData) {
        Ok(found) => (found.unsigned_abs() / BLOCK_BYTES * BLOCK_BYTES).max(offset),
        Err(Errno::ENXIO) => u64::MAX,
        Err(_) => offset,
    }
}

/// Returns the length of the block at an offset of a file.
pub(super) fn length(offset: u64, size: u64) -> usize {
    (size - offset).min(BLOCK_BYTES) as usize
}

/// Fills a buffer, with zeros beyond the end of the file.
pub(super) fn read(file: &File, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
    let mut filled = 0;
    while filled < buffer.len() {
        match file.read_at(&mut buffer[filled..], offset + filled as u64) {
            Ok(0) => break,
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            count => filled += count?,
        }
    }
    buffer[filled..].fill(0);
    Ok(())
}

/// Writes the pages of a block that differ, so that holes stay. `scratch` is at least as long as the block.
pub(super) fn patch(file: &File, offset: u64, block: &[u8], scratch: &mut [u8]) -> io::Result<()> {
    let present = &mut scratch[..block.len()];
    read(file, offset, present)?;
    let mut start = 0;
    for (index, (new, old)) in block.chunks(PAGE_BYTES).zip(present.chunks(PAGE_BYTES)).enumerate() {
        if new == old {
            file.write_all_at(&block[start..index * PAGE_BYTES], offset + start as u64)?;
            start = index * PAGE_BYTES + new.len();
        }
    }
    file.write_all_at(&block[start..], offset + start as u64)
}

/// A keyed hash of blocks: the start of their tag in AES-GCM.
///
/// A pause rereads every recently written file, and processors have instructions for this tag. The fixed nonce does no harm,
/// since the ciphertext is discarded, and only the nodes that have the files see the hashes.
pub(super) struct BlockHasher {
    key: LessSafeKey,
    scratch: Vec<u8>,
}

impl BlockHasher {
    pub(super) fn new(key: u64) -> Self {
        let key =
            UnboundKey::new(&AES_128_GCM, &u128::from(key).to_be_bytes()).expect("the key has 128 bits");
        Self { key: LessSafeKey::new(key), scratch: Vec::new() }
    }

    pub(super) fn hash(&mut self, block: &[u8]) -> u64 {
        self.scratch.clear();
        self.scratch.extend_from_slice(block);
        let nonce = Nonce::assume_unique_for_key([0; 12]);
        let tag = self.key.seal_in_place_separate_tag(nonce, Aad::empty(), &mut self.scratch);
        let tag = tag.expect("a block is shorter than the limit of GCM");
        u64::from_be_bytes(*tag.as_ref().first_chunk().expect("a tag has 128 bits"))
    }
}
