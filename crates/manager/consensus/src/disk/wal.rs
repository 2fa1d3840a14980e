//! The write-ahead log: a sequence of segments, of which the last is written.
//!
//! This is not an embedded database, because that writes its tree as well, which takes 1.4 to 1.8 times as
//! long for small entries. Besides, one frame per sync makes a torn write distinguishable from damage, and
//! preallocated segments reveal a full disk before an entry is accepted.

use std::collections::VecDeque;
use std::path::{Path, PathBuf};

use raft::eraftpb::{Entry, EntryType, HardState};

use super::Error;
use super::encryption::DataKey;
use super::file::{Directory, File};
use super::numbered_files;
use super::segment::{self, Content, Segment, Tail};
use super::spare::{Spare, preallocate};
use crate::codec::{Reader, Writer};
use crate::log::{Log, Position};

pub(crate) const PREFIX: &str = "log-";
const SPARE: &str = "log.spare";

const FRAME_BASE: u64 = 1;
const FRAME_BATCH: u64 = 2;

/// The write-ahead log. Each batch of entries takes one sync.
pub(crate) struct Wal {
    dir: Directory,
    raft_id: u64,
    key: DataKey,
    segment_bytes: usize,
    current: Segment,
    current_file: SegmentFile,
    /// Completed segments, oldest first.
    finished: VecDeque<SegmentFile>,
    spare: Spare,
    next_sequence: u64,
    hard: HardState,
    last: Position,
}

/// A segment's path and the highest index for which it may be needed.
struct SegmentFile {
    number: u64,
    path: PathBuf,
    highest_index: u64,
}

/// The first frame of a segment: the state that would be lost when all segments before it are removed.
struct Base {
    raft_id: u64,
    hard: HardState,
    last: Position,
    /// `true` if the log restarts here and earlier entries are void.
    reset: bool,
}

/// The contents of the segments.
pub(super) struct Replay {
    log: Log,
    hard: HardState,
    finished: VecDeque<SegmentFile>,
    next_sequence: u64, // zero before the first frame
}

impl Wal {
    /// Returns `true` if the directory contains a segment.
    pub fn exists(dir: &Directory) -> Result<bool, Error> {
        Ok(!numbered_files::numbered(dir, PREFIX)?.is_empty())
    }

    /// Creates a log that starts after `base`.
    pub fn create(
        dir: &Directory,
        raft_id: u64,
        key: &DataKey,
        segment_bytes: usize,
        hard: &HardState,
        base: Position,
    ) -> Result<Self, Error> {
        let replay =
            Replay { log: Log::new(base), hard: hard.clone(), finished: VecDeque::new(), next_sequence: 1 };
        Self::begin(dir, raft_id, key, segment_bytes, &replay)
    }

    /// Replays the log, truncates a torn write at its end, and continues in a new segment.
    pub fn open(
        dir: &Directory,
        raft_id: u64,
        key: &DataKey,
        segment_bytes: usize,
    ) -> Result<(Self, Log, HardState), Error> {
        // The former process may have ended between a rename or removal and its sync. A power loss could undo that alone,
        // which would leave a gap between the segments.
        dir.sync()?;
        let replay = replay(dir, raft_id, key)?;
        let mut wal = Self::begin(dir, raft_id, key, segment_bytes, &replay)?;
        wal.finished = replay.finished;
        Ok((wal, replay.log, replay.hard))
    }

    fn begin(
        dir: &Directory,
        raft_id: u64,
        key: &DataKey,
        segment_bytes: usize,
        replay: &Replay,
    ) -> Result<Self, Error> {
        let number = replay.finished.back().map_or(1, |file| file.number + 1);
        let spare_path = dir.path.join(SPARE);
        let base = Base { raft_id, hard: replay.hard.clone(), last: replay.log.last(), reset: false };
        let file = preallocate(dir, &spare_path, segment_bytes)?;
        let (current, current_file) = start(dir, key, file, number, replay.next_sequence, &base)?;
        Ok(Self {
            dir: dir.clone(),
            raft_id,
            key: key.clone(),
            segment_bytes,
            current,
            current_file,
            finished: VecDeque::new(),
            spare: Spare::prepare(dir.clone(), spare_path, segment_bytes),
            next_sequence: replay.next_sequence + 1,
            hard: base.hard,
            last: base.last,
        })
    }

