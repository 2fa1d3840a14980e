//! The changes of a pass as a stream, for a copy on another host. The receiver does not trust it.
//!
//! A stream has the number of earlier passes, then records that begin with a tag. A regular file is followed by the
//! offsets and bytes of its changed blocks. [`END`] ends both lists. Numbers have 64 bits and are big-endian; byte
//! strings begin with their length.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs::File;
use std::hash::{BuildHasher, RandomState};
use std::io::{self, Read, Write};
use std::os::unix::ffi::OsStrExt;
use std::path::Path;

use super::blocks::{self, BLOCK_BYTES, BlockHasher};
use super::tracker::is_replaced;
use super::{Content, Destination, Exclusion, LocalCopy, Pass, Progress, Summary, Tracker};
use crate::{Entry, EntryKind, Error, Root};

const CREATE: u64 = 1;
const UPDATE: u64 = 2;
const REMOVE: u64 = 3;
const END: u64 = u64::MAX;
/// The limit of the metadata of an entry.
const ENTRY_BYTES_MAX: u64 = 2 << 20;
/// An index counts as a pass, so that a receiver notices if only one side knows of it.
const INDEXED_PASSES: u64 = 1;
/// A kind is sent as its index.
const KINDS: [EntryKind; 7] = [
    EntryKind::File,
    EntryKind::HardLink,
    EntryKind::Symlink,
    EntryKind::CharDevice,
    EntryKind::BlockDevice,
    EntryKind::Directory,
    EntryKind::Fifo,
];

/// The hashes of the blocks that were sent, by path and offset.
type Hashes = BTreeMap<Vec<u8>, Vec<(u64, u64)>>;

/// What one [`Receiver`] has got.
#[derive(Debug, Clone)]
pub struct Sender {
    tracker: Tracker,
    hashes: Hashes,
    /// Secret, so that no content can be chosen to collide.
    key: u64,
    summary: Summary,
}

impl Default for Sender {
    fn default() -> Self {
        Self::excluding(None)
    }
}

impl Sender {
    pub fn excluding(exclusion: Option<Exclusion>) -> Self {
        let (tracker, key) = (Tracker::excluding(exclusion), RandomState::new().hash_one(0));
        Self { tracker, hashes: Hashes::new(), key, summary: Summary::default() }
    }

    /// Writes the differences to the previous pass.
    pub fn send(mut self, root: &Root, pass: Pass<'_>, out: &mut dyn Write) -> Result<Self, Error> {
        write_number(out, self.tracker.passes)?;
        let mut encoder =
            Encoder { hashes: &mut self.hashes, hasher: BlockHasher::new(self.key), out: &mut *out };
        self.summary = self.tracker.update(root, &mut encoder, pass)?;
        write_number(out, END).map(|()| self)
    }

    /// Returns the totals of the last pass.
    pub fn summary(&self) -> Summary {
        self.summary
    }

    /// Writes the entries and block hashes that it has sent. After a pass over a copy, they describe that copy.
    pub fn write_index(&self, out: &mut dyn Write) -> Result<(), Error> {
        write_number(out, self.key)?;
        for (path, kind) in self.tracker.entries() {
            write_number(out, kind_number(kind))?;
            write_bytes(out, path)?;
            for (offset, hash) in self.hashes.get(path).into_iter().flatten() {
                write_number(out, *offset)?;
                write_number(out, *hash)?;
            }
            write_number(out, END)?;
        }
        write_number(out, END)
    }

    /// Lets a new sender send only what differs from the copy with this index.
    pub fn read_index(mut self, input: &mut dyn Read) -> Result<Self, Error> {
        (self.key, self.tracker.passes) = (read_number(input)?, INDEXED_PASSES);
        while let Some(kind) = read_unless_end(input)? {
            let (path, mut hashes) = (read_bytes(input)?, Vec::new());
            while let Some(offset) = read_unless_end(input)? {
                hashes.push((offset, read_number(input)?));
            }
            self.tracker.add_unverified(path.clone(), kind_of(kind)?);
            self.hashes.insert(path, hashes);
        }
        Ok(self)
    }
}

