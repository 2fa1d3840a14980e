//! The content of a simulated file: in the page cache, on the disk, and the changes between the two.
//!
//! All of it works on whole slices, because a loop over bytes is too slow in an unoptimized build.

use std::ops::Range;

use rand::Rng;
use rand::rngs::SmallRng;

use super::Unsynced;

/// The unit that a disk writes atomically.
const SECTOR_BYTES: usize = 512;
static ZEROS: [u8; 64 << 10] = [0; 64 << 10];

/// Bytes whose zeros at the end need no memory.
#[derive(Clone, Default)]
pub(super) struct SparseBytes {
    /// The beginning; the rest is zeros.
    pub stored: Vec<u8>,
    pub len: usize,
}

impl SparseBytes {
    pub fn to_vec(&self) -> Vec<u8> {
        let mut bytes = vec![0; self.len];
        bytes[..self.stored.len()].copy_from_slice(&self.stored);
        bytes
    }

    fn set_len(&mut self, len: usize) {
        self.stored.truncate(len);
        self.len = len;
    }

    fn slice(&self, range: Range<usize>) -> Self {
        let stored_len = self.stored.len();
        let stored = self.stored[range.start.min(stored_len)..range.end.min(stored_len)].to_vec();
        Self { stored, len: range.len() }
    }

    /// Writes `len` bytes: `stored`, followed by zeros.
    fn write(&mut self, offset: usize, stored: &[u8], len: usize) {
        let (middle, end) = (offset + stored.len(), offset + len);
        if !stored.is_empty() {
            if self.stored.len() < middle {
                self.stored.extend_from_slice(&vec![0; middle - self.stored.len()]);
            }
            self.stored[offset..middle].copy_from_slice(stored);
        }
        if end >= self.stored.len() {
            self.stored.truncate(middle);
        } else {
            self.stored[middle..end].copy_from_slice(&vec![0; end - middle]);
        }
        self.len = self.len.max(end);
    }
}

/// A change in the cache that is not on the disk yet.
enum Change {
    /// The sectors that a write touched, as they were after it.
    Sectors {
        offset: usize,
        bytes: SparseBytes,
    },
    Length(usize),
}

#[derive(Default)]
pub(super) struct Content {
    pub cache: SparseBytes,
    disk: SparseBytes,
    dirty: Vec<Change>,
}

impl Content {
    pub fn write(&mut self, offset: usize, bytes: &[u8]) {
        if bytes.is_empty() {
            return;
        }
        let is_zero = bytes.chunks(ZEROS.len()).all(|chunk| *chunk == ZEROS[..chunk.len()]);
        self.cache.write(offset, if is_zero { &[] } else { bytes }, bytes.len());
        let start = offset - offset % SECTOR_BYTES;
        let end = (offset + bytes.len()).next_multiple_of(SECTOR_BYTES).min(self.cache.len);
        self.dirty.push(Change::Sectors { offset: start, bytes: self.cache.slice(start..end) });
    }

    pub fn set_len(&mut self, len: usize) {
        self.cache.set_len(len);
        self.dirty.push(Change::Length(len));
    }

    /// Brings all, some or none of the changes to the disk, and marks all of them as clean.
    pub fn write_back(&mut self, unsynced: Unsynced, random: &mut SmallRng) {
        for change in std::mem::take(&mut self.dirty) {
            match change {
                Change::Sectors { offset, bytes } => self.write_sectors(offset, &bytes, unsynced, random),
                Change::Length(len) if unsynced.keeps(random) => self.disk.set_len(len),
                Change::Length(_) => {}
            }
        }
        if unsynced == Unsynced::Kept {
            self.disk.set_len(self.cache.len);
        }
    }

    /// Has the effect of a failed sync: written pages are clean, whether they have reached the disk or not. Changes of the
    /// length are metadata, which the next sync still writes.
    pub fn fail_sync(&mut self, random: &mut SmallRng) {
        let unsynced = if random.random_bool(0.75) { Unsynced::Dropped } else { Unsynced::Random };
        for change in std::mem::take(&mut self.dirty) {
            match change {
                Change::Sectors { offset, bytes } => self.write_sectors(offset, &bytes, unsynced, random),
                Change::Length(_) => self.dirty.push(change),
            }
        }
    }

    pub fn drop_cache(&mut self) {
        self.cache = self.disk.clone();
    }

    fn write_sectors(
        &mut self,
        offset: usize,
        bytes: &SparseBytes,
        unsynced: Unsynced,
        random: &mut SmallRng,
    ) {
        let is_torn = unsynced == Unsynced::Random && random.random_bool(0.5);
        if !is_torn {
            if unsynced.keeps(random) {
                self.disk.write(offset, &bytes.stored, bytes.len);
            }
            return;
        }
        // Beyond this, zeros would replace zeros.
        let relevant = bytes.stored.len().max(self.disk.stored.len().saturating_sub(offset)).min(bytes.len);
        for start in (0..relevant).step_by(SECTOR_BYTES).filter(|_| random.random_bool(0.5)) {
            let sector = bytes.slice(start..bytes.len.min(start + SECTOR_BYTES));
            self.disk.write(offset + start, &sector.stored, sector.len);
        }
        // The new length may be durable without the data.
        if random.random_bool(0.5) {
            self.disk.len = self.disk.len.max(offset + bytes.len);
        }
    }
}