    /// Appends entries and the hard state durably.
    pub fn append(&mut self, hard: &HardState, entries: &[Entry]) -> Result<(), Error> {
        let plain = encode_batch(hard, entries);
        let room = self.segment_bytes as u64;
        if self.current.offset + Segment::frame_bytes(plain.len()) > room && self.current.offset > room / 2 {
            self.roll(false, self.last)?;
        }
        self.current.append(self.next_sequence, &plain)?;
        self.next_sequence += 1;
        self.hard = hard.clone();
        if let Some(entry) = entries.last() {
            self.last = Position { index: entry.index, term: entry.term };
            self.current_file.highest_index = self.current_file.highest_index.max(entry.index);
        }
        Ok(())
    }

    /// Restarts the log after `base` and discards all entries.
    pub fn reset(&mut self, hard: &HardState, base: Position) -> Result<(), Error> {
        self.hard = hard.clone();
        self.roll(true, base)?;
        self.last = base;
        for file in &mut self.finished {
            file.highest_index = 0;
        }
        // Segments that could not be removed are skipped by the next replay, and removed by the next
        // compaction.
        if let Err(error) = self.compact(0) {
            tracing::warn!(%error, "an outdated log segment could not be removed");
        }
        Ok(())
    }

    /// Removes the segments without entries above `index`, oldest first: a gap would be taken for damage.
    pub fn compact(&mut self, index: u64) -> Result<(), Error> {
        while let Some(file) = self.finished.front().filter(|file| file.highest_index <= index) {
            self.dir.remove(&file.path)?;
            // Otherwise the next removal could reach the disk without this one.
            self.dir.sync()?;
            self.finished.pop_front();
        }
        Ok(())
    }

    /// Continues in a new segment with another data key.
    pub fn change_key(&mut self, key: &DataKey) -> Result<(), Error> {
        self.key = key.clone();
        self.roll(false, self.last)
    }

    /// Returns the segments that are no longer written.
    pub fn finished_segments(&self) -> impl Iterator<Item = &Path> {
        self.finished.iter().map(|file| file.path.as_path())
    }

    /// Returns `true` if the next segment is preallocated, so that the log can grow.
    pub fn has_room(&mut self) -> bool {
        self.spare.has_space()
    }

    /// Returns `true` if an entry fits into the current segment, and leaves a quarter of it for elections and for entries
    /// that are not written yet.
    pub fn has_reserve_for(&self, entry_bytes: usize) -> bool {
        self.current.offset + Segment::frame_bytes(entry_bytes) <= self.segment_bytes as u64 / 4 * 3
    }

    fn roll(&mut self, reset: bool, last: Position) -> Result<(), Error> {
        self.current.finish()?;
        let file = self.spare.take()?;
        let base = Base { raft_id: self.raft_id, hard: self.hard.clone(), last, reset };
        let number = self.current_file.number + 1;
        let (segment, file) = start(&self.dir, &self.key, file, number, self.next_sequence, &base)?;
        self.next_sequence += 1;
        self.current = segment;
        self.finished.push_back(std::mem::replace(&mut self.current_file, file));
        self.spare.renew();
        Ok(())
    }
}

/// Turns a preallocated file into a segment. It is renamed after its base frame was written, so that a named
/// segment is always complete.
fn start(
    dir: &Directory,
    key: &DataKey,
    preallocated: File,
    number: u64,
    sequence: u64,
    base: &Base,
) -> Result<(Segment, SegmentFile), Error> {
    let mut segment = Segment::start(preallocated, key)?;
    segment.append(sequence, &encode_base(base))?;
    let path = numbered_files::path(dir, PREFIX, number);
    segment.file.rename(&path)?;
    dir.sync()?;
    Ok((segment, SegmentFile { number, path, highest_index: base.last.index }))
}

