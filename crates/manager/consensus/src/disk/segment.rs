//! One segment of the write-ahead log: a header, encrypted frames, and preallocated zeros up to the end.
//!
//! Each `append` writes one frame and syncs it, so that a crash can only leave the *last* frame torn, with
//! whole sectors missing. Any other frame that cannot be decrypted is damaged.

use super::Error;
use super::encryption::{DataKey, FileKey, KeyVersion, OVERHEAD_BYTES, SALT_BYTES, fill};
use super::file::File;

const MAGIC: &[u8; 8] = b"DRVRLOG1";
/// The size of the header: magic number and salt.
pub(crate) const HEADER_BYTES: usize = MAGIC.len() + SALT_BYTES;
/// The size of the header of a frame: length and sequence number.
pub(crate) const FRAME_HEAD_BYTES: usize = 4 + 8;
/// The unit that a disk writes atomically.
const SECTOR_BYTES: usize = 512;
/// Twice the size of the uncommitted entries that raft allows. A greater length means that the frame's header
/// is damaged.
const FRAME_BYTES_MAX: usize = 128 << 20;

/// A segment that is being written.
pub(crate) struct Segment {
    pub file: File,
    key: FileKey,
    /// The offset of the next frame.
    pub offset: u64,
    buffer: Vec<u8>,
    /// The number of bytes after `offset` that a failed write may have left.
    partial_write_bytes: usize,
}

impl Segment {
    /// Writes the header into a preallocated file. It becomes durable with the first frame.
    pub fn start(file: File, data_key: &DataKey) -> Result<Self, Error> {
        let mut salt = [0; SALT_BYTES];
        fill(&mut salt);
        file.write(&[MAGIC.as_slice(), &salt].concat(), 0)?;
        let (key, offset) = (data_key.for_file(&salt), HEADER_BYTES as u64);
        Ok(Self { file, key, offset, buffer: Vec::new(), partial_write_bytes: 0 })
    }

    /// Returns the size of a frame with this much plaintext.
    pub fn frame_bytes(plain: usize) -> u64 {
        (FRAME_HEAD_BYTES + OVERHEAD_BYTES + plain) as u64
    }

    /// Appends one frame and syncs it. If the disk is full, the next call writes to the same offset again.
    pub fn append(&mut self, sequence: u64, plain: &[u8]) -> Result<(), Error> {
        let sealed_len = u32::try_from(plain.len() + OVERHEAD_BYTES).map_err(|_| Error::Unsuitable {
            path: self.file.path().to_path_buf(),
            what: format!("cannot take {} bytes at once", plain.len()),
        })?;
        self.clear_partial_write()?;
        self.buffer.clear();
        self.buffer.extend_from_slice(&sealed_len.to_le_bytes());
        self.buffer.extend_from_slice(&sequence.to_le_bytes());
        self.key.seal(sequence, plain, &mut self.buffer);
        self.partial_write_bytes = self.buffer.len();
        self.file.write(&self.buffer, self.offset)?;
        self.file.sync_data()?;
        self.partial_write_bytes = 0;
        self.offset += self.buffer.len() as u64;
        Ok(())
    }

    /// Clears what a failed write may have left. After a crash, sectors of two writes side by side would be
    /// taken for damage.
    fn clear_partial_write(&mut self) -> Result<(), Error> {
        if self.partial_write_bytes > 0 {
            self.file.write(&vec![0; self.partial_write_bytes], self.offset)?;
            self.file.sync_data()?;
            self.partial_write_bytes = 0;
        }
        Ok(())
    }

    /// Truncates the preallocated zeros. From then on, every byte of the file must belong to a frame.
    pub fn finish(&self) -> Result<(), Error> {
        self.file.truncate(self.offset)
    }
}

/// Returns a finished segment with these frames.
pub(crate) fn encode(frames: &[(u64, Vec<u8>)], data_key: &DataKey) -> Vec<u8> {
    let mut salt = [0; SALT_BYTES];
    fill(&mut salt);
    let key = data_key.for_file(&salt);
    let mut bytes = [MAGIC.as_slice(), &salt].concat();
    for (sequence, plain) in frames {
        // The frames were read from a segment, so that their lengths fit.
        bytes.extend_from_slice(&((plain.len() + OVERHEAD_BYTES) as u32).to_le_bytes());
        bytes.extend_from_slice(&sequence.to_le_bytes());
        key.seal(*sequence, plain, &mut bytes);
    }
    bytes
}

/// The content of a segment.
pub(crate) struct Content {
    /// The sequence numbers and plaintexts of the frames.
    pub frames: Vec<(u64, Vec<u8>)>,
    /// The offset after the last intact frame.
    pub end: usize,
    pub tail: Tail,
    pub key_age: KeyVersion,
}

/// The bytes after the last intact frame.
#[derive(Debug, PartialEq)]
pub(crate) enum Tail {
    None,
    /// Preallocated zeros.
    Zeros,
    /// A torn write: part of a frame that a crash interrupted.
    Torn,
    /// Damage that no crash explains.
    Damaged(String),
}

/// Damage that makes a whole segment unreadable.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SegmentDamage {
    #[error("the header is not that of a log")]
    Header,
    #[error("frame {0} is out of sequence")]
    Sequence(u64),
    #[error("the first frame cannot be decrypted")]
    FirstFrame,
}

