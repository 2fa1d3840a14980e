//! Finds the last lines of a log by reading it backwards, which takes the same time for a log of any size.

use std::fs::File;
use std::io::{self, Seek, SeekFrom};
use std::os::unix::fs::FileExt;
use std::path::Path;

use container_log::{LogFile, decode};

use super::{Cursor, LogQuery};

/// The size of a read.
const BLOCK_BYTES: u64 = 64 << 10;

/// Returns the file that contains the first of the last `lines` matching lines, positioned at that line; `None` if
/// there is no log.
pub(super) fn open_at_tail(path: &Path, query: &LogQuery, lines: usize) -> io::Result<Option<Cursor>> {
    let mut left = lines;
    let mut found = None;
    for number in 0.. {
        let Some(file) = LogFile::open(path, number)? else { break };
        let mut cursor = Cursor::at_start(file)?;
        let offset = look_back(cursor.entries.get_ref(), query, &mut left)?;
        cursor.entries.seek(SeekFrom::Start(offset))?;
        found = Some(cursor);
        if left == 0 {
            break;
        }
    }
    Ok(found)
}

/// Counts matching lines backwards from the end of a file, and returns the offset of the last one counted.
fn look_back(file: &File, query: &LogQuery, left: &mut usize) -> io::Result<u64> {
    let mut offset = file.metadata()?.len();
    let mut bytes: Vec<u8> = Vec::new();
    // Text after the last line feed is an entry that is still being written.
    let mut is_complete = false;
    loop {
        let block_length = offset.min(BLOCK_BYTES);
        offset -= block_length;
        let mut earlier = vec![0; block_length as usize];
        file.read_exact_at(&mut earlier, offset)?;
        earlier.append(&mut bytes);
        bytes = earlier;
        if !is_complete {
            let end = bytes.iter().rposition(|byte| *byte == b'\n').map(|end| end + 1);
            is_complete = end.is_some();
            bytes.truncate(end.unwrap_or(if offset == 0 { 0 } else { bytes.len() }));
        }
        while is_complete && *left > 0 && !bytes.is_empty() {
            let before = bytes[..bytes.len() - 1].iter().rposition(|byte| *byte == b'\n');
            let start = match before {
                Some(before) => before + 1,
                None if offset == 0 => 0,
                None => break,
            };
            *left -= usize::from(decode(&bytes[start..]).is_some_and(|line| query.includes(&line)));
            bytes.truncate(start);
        }
        if offset == 0 || (is_complete && *left == 0) {
            return Ok(offset + bytes.len() as u64);
        }
    }
}