pub(super) fn replay(dir: &Directory, raft_id: u64, key: &DataKey) -> Result<Replay, Error> {
    let files = numbered_files::numbered(dir, PREFIX)?;
    let newest = files.last().map(|(number, _)| *number);
    let mut replay = Replay {
        log: Log::new(Position::default()),
        hard: HardState::default(),
        finished: VecDeque::new(),
        next_sequence: 0,
    };
    for (number, path) in files {
        if let Some(before) = replay.finished.back()
            && number != before.number + 1
        {
            return Err(Error::damaged_log(
                &path,
                format!("the file before it, number {}, is missing", number - 1),
            ));
        }
        let content = read(dir, &path, key, newest == Some(number))?;
        let highest_index = replay_segment(&mut replay, &content, raft_id, &path)?;
        replay.finished.push_back(SegmentFile { number, path, highest_index });
    }
    Ok(replay)
}

fn read(dir: &Directory, path: &Path, key: &DataKey, is_newest: bool) -> Result<Content, Error> {
    let bytes = dir.read(path)?;
    let content =
        segment::read(&bytes, key).map_err(|damage| Error::damaged_log(path, damage.to_string()))?;
    match (&content.tail, is_newest) {
        (Tail::None, _) | (Tail::Zeros, true) => {}
        (Tail::Torn, true) => tracing::warn!(
            path = %path.display(), at = content.end,
            "the log ends with a torn write, which is truncated"
        ),
        (Tail::Zeros | Tail::Torn, false) => {
            return Err(Error::damaged_log(path, format!("byte {} should start a frame", content.end)));
        }
        (Tail::Damaged(damage), _) => return Err(Error::damaged_log(path, damage.clone())),
    }
    if is_newest {
        rewrite(dir, path, &bytes[..content.end])?;
    }
    Ok(content)
}

/// Writes and syncs again what was read. After a failed `fsync`, Linux keeps the pages and marks them as
/// clean, so that only another write brings them to the disk. A segment gets a successor only once it is
/// durable, so this is needed for the newest alone.
fn rewrite(dir: &Directory, path: &Path, bytes: &[u8]) -> Result<(), Error> {
    let file = dir.open(path)?;
    file.write(bytes, 0)?;
    file.truncate(bytes.len() as u64)
}

/// Replays a segment and returns the highest index in it.
fn replay_segment(replay: &mut Replay, content: &Content, raft_id: u64, path: &Path) -> Result<u64, Error> {
    let damaged = |what: &str| Error::damaged_log(path, what);
    let mut highest_index = 0;
    for (count, (sequence, plain)) in content.frames.iter().enumerate() {
        if replay.next_sequence != 0 && *sequence != replay.next_sequence {
            return Err(damaged("its frames do not follow those of the file before it"));
        }
        replay.next_sequence = sequence + 1;
        let mut from = Reader(plain);
        match (from.number(), count) {
            (Some(FRAME_BASE), 0) => {
                let base = decode_base(&mut from).ok_or_else(|| damaged("its base frame is malformed"))?;
                highest_index = base.last.index;
                replay_base(replay, base, raft_id, path)?;
            }
            (Some(FRAME_BATCH), 1..) => {
                let (hard, entries) =
                    decode_batch(&mut from).ok_or_else(|| damaged("a batch is malformed"))?;
                if !replay_entries(&mut replay.log, &entries) {
                    return Err(damaged("there is a gap between its entries"));
                }
                replay.hard = hard;
                highest_index = highest_index.max(replay.log.last().index);
            }
            _ => return Err(damaged("a frame is of an unknown kind")),
        }
    }
    Ok(highest_index)
}

/// Replays entries, which may replace some in removed segments. Those were part of the snapshot, and so are
/// their replacements: the log then starts after the last of them.
fn replay_entries(log: &mut Log, entries: &[Entry]) -> bool {
    let base = log.base().index;
    let replacing = entries.partition_point(|entry| entry.index <= base);
    if let Some(last) = entries[..replacing].last() {
        log.reset(Position { index: last.index, term: last.term });
    }
    log.append(&entries[replacing..])
}