struct Encoder<'a> {
    hashes: &'a mut Hashes,
    hasher: BlockHasher,
    out: &'a mut dyn Write,
}

impl Destination for Encoder<'_> {
    fn put(
        &mut self,
        entry: &Entry,
        file: Option<(&File, Content)>,
        progress: Progress<'_>,
    ) -> Result<(), Error> {
        let is_update = matches!(file, Some((_, Content::Outdated)));
        let former = self.hashes.remove(&entry.path).filter(|_| is_update).unwrap_or_default();
        write_number(self.out, if is_update { UPDATE } else { CREATE })?;
        write_entry(self.out, entry)?;
        let Some((file, _)) = file else { return Ok(()) };
        let to_error = Error::from_io("read", Path::new(OsStr::from_bytes(&entry.path)));
        let (mut former, mut hashes) = (former.into_iter().peekable(), Vec::new());
        let (mut buffer, mut offset) = (vec![0; blocks::length(0, entry.size)], 0);
        loop {
            offset = blocks::next_data(file, offset).min(former.peek().map_or(u64::MAX, |(at, _)| *at));
            if offset >= entry.size {
                break;
            }
            let block = &mut buffer[..blocks::length(offset, entry.size)];
            progress(block.len() as u64).map_err(Error::Write)?;
            blocks::read(file, offset, block).map_err(&to_error)?;
            let hash = (offset, self.hasher.hash(block));
            if former.next_if(|(at, _)| *at == offset) != Some(hash) {
                write_number(self.out, offset)?;
                self.out.write_all(block).map_err(Error::Write)?;
            }
            hashes.push(hash);
            offset += BLOCK_BYTES;
        }
        self.hashes.insert(entry.path.clone(), hashes);
        write_number(self.out, END)
    }

    fn remove(&mut self, path: &[u8]) -> Result<(), Error> {
        self.hashes.remove(path);
        write_number(self.out, REMOVE)?;
        write_bytes(self.out, path)
    }
}

/// Applies the streams of one [`Sender`].
#[derive(Debug)]
pub struct Receiver {
    copy: LocalCopy,
    passes: u64,
}

impl Receiver {
    pub fn new(empty: Root) -> Self {
        Self { copy: LocalCopy(empty), passes: 0 }
    }

    /// Continues a copy whose index the sender has read.
    pub fn of_indexed(copy: Root) -> Self {
        Self { copy: LocalCopy(copy), passes: INDEXED_PASSES }
    }

    /// Applies the next stream. Fails if it is incomplete, or if an earlier one is missing.
    pub fn receive(mut self, input: &mut dyn Read, progress: Progress<'_>) -> Result<Self, Error> {
        if read_number(input)? != self.passes {
            return Err(invalid("one side has lost the earlier part of the transfer"));
        }
        self.passes += 1;
        self.apply(input, progress).map(|_| self)
    }

    /// Applies a stream whose order the caller ensures, also again after a crash. Returns `true` if it had changes.
    pub fn replay(root: Root, input: &mut dyn Read, progress: Progress<'_>) -> Result<bool, Error> {
        read_number(input)?;
        Self::new(root).apply(input, progress)
    }

    fn apply(&mut self, input: &mut dyn Read, progress: Progress<'_>) -> Result<bool, Error> {
        let mut has_changes = false;
        loop {
            progress(0).map_err(Error::Write)?;
            match read_number(input)? {
                CREATE => self.put(input, Content::Absent, progress)?,
                UPDATE => self.put(input, Content::Outdated, progress)?,
                REMOVE => match self.copy.remove(&read_bytes(input)?) {
                    // An earlier attempt has removed the entry, and may have replaced its parent.
                    Err(error) if is_replaced(&error) => {}
                    Err(Error::File { source, .. }) if source.raw_os_error() == Some(libc::ELOOP) => {}
                    removed => removed?,
                },
                // The sender can report an error until the input ends.
                END if input.read(&mut [0]).map_err(Error::Read)? == 0 => return Ok(has_changes),
                _ => return Err(invalid("unknown record")),
            }
            has_changes = true;
        }
    }

