//! The write-ahead log, in the format of etcd 3.3 to 3.6.
//!
//! A file is a sequence of frames, followed by zeros. A frame has a length of 8 bytes, a record, and padding. The CRC-32C in a
//! record covers the data of all records so far, across files.

use std::io::{self, BufReader, Read};
use std::path::Path;

use crate::swarm_state::budget::Budget;
use crate::swarm_state::protobuf::{Fields, first_fields};
use crate::swarm_state::{Corruption, Error};

/// Swarm limits a transaction to 1.5 MB.
const MAX_RECORD_BYTES: u64 = 16 << 20;
/// The size with which a file is created.
const PREALLOCATED_BYTES: u64 = 64_000_000;
const SECTOR_BYTES: usize = 512;
const HEADER_BYTES: u64 = 8;

const METADATA: u64 = 1;
const ENTRY: u64 = 2;
const HARD_STATE: u64 = 3;
const INITIAL_CRC: u64 = 4;
const SNAPSHOT_MARKER: u64 = 5;

/// The kind of entries that change the store.
const NORMAL_ENTRY: u64 = 0;

/// The last entry that a snapshot includes.
#[derive(Clone, Copy, Default)]
pub struct Position {
    pub term: u64,
    pub index: u64,
}

/// The state of the last write to a file.
pub enum Tail {
    Complete,
    TornWrite { offset: u64 },
}

/// The log after a snapshot.
#[derive(Default)]
pub struct Log {
    /// The sealed records of consecutive entries; empty for changes of the Raft membership.
    pub entries: Vec<Vec<u8>>,
    pub commit_index: u64,
    snapshot: Position,
    /// Whether the entries follow one that conflicts with the snapshot, as on a former leader.
    has_diverged: bool,
    crc: Option<u32>,
}

impl Log {
    pub fn after(snapshot: Position) -> Self {
        Self { snapshot, ..Self::default() }
    }

    pub fn last_index(&self) -> u64 {
        self.snapshot.index.saturating_add(self.entries.len() as u64)
    }

    /// Appends the records of the next file.
    pub fn read_file(
        &mut self,
        file: &mut dyn Read,
        path: &Path,
        budget: &mut Budget,
    ) -> Result<Tail, Error> {
        let failed = |error| Error::read(path, error);
        let mut file = BufReader::with_capacity(1 << 18, file);
        let mut frame = Vec::new();
        let mut offset = 0;
        let tail = loop {
            read_up_to(&mut file, HEADER_BYTES, &mut frame).map_err(failed)?;
            if is_zero(&frame) {
                break Tail::Complete;
            }
            let header = u64::from_le_bytes(frame[..].try_into().map_err(|_| Corruption::Truncated(offset))?);
            let (length, padding) = frame_sizes(header).ok_or(Corruption::Record(offset))?;
            let start = offset + HEADER_BYTES;
            read_up_to(&mut file, length + padding, &mut frame).map_err(failed)?;
            let record = frame.get(..length as usize);
            match (record, self.verify(record.unwrap_or(&frame))) {
                (Some(_), Some((kind, content, []))) => self.apply(kind, content, offset, budget)?,
                // Only a write beyond the preallocated size extends the file; a shorter file is an incomplete copy.
                (None, None) if start + (frame.len() as u64) < PREALLOCATED_BYTES => {
                    return Err(Corruption::Truncated(offset).into());
                }
                (None, None) => return Ok(Tail::TornWrite { offset }),
                (Some(record), None) if has_unwritten_sector(record, start) => {
                    break Tail::TornWrite { offset };
                }
                _ => return Err(Corruption::Record(offset).into()),
            }
            offset = start + length + padding;
        };
        // A file gets its name after its first records. Data after the end means that records in between were lost.
        if offset == 0 || !is_rest_zero(&mut file).map_err(failed)? {
            return Err(Corruption::Record(offset).into());
        }
        Ok(tail)
    }