fn replay_base(replay: &mut Replay, base: Base, raft_id: u64, path: &Path) -> Result<(), Error> {
    if base.raft_id != raft_id {
        return Err(Error::Unsuitable {
            path: path.to_path_buf(),
            what: format!("belongs to manager {:x}, not to {raft_id:x}", base.raft_id),
        });
    }
    if base.reset || replay.finished.is_empty() {
        replay.log.reset(base.last);
    } else if replay.log.last() != base.last {
        return Err(Error::damaged_log(path, "it does not continue the file before it"));
    }
    replay.hard = base.hard;
    if base.reset {
        // Entries that came with a snapshot may count as committed already, and are written after this frame.
        replay.hard.commit = replay.hard.commit.min(base.last.index);
    }
    Ok(())
}

fn encode_hard(writer: &mut Writer, hard: &HardState) {
    writer.number(hard.term);
    writer.number(hard.vote);
    writer.number(hard.commit);
}

fn decode_hard(from: &mut Reader<'_>) -> Option<HardState> {
    let (term, vote, commit) = (from.number()?, from.number()?, from.number()?);
    Some(HardState { term, vote, commit, ..HardState::default() })
}

fn encode_base(base: &Base) -> Vec<u8> {
    let mut writer = Writer::default();
    writer.number(FRAME_BASE);
    writer.number(base.raft_id);
    encode_hard(&mut writer, &base.hard);
    writer.number(base.last.index);
    writer.number(base.last.term);
    writer.number(u64::from(base.reset));
    writer.0
}

fn decode_base(from: &mut Reader<'_>) -> Option<Base> {
    Some(Base {
        raft_id: from.number()?,
        hard: decode_hard(from)?,
        last: Position { index: from.number()?, term: from.number()? },
        reset: from.number()? == 1,
    })
}

fn encode_batch(hard: &HardState, entries: &[Entry]) -> Vec<u8> {
    // The batch and each entry have five numbers.
    const HEADER_BYTES: usize = 5 * size_of::<u64>();
    let bytes: usize =
        entries.iter().map(|entry| HEADER_BYTES + entry.data.len() + entry.context.len()).sum();
    let mut writer = Writer(Vec::with_capacity(HEADER_BYTES + bytes));
    writer.number(FRAME_BATCH);
    encode_hard(&mut writer, hard);
    writer.number(entries.len() as u64);
    for entry in entries {
        writer.number(entry.index);
        writer.number(entry.term);
        writer.number(match entry.entry_type {
            EntryType::EntryNormal => 0,
            EntryType::EntryConfChange => 1,
            EntryType::EntryConfChangeV2 => 2,
        });
        writer.bytes(&entry.data);
        writer.bytes(&entry.context);
    }
    writer.0
}

fn decode_batch(from: &mut Reader<'_>) -> Option<(HardState, Vec<Entry>)> {
    let hard = decode_hard(from)?;
    let count = from.count()?;
    let entries = (0..count).map(|_| decode_entry(from)).collect::<Option<_>>()?;
    Some((hard, entries))
}

fn decode_entry(from: &mut Reader<'_>) -> Option<Entry> {
    let (index, term) = (from.number()?, from.number()?);
    let entry_type = match from.number()? {
        0 => EntryType::EntryNormal,
        1 => EntryType::EntryConfChange,
        2 => EntryType::EntryConfChangeV2,
        _ => return None,
    };
    let (data, context) = (from.bytes()?.to_vec().into(), from.bytes()?.to_vec().into());
    Some(Entry { entry_type, index, term, data, context, ..Entry::default() })
}

#[cfg(test)]
mod tests {
    use std::fs;

    use proptest::prelude::*;

    use super::*;

    const SEGMENT: usize = 4096;

    struct Fixture {
        _root: tempfile::TempDir,
        dir: Directory,
        key: DataKey,
    }

    impl Fixture {
        fn new() -> Self {
            let root = tempfile::tempdir().unwrap();
            let dir = Directory::new(&file_system::real(), root.path());
            let key = DataKey::open(&dir, &identity::KeyStore::default(), false).unwrap();
            Self { _root: root, dir, key }
        }

        fn create(&self) -> Wal {
            let hard = HardState::default();
            Wal::create(&self.dir, 1, &self.key, SEGMENT, &hard, Position::default()).unwrap()
        }

        fn open(&self) -> Result<(Wal, Log, HardState), Error> {
            Wal::open(&self.dir, 1, &self.key, SEGMENT)
        }