/// Reads a whole segment.
pub(crate) fn read(bytes: &[u8], data_key: &DataKey) -> Result<Content, SegmentDamage> {
    let salt = bytes
        .strip_prefix(MAGIC.as_slice())
        .and_then(|rest| rest.first_chunk::<SALT_BYTES>())
        .ok_or(SegmentDamage::Header)?;
    let (key, key_age) = data_key.for_existing_file(salt, |key| frame(&bytes[HEADER_BYTES..], key).is_some());
    let mut frames = Vec::new();
    let mut at = HEADER_BYTES;
    while let Some((sequence, plain, length)) = frame(&bytes[at..], &key) {
        if frames.last().is_some_and(|(before, _)| sequence != before + 1) {
            return Err(SegmentDamage::Sequence(sequence));
        }
        frames.push((sequence, plain));
        at += length;
    }
    let last = frames.last().map(|(sequence, _)| *sequence).ok_or(SegmentDamage::FirstFrame)?;
    Ok(Content { tail: tail(bytes, at, last, &key), frames, end: at, key_age })
}

fn tail(bytes: &[u8], at: usize, last: u64, key: &FileKey) -> Tail {
    let rest = &bytes[at..];
    if rest.is_empty() {
        return Tail::None;
    }
    if rest.iter().all(|byte| *byte == 0) {
        return Tail::Zeros;
    }
    // Sequence numbers are consecutive. Without this condition, random bytes of a large torn write would often look like the
    // header of a frame, and the rest of the file would be decrypted again and again.
    let later_sequences = last + 1..=last + rest.len() as u64;
    let later = (1..rest.len()).find(|offset| {
        let rest = &rest[*offset..];
        head(rest).is_some_and(|(_, sequence)| later_sequences.contains(&sequence))
            && frame(rest, key).is_some()
    });
    match later {
        Some(offset) => Tail::Damaged(format!(
            "the frame at byte {at} cannot be decrypted although the one at byte {} can",
            at + offset
        )),
        None if has_damaged_header(bytes, at, last + 1, key) => {
            Tail::Damaged(format!("the header of the frame at byte {at} was changed"))
        }
        None if is_torn(bytes, at) => Tail::Torn,
        None => Tail::Damaged(format!(
            "the frame at byte {at} cannot be decrypted, and no sector of it is missing"
        )),
    }
}

/// Returns `true` if a frame is complete but its header is damaged, other than by a missing sector.
fn has_damaged_header(bytes: &[u8], at: usize, sequence: u64, key: &FileKey) -> bool {
    /// The number of zeros that may belong to the end of a frame. Ciphertext is random, so more than these
    /// are preallocated ones.
    const ZEROS_MAX: usize = 4;
    let rest = &bytes[at..];
    let written_len = rest.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
    let complete = (written_len..=written_len + ZEROS_MAX)
        .filter_map(|end| rest.get(FRAME_HEAD_BYTES..end))
        .find(|ciphertext| key.open(sequence, ciphertext).is_some());
    let Some(ciphertext) = complete else { return false };
    // A frame may start so late in a sector that a torn write without that sector lacks only a part of the header.
    let mut torn_header =
        [(ciphertext.len() as u32).to_le_bytes().as_slice(), &sequence.to_le_bytes()].concat();
    torn_header[..FRAME_HEAD_BYTES.min(SECTOR_BYTES - at % SECTOR_BYTES)].fill(0);
    !(rest.starts_with(&torn_header) && is_torn(bytes, at))
}

/// Returns `true` if a torn write explains the frame at `at`: the file was preallocated with zeros, so a
/// sector that was not written is zero, or the file ends within the frame.
fn is_torn(bytes: &[u8], at: usize) -> bool {
    let Some(length) = bytes[at..].first_chunk::<4>() else { return true };
    let length = Some(u32::from_le_bytes(*length) as usize).filter(|length| *length <= FRAME_BYTES_MAX);
    let end = at + FRAME_HEAD_BYTES + length.unwrap_or(0);
    let written_len = bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
    let Some(frame) = bytes.get(at..end.max(written_len)) else { return true };
    let (shared_sector, rest) = frame.split_at(frame.len().min(SECTOR_BYTES - at % SECTOR_BYTES));
    std::iter::once(shared_sector)
        .chain(rest.chunks(SECTOR_BYTES))
        .any(|part| part.iter().all(|byte| *byte == 0))
}

fn head(bytes: &[u8]) -> Option<(usize, u64)> {
    let (length, rest) = bytes.split_first_chunk::<4>()?;
    let sequence = rest.first_chunk::<8>()?;
    let length = u32::from_le_bytes(*length) as usize;
    let is_plausible = length >= OVERHEAD_BYTES && length <= bytes.len() - FRAME_HEAD_BYTES;
    is_plausible.then_some((length, u64::from_le_bytes(*sequence)))
}

fn frame(bytes: &[u8], key: &FileKey) -> Option<(u64, Vec<u8>, usize)> {
    let (length, sequence) = head(bytes)?;
    let end = FRAME_HEAD_BYTES + length;
    let plain = key.open(sequence, &bytes[FRAME_HEAD_BYTES..end])?;
    Some((sequence, plain, end))
}