    fn put(&self, input: &mut dyn Read, content: Content, progress: Progress<'_>) -> Result<(), Error> {
        let entry = read_entry(&mut Read::take(&mut *input, ENTRY_BYTES_MAX))?;
        if entry.kind != EntryKind::File {
            return self.copy.put_entry(&entry);
        }
        self.copy.put_file(&entry, content, |file, path| {
            let mut buffer = vec![0; blocks::length(0, entry.size)];
            let mut scratch = buffer.clone();
            loop {
                let offset = match read_number(input)? {
                    END => return Ok(()),
                    offset if offset < entry.size => offset,
                    _ => return Err(invalid("a block is outside of its file")),
                };
                let block = &mut buffer[..blocks::length(offset, entry.size)];
                progress(block.len() as u64).map_err(Error::Write)?;
                input.read_exact(block).map_err(Error::Read)?;
                blocks::patch(file, offset, block, &mut scratch).map_err(Error::from_io("write", path))?;
            }
        })
    }
}

fn kind_number(kind: EntryKind) -> u64 {
    KINDS.iter().take_while(|other| **other != kind).count() as u64
}

fn kind_of(number: u64) -> Result<EntryKind, Error> {
    KINDS.get(number as usize).copied().ok_or_else(|| invalid("unknown file type"))
}

fn write_entry(out: &mut dyn Write, entry: &Entry) -> Result<(), Error> {
    let Entry { kind, path, link, size, mode, uid, gid, mtime, device, xattrs } = entry;
    write_number(out, kind_number(*kind))?;
    write_bytes(out, path)?;
    write_bytes(out, link)?;
    let small = [mtime.1, *mode, *uid, *gid, device.0, device.1, xattrs.len() as u32].map(u64::from);
    for number in [*size, mtime.0 as u64].into_iter().chain(small) {
        write_number(out, number)?;
    }
    xattrs.iter().flat_map(|(name, value)| [name, value]).try_for_each(|bytes| write_bytes(out, bytes))
}

fn read_entry(input: &mut dyn Read) -> Result<Entry, Error> {
    let mut entry = Entry {
        kind: kind_of(read_number(input)?)?,
        path: read_bytes(input)?,
        link: read_bytes(input)?,
        size: read_number(input)?,
        mtime: (read_number(input)? as i64, read_number(input)? as u32),
        mode: read_number(input)? as u32,
        uid: read_number(input)? as u32,
        gid: read_number(input)? as u32,
        device: (read_number(input)? as u32, read_number(input)? as u32),
        xattrs: Vec::new(),
    };
    for _ in 0..read_number(input)? {
        entry.xattrs.push((read_bytes(input)?, read_bytes(input)?));
    }
    Ok(entry)
}

fn write_number(out: &mut dyn Write, number: u64) -> Result<(), Error> {
    out.write_all(&number.to_be_bytes()).map_err(Error::Write)
}

fn write_bytes(out: &mut dyn Write, bytes: &[u8]) -> Result<(), Error> {
    write_number(out, bytes.len() as u64)?;
    out.write_all(bytes).map_err(Error::Write)
}

fn read_number(input: &mut dyn Read) -> Result<u64, Error> {
    let mut bytes = [0; 8];
    input.read_exact(&mut bytes).map_err(Error::Read)?;
    Ok(u64::from_be_bytes(bytes))
}

fn read_unless_end(input: &mut dyn Read) -> Result<Option<u64>, Error> {
    read_number(input).map(|number| (number != END).then_some(number))
}

fn read_bytes(input: &mut dyn Read) -> Result<Vec<u8>, Error> {
    let length = read_number(input)?;
    if length > ENTRY_BYTES_MAX {
        return Err(invalid("a name or attribute is too long"));
    }
    let mut bytes = vec![0; length as usize];
    input.read_exact(&mut bytes).map_err(Error::Read)?;
    Ok(bytes)
}

fn invalid(reason: &'static str) -> Error {
    Error::Read(io::Error::new(io::ErrorKind::InvalidData, reason))
}
