//! Reads and writes sparse files in blocks.

use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;

use nix::errno::Errno;
use nix::unistd::{Whence, lseek};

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