        fn files(&self) -> Vec<PathBuf> {
            numbered_files::numbered(&self.dir, PREFIX).unwrap().into_iter().map(|(_, path)| path).collect()
        }

        fn fails(&self) -> String {
            self.open().err().expect("the damage is noticed").to_string()
        }
    }

    fn entry(index: u64, term: u64, bytes: usize) -> Entry {
        Entry { index, term, data: vec![index as u8; bytes].into(), ..Entry::default() }
    }

    fn hard(term: u64, commit: u64) -> HardState {
        HardState { term, commit, ..HardState::default() }
    }

    fn entries(log: &Log) -> Vec<Entry> {
        log.after(log.base().index).cloned().collect()
    }

    /// Writes four entries and returns the segment's path and content, and where its last frame starts and
    /// ends.
    fn four_writes(fixture: &Fixture) -> (PathBuf, Vec<u8>, usize, usize) {
        let mut wal = fixture.create();
        for index in 1..=3 {
            wal.append(&hard(1, 0), &[entry(index, 1, 40)]).unwrap();
        }
        let before = wal.current.offset as usize;
        wal.append(&hard(1, 0), &[entry(4, 1, 1200)]).unwrap();
        let after = wal.current.offset as usize;
        drop(wal);
        let path = fixture.files().pop().unwrap();
        let content = fs::read(&path).unwrap();
        (path, content, before, after)
    }

    fn reopened(fixture: &Fixture, path: &Path, content: &[u8]) -> Result<u64, Error> {
        fixture.files().iter().skip(1).for_each(|later| fs::remove_file(later).unwrap());
        fs::write(path, content).unwrap();
        fixture.open().map(|(_, log, _)| log.last().index)
    }

    #[test]
    fn last_write_without_some_of_its_sectors_is_cut_off() {
        let fixture = Fixture::new();
        let (path, content, before, after) = four_writes(&fixture);
        let sectors: Vec<usize> = (before / 512..after.div_ceil(512)).collect();
        assert_eq!(sectors.len(), 3);

        for missing in 1..1_usize << sectors.len() {
            let mut torn = content.clone();
            for (bit, sector) in sectors.iter().enumerate().filter(|(bit, _)| missing >> bit & 1 == 1) {
                let part = before.max(sector * 512)..after.min((sector + 1) * 512);
                assert!(part.len() > 16, "sector {bit} has too little of the write for a test");
                torn[part].fill(0);
            }
            assert_eq!(reopened(&fixture, &path, &torn).unwrap(), 3, "without {missing:b}");
        }
        for end in (before..after).step_by(97) {
            assert_eq!(reopened(&fixture, &path, &content[..end]).unwrap(), 3, "the file ends at {end}");
        }
    }

    #[test]
    fn last_write_without_a_sector_that_holds_only_its_header_is_cut_off() {
        for header_bytes in 1..=segment::FRAME_HEAD_BYTES {
            let fixture = Fixture::new();
            let mut wal = fixture.create();
            let start = 512 - header_bytes;
            let end_with = |bytes: &usize| {
                wal.current.offset
                    + Segment::frame_bytes(encode_batch(&hard(1, 0), &[entry(1, 1, *bytes)]).len())
            };
            let bytes = (0..512).find(|bytes| end_with(bytes) == start as u64).unwrap();
            wal.append(&hard(1, 0), &[entry(1, 1, bytes)]).unwrap();
            wal.append(&hard(1, 0), &[entry(2, 1, 40)]).unwrap();
            drop(wal);
            let path = fixture.files().pop().unwrap();
            let mut content = fs::read(&path).unwrap();

            content[start..512].fill(0);

            assert_eq!(reopened(&fixture, &path, &content).unwrap(), 1, "{header_bytes} bytes");
        }
    }

    #[test]
    fn overwritten_sector_of_the_last_write_is_corruption() {
        let fixture = Fixture::new();
        let (path, mut content, before, _) = four_writes(&fixture);
        content[before..before.next_multiple_of(512)].fill(0xa5);

        let refused = reopened(&fixture, &path, &content).expect_err("the damage is noticed").to_string();

        assert!(refused.contains("no sector of it is missing"), "{refused}");
    }