    /// Returns the type and data of a record with a correct checksum, and the bytes that a wrong length adds to it.
    fn verify<'a>(&mut self, record: &'a [u8]) -> Option<(u64, &'a [u8], &'a [u8])> {
        let mut fields = Fields(record);
        let (Ok(Some((1, kind))), Ok(Some((2, crc)))) = (fields.read(), fields.read()) else { return None };
        let (kind, crc) = (kind.number().ok()?, u32::try_from(crc.number().ok()?).ok()?);
        let content = match fields.read().ok()? {
            None => &[],
            Some((3, content)) => content.bytes().ok()?,
            Some(_) => return None,
        };
        let previous = self.crc.or((kind == INITIAL_CRC).then_some(crc))?;
        (crc32c::crc32c_append(previous, content) == crc).then(|| {
            self.crc = Some(crc);
            (kind, content, fields.0)
        })
    }

    fn apply(&mut self, kind: u64, content: &[u8], offset: u64, budget: &mut Budget) -> Result<(), Error> {
        match kind {
            METADATA | INITIAL_CRC => {}
            ENTRY => self.append(content, budget)?,
            HARD_STATE => {
                let [_term, _vote, commit_index, _] = first_fields(content)?;
                self.commit_index = commit_index.number()?;
            }
            SNAPSHOT_MARKER => {
                let [index, ..] = first_fields(content)?;
                self.has_diverged &= index.number()? != self.snapshot.index;
            }
            _ => return Err(Corruption::Record(offset).into()),
        }
        Ok(())
    }

    /// Appends an entry, which replaces those with the same or a higher index.
    fn append(&mut self, entry: &[u8], budget: &mut Budget) -> Result<(), Error> {
        let [kind, term, index, sealed] = first_fields(entry)?;
        let index = index.number()?;
        let sealed = match (kind.number()?, sealed.bytes()?) {
            (NORMAL_ENTRY, sealed) => sealed,
            // No checksum covers the type of a record. This is a hard state, which would replace an entry.
            (_, []) => return Err(Corruption::Malformed.into()),
            _ => &[],
        };
        // Entries that the snapshot includes are never opened: their key may have been replaced.
        if index <= self.snapshot.index {
            self.entries.clear();
            self.has_diverged = index == self.snapshot.index && term.number()? != self.snapshot.term;
            return Ok(());
        }
        if self.has_diverged {
            return Ok(());
        }
        if index - 1 > self.last_index() {
            return Err(Corruption::MissingEntry(self.last_index() + 1).into());
        }
        budget.deduct(sealed.len() + 2 * size_of::<Vec<u8>>())?;
        self.entries.truncate((index - self.snapshot.index - 1) as usize);
        self.entries.push(sealed.to_vec());
        Ok(())
    }
}

/// Returns the lengths of a record and of its padding.
fn frame_sizes(header: u64) -> Option<(u64, u64)> {
    let length = header & (u64::MAX >> 8);
    let padding = if header >> 63 == 1 { (header >> 56) & 7 } else { 0 };
    (length <= MAX_RECORD_BYTES && (length + padding).is_multiple_of(8)).then_some((length, padding))
}

fn has_unwritten_sector(record: &[u8], offset: u64) -> bool {
    let (first, rest) = record.split_at(record.len().min(SECTOR_BYTES - offset as usize % SECTOR_BYTES));
    is_zero(first) || rest.chunks(SECTOR_BYTES).any(is_zero)
}

fn is_zero(bytes: &[u8]) -> bool {
    bytes.chunks(SECTOR_BYTES).all(|chunk| *chunk == [0; SECTOR_BYTES][..chunk.len()])
}

fn is_rest_zero(file: &mut dyn Read) -> io::Result<bool> {
    let mut rest = file.take(PREALLOCATED_BYTES);
    let mut buffer = vec![0; 1 << 18];
    loop {
        match rest.read(&mut buffer)? {
            0 => return Ok(true),
            length if !is_zero(&buffer[..length]) => return Ok(false),
            _ => {}
        }
    }
}

pub fn read_up_to(file: &mut dyn Read, length: u64, buffer: &mut Vec<u8>) -> io::Result<()> {
    buffer.clear();
    file.take(length).read_to_end(buffer).map(drop)
}
