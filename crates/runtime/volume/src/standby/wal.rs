//! The files of PostgreSQL's write-ahead log, by their documented names and sizes. Their records are not parsed.

use std::fs::File;
use std::io;
use std::ops::RangeInclusive;
use std::os::unix::fs::FileExt;
use std::path::Path;

use archive::Root;
use engine_json::standby::LogPosition;

/// Each page that the server has begun has a header, which starts with a number that is not zero.
pub const PAGE_BYTES: u64 = 8192;
/// The sizes of segments that PostgreSQL allows.
pub(super) const SEGMENT_BYTES: RangeInclusive<u64> = 1 << 20..=1 << 30;
const NAME_LENGTH: usize = 24;

/// Returns the name of the segment that contains a log sequence number.
pub fn segment_name(log: &LogPosition, lsn: u64) -> String {
    format!("{:08X}{:08X}{:08X}", log.timeline, lsn >> 32, (lsn & u64::from(u32::MAX)) / log.segment_bytes)
}

/// Returns the log sequence number at which the segment with a name begins.
pub fn parse_segment_name(log: &LogPosition, name: &str) -> Option<u64> {
    if name.len() != NAME_LENGTH {
        return None;
    }
    let number = |range| u64::from_str_radix(name.get(range)?, 16).ok();
    (number(8..16)? << 32).checked_add(number(16..24)?.checked_mul(log.segment_bytes)?)
}

/// Returns the log sequence number at which the segment that contains another one begins.
pub fn segment_start(log: &LogPosition, lsn: u64) -> u64 {
    lsn - lsn % log.segment_bytes
}

/// Returns `true` if the segments of a log have a size that PostgreSQL allows.
pub fn has_valid_size(log: &LogPosition) -> bool {
    SEGMENT_BYTES.contains(&log.segment_bytes)
}

/// Returns the size of the segments in `pg_wal`.
pub fn segment_bytes(directory: &Path) -> Option<u64> {
    let segments =
        directory.read_dir().ok()?.flatten().filter(|entry| entry.file_name().len() == NAME_LENGTH);
    let mut sizes = segments.filter_map(|entry| Some(entry.metadata().ok()?.len()));
    sizes.find(|bytes| bytes.is_power_of_two() && SEGMENT_BYTES.contains(bytes))
}

/// Returns the length of the log in `pg_wal`, without the segment that contains its end.
pub(super) fn bytes_before_last_segment(directory: &Path, log: &LogPosition) -> u64 {
    let entries = directory.read_dir().into_iter().flatten().flatten();
    let first = entries.filter_map(|entry| parse_segment_name(log, entry.file_name().to_str()?)).min();
    first.map_or(0, |first| segment_start(log, log.end).saturating_sub(first))
}

/// Returns `true` if a part of a log lies in one segment, and leaves no gap after the previous one of the same history.
pub(super) fn continues(previous: Option<&LogPosition>, start: u64, next: &LogPosition, length: u64) -> bool {
    let follows = |previous: &LogPosition| {
        (&previous.system, previous.timeline, previous.segment_bytes)
            == (&next.system, next.timeline, next.segment_bytes)
            && (start..=next.end).contains(&previous.end)
    };
    next.segment_bytes.is_power_of_two()
        && start.checked_add(length) == Some(next.end)
        && start % next.segment_bytes + length <= next.segment_bytes
        && previous.is_none_or(follows)
}

/// Returns the next part of the log in a directory of `pg_receivewal`, with the sequence number of its start.
pub fn read_after(directory: &Root, log: &LogPosition) -> io::Result<Option<(u64, Vec<u8>)>> {
    let (name, base) = (segment_name(log, log.end), segment_start(log, log.end));
    // The last page may have grown by bytes that were zero before.
    let offset = (log.end - base) / PAGE_BYTES * PAGE_BYTES;
    let (file, end) = if let Ok(complete) = directory.open_for_reading(Path::new(&name)) {
        (complete, log.segment_bytes)
    } else if let Ok(partial) = directory.open_for_reading(Path::new(&format!("{name}.partial"))) {
        let end = written_length(&partial, offset, log.segment_bytes);
        (partial, end)
    } else {
        return Ok(None);
    };
    if base + end <= log.end {
        return Ok(None);
    }
    // It is read again, because a page may have been incomplete when the search for the end passed it.
    let mut data = vec![0; (end - offset) as usize];
    file.read_exact_at(&mut data, offset).map(|()| Some((base + offset, data)))
}

/// Returns the length of a segment without the zeros with which it was allocated.
fn written_length(segment: &File, first_page: u64, segment_bytes: u64) -> u64 {
    let (mut page, mut length) = ([0; PAGE_BYTES as usize], first_page);
    for offset in (first_page..segment_bytes).step_by(page.len()) {
        if segment.read_exact_at(&mut page, offset).is_err() || page[0] == 0 && page[1] == 0 {
            break;
        }
        length = offset + page.iter().rposition(|byte| *byte != 0).map_or(0, |last| last as u64 + 1);
    }
    length
}

#[cfg(test)]
mod tests {
    use super::*;

    fn position(end: u64) -> LogPosition {
        LogPosition { timeline: 1, segment_bytes: 4 * PAGE_BYTES, end, ..LogPosition::default() }
    }

    #[test]
    fn segment_has_the_name_that_postgres_gives_it() {
        let log = LogPosition { timeline: 2, segment_bytes: 16 << 20, ..LogPosition::default() };

        assert_eq!(segment_name(&log, 0x16_B374_D848), "0000000200000016000000B3");
        assert_eq!(parse_segment_name(&log, "0000000200000016000000B3"), Some(0x16_B300_0000));
        assert_eq!(parse_segment_name(&log, "00000002.history"), None);
    }

    #[test]
    fn log_has_no_gap_and_one_history() {
        let other = LogPosition { system: "other".to_owned(), ..position(100) };
        for (previous, start, end, expected) in [
            (position(100), 0, 200, true),
            (position(100), 100, 100, true),
            (position(100), 150, 200, false),
            (position(300), 0, 200, false),
            (position(100), 0, 5 * PAGE_BYTES, false),
            (other, 0, 200, false),
        ] {
            assert_eq!(
                continues(Some(&previous), start, &position(end), end - start),
                expected,
                "{start} {end}"
            );
        }
    }

    #[test]
    fn partial_segment_is_read_to_its_last_byte_and_then_from_its_last_page() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join(segment_name(&position(0), 0));
        let segment = File::create(path.with_extension("partial")).unwrap();
        segment.set_len(4 * PAGE_BYTES).unwrap();
        segment.write_all_at(&[7; 9000], 0).unwrap();
        let root = Root::open(directory.path()).unwrap();
        let read = |end| read_after(&root, &position(end)).unwrap().map(|(start, data)| (start, data.len()));

        assert_eq!([read(0), read(8500), read(9000)], [Some((0, 9000)), Some((8192, 808)), None]);

        std::fs::rename(path.with_extension("partial"), &path).unwrap();
        assert_eq!(read(9000), Some((8192, 3 * 8192)));
        assert_eq!(bytes_before_last_segment(directory.path(), &position(9 * PAGE_BYTES)), 8 * PAGE_BYTES);
    }
}