    #[test]
    fn changed_byte_in_the_last_write_is_corruption() {
        let fixture = Fixture::new();
        let (path, content, before, after) = four_writes(&fixture);

        for at in (0..before + 16).chain((before + 16..after).step_by(13)) {
            let mut changed = content.clone();
            changed[at] ^= 0x10;

            let refused = reopened(&fixture, &path, &changed).expect_err("the damage is noticed").to_string();

            assert!(
                refused.contains("damaged") && refused.contains(path.to_str().unwrap()),
                "{at}: {refused}"
            );
        }
    }

    #[test]
    fn missing_middle_segment_is_corruption() {
        let fixture = Fixture::new();
        let mut wal = fixture.create();
        for index in 1..=60 {
            wal.append(&hard(1, 0), &[entry(index, 1, 200)]).unwrap();
        }
        drop(wal);
        let files = fixture.files();
        assert!(files.len() > 3);
        fs::remove_file(&files[1]).unwrap();

        assert!(fixture.fails().contains("is missing"), "{}", fixture.fails());
    }

    #[test]
    fn directory_of_another_manager_is_refused() {
        let fixture = Fixture::new();
        drop(fixture.create());

        let refused = Wal::open(&fixture.dir, 2, &fixture.key, SEGMENT).err().unwrap().to_string();

        assert!(refused.contains("belongs to manager 1, not to 2"), "{refused}");
    }

    #[test]
    fn reset_keeps_only_later_entries() {
        let fixture = Fixture::new();
        let mut wal = fixture.create();
        wal.append(&hard(1, 0), &[entry(1, 1, 10), entry(2, 1, 10)]).unwrap();
        wal.reset(&hard(3, 50), Position { index: 50, term: 3 }).unwrap();
        wal.append(&hard(3, 50), &[entry(51, 3, 10)]).unwrap();
        drop(wal);

        let (_, log, hard) = fixture.open().unwrap();

        assert_eq!(log.base(), Position { index: 50, term: 3 });
        assert_eq!((log.last().index, hard.term, hard.commit), (51, 3, 50));
    }

    #[derive(Debug, Clone)]
    enum Step {
        Append { back: u64, count: u64, bytes: usize },
        Compact { behind: u64 },
        Reopen,
    }

    fn step() -> impl Strategy<Value = Step> {
        prop_oneof![
            6 => (0..4_u64, 1..5_u64, 0..900_usize)
                .prop_map(|(overlap, count, bytes)| Step::Append { back: overlap, count, bytes }),
            1 => (0..10_u64).prop_map(|distance| Step::Compact { behind: distance }),
            1 => Just(Step::Reopen),
        ]
    }

    proptest! {
        #![proptest_config(ProptestConfig { cases: 40, ..ProptestConfig::default() })]

        /// A log after truncating appends, compaction and restarts equals a model in memory.
        #[test]
        fn reopened_log_contains_the_appended_entries(steps in prop::collection::vec(step(), 1..60)) {
            let fixture = Fixture::new();
            let mut wal = fixture.create();
            let mut model = Log::new(Position::default());
            let mut committed = 0;
            for (term, step) in steps.into_iter().enumerate() {
                let term = term as u64 + 1;
                match step {
                    Step::Append { back: overlap, count, bytes } => {
                        let first = (model.last().index + 1).saturating_sub(overlap).max(committed + 1);
                        let batch: Vec<Entry> =
                            (first..first + count).map(|index| entry(index, term, bytes)).collect();
                        wal.append(&hard(term, committed), &batch).unwrap();
                        prop_assert!(model.append(&batch));
                    }
                    Step::Compact { behind: distance } => {
                        committed = committed.max(model.last().index.saturating_sub(distance));
                        wal.compact(committed).unwrap();
                    }
                    Step::Reopen => {
                        drop(wal);
                        let (reopened, log, _) = fixture.open().unwrap();
                        wal = reopened;
                        prop_assert!(log.base().index <= committed);
                        model.compact(log.base().index);
                        prop_assert_eq!(entries(&log), entries(&model));
                    }
                }
            }
        }
    }
}
