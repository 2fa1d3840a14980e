//! Reads a container's log across rotated files, and follows it.

mod search;
mod tail;

use std::fs::File;
use std::io::{self, BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use container_log::{LogFile, LogLine, LogStream, decode};

/// A filter for log lines.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogQuery {
    /// Waits for further lines until the container exits.
    pub follow: bool,
    /// The number of lines to return from the end of the existing log.
    pub tail: Option<usize>,
    /// Omits lines that are older.
    pub since: Option<SystemTime>,
    /// Omits lines that are newer.
    pub until: Option<SystemTime>,
    /// Omits lines without this text, ignoring case and escape sequences.
    pub text: String,
    /// Includes standard output.
    pub stdout: bool,
    /// Includes standard error.
    pub stderr: bool,
}

impl Default for LogQuery {
    fn default() -> Self {
        LogQuery {
            follow: false,
            tail: None,
            since: None,
            until: None,
            text: String::new(),
            stdout: true,
            stderr: true,
        }
    }
}

impl LogQuery {
    fn includes(&self, line: &LogLine) -> bool {
        let is_selected = match line.stream {
            LogStream::Stdout => self.stdout,
            LogStream::Stderr => self.stderr,
        };
        let is_in_range = self.since.is_none_or(|since| line.at >= since)
            && self.until.is_none_or(|until| line.at <= until);
        let has_text = || self.text.is_empty() || search::contains(&line.line, &self.text);
        is_selected && is_in_range && has_text()
    }
}

/// A cursor in the log, which continues across rotations.
pub struct LogReader {
    path: PathBuf,
    query: LogQuery,
    cursor: Option<Cursor>,
    /// The beginning of an entry that is not completely written.
    partial: Vec<u8>,
    /// The cursor has been set to the first line of the query.
    is_positioned: bool,
    /// The number of lines still to be returned. Without it, a tail would include lines that are written while it is
    /// read.
    left: usize,
}

impl LogReader {
    /// Opens the log whose newest file has this path.
    pub fn open(path: PathBuf, query: LogQuery) -> LogReader {
        let left = query.tail.filter(|_| !query.follow).unwrap_or(usize::MAX);
        LogReader { path, query, cursor: None, partial: Vec::new(), is_positioned: false, left }
    }

    /// Returns up to `max` further lines, oldest first; empty at the end of the log.
    pub fn batch(&mut self, max: usize) -> io::Result<Vec<LogLine>> {
        if !self.is_positioned
            && let Some(tail) = self.query.tail
        {
            self.cursor = tail::open_at_tail(&self.path, &self.query, tail)?;
        }
        self.is_positioned = true;
        let mut lines = Vec::new();
        while lines.len() < max.min(self.left)
            && let Some(line) = self.next()?
        {
            lines.push(line);
        }
        self.left -= lines.len();
        Ok(lines)
    }

    /// Returns the next matching line; `None` at the end of the log.
    fn next(&mut self) -> io::Result<Option<LogLine>> {
        loop {
            let Some(Cursor { file, entries }) = &mut self.cursor else {
                let Some(oldest) = successor(&self.path, None)? else { return Ok(None) };
                self.cursor = Some(Cursor::at_start(oldest)?);
                continue;
            };
            if entries.read_until(b'\n', &mut self.partial)? == 0 {
                // The next file is determined before the last read, so that lines appended until the rotation are not
                // missed.
                let Some(next) = successor(&self.path, Some(file))? else { return Ok(None) };
                if entries.fill_buf()?.is_empty() {
                    self.partial.clear();
                    self.cursor = Some(Cursor::at_start(next)?);
                }
                continue;
            }
            if self.partial.last() != Some(&b'\n') {
                continue;
            }
            let line = decode(&self.partial);
            self.partial.clear();
            if let Some(line) = line.filter(|line| self.query.includes(line)) {
                return Ok(Some(line));
            }
        }
    }
}

/// A file of the log, and the position in its entries.
struct Cursor {
    file: LogFile,
    entries: BufReader<File>,
}

impl Cursor {
    fn at_start(file: LogFile) -> io::Result<Cursor> {
        Ok(Cursor { entries: BufReader::new(file.contents()?), file })
    }
}

/// Returns the file that was written after the given one; `None` if that is the newest. Without one, or if it has been
/// deleted, the oldest file comes next.
fn successor(path: &Path, current: Option<&LogFile>) -> io::Result<Option<LogFile>> {
    let mut newer = None;
    for number in 0.. {
        let Some(file) = LogFile::open(path, number)? else { break };
        if current.map_or(Ok(false), |current| file.is_same_as(current))? {
            break;
        }
        newer = Some(file);
    }
    Ok(newer)
}

#[cfg(test)]
mod tests {
    use super::*;
    use container_log::{LineSplitter, LogOptions, LogWriter};

    fn write_text(writer: &mut LogWriter, stream: LogStream, text: &str) {
        LineSplitter::default().push(text.as_bytes(), writer, stream);
    }

    fn read_all(reader: &mut LogReader) -> String {
        let mut all = String::new();
        loop {
            let lines = reader.batch(2).unwrap();
            if lines.is_empty() {
                return all;
            }
            all.extend(lines.into_iter().map(|line| line.line));
        }
    }

    #[test]
    fn reader_continues_across_rotations() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("json.log");
        let options = LogOptions { max_size_bytes: Some(150), max_files: Some(3), ..LogOptions::default() };
        let mut writer = LogWriter::open(path.clone(), &options).unwrap();
        let mut reader = LogReader::open(path, LogQuery::default());

        write_text(&mut writer, LogStream::Stdout, "a\nb\n");
        let first = read_all(&mut reader);
        write_text(&mut writer, LogStream::Stdout, "c\nd\ne\nf\n");
        let second = read_all(&mut reader);

        assert_eq!((first.as_str(), second.as_str()), ("a\nb\n", "c\nd\ne\nf\n"));
    }

    #[test]
    fn readers_continue_through_files_that_are_compressed_meanwhile() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("json.log");
        let options = LogOptions {
            max_size_bytes: Some(150),
            max_files: Some(9),
            compress: true,
            ..LogOptions::default()
        };
        let mut writer = LogWriter::open(path.clone(), &options).unwrap();
        let mut follower = LogReader::open(path.clone(), LogQuery::default());
        let mut followed = String::new();

        for text in ["a\nb\nc\n", "d\n", "e\nf\ng\nh\ni\n"] {
            write_text(&mut writer, LogStream::Stdout, text);
            while writer.is_compressing() {
                writer.compress_block();
            }
            followed += &read_all(&mut follower);
        }

        assert!(dir.path().join("json.log.3.gz").exists());
        assert_eq!(followed, "a\nb\nc\nd\ne\nf\ng\nh\ni\n");
        let tail = LogQuery { tail: Some(6), ..LogQuery::default() };
        assert_eq!(read_all(&mut LogReader::open(path, tail)), followed[6..]);
    }

    #[test]
    fn lines_are_filtered_by_tail_stream_and_time() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("json.log");
        let mut writer = LogWriter::open(path.clone(), &LogOptions::default()).unwrap();
        write_text(&mut writer, LogStream::Stdout, "1\n2\n");
        write_text(&mut writer, LogStream::Stderr, "x\n");
        write_text(&mut writer, LogStream::Stdout, "3\n");
        let read = |query: LogQuery| read_all(&mut LogReader::open(path.clone(), query));

        assert_eq!(read(LogQuery { tail: Some(2), ..LogQuery::default() }), "x\n3\n");
        assert_eq!(read(LogQuery { tail: Some(0), ..LogQuery::default() }), "");
        assert_eq!(read(LogQuery { stderr: false, ..LogQuery::default() }), "1\n2\n3\n");
        assert_eq!(read(LogQuery { since: Some(SystemTime::now()), ..LogQuery::default() }), "");
        assert_eq!(read(LogQuery { until: Some(SystemTime::UNIX_EPOCH), ..LogQuery::default() }), "");
        assert_eq!(read(LogQuery { text: "X".into(), tail: Some(1), ..LogQuery::default() }), "x\n");
    }

    #[test]
    fn tail_continues_across_rotations() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("json.log");
        let options =
            LogOptions { max_size_bytes: Some(200_000), max_files: Some(3), ..LogOptions::default() };
        let mut writer = LogWriter::open(path.clone(), &options).unwrap();
        // Some lines are longer than a block once they are encoded as JSON.
        let line = |number: usize| format!("{number}{}\n", "\"".repeat(number % 50 * 300));
        (0..400).for_each(|number| {
            let stream = if number % 3 == 0 { LogStream::Stderr } else { LogStream::Stdout };
            write_text(&mut writer, stream, &line(number));
        });
        let all = read_all(&mut LogReader::open(path.clone(), LogQuery::default()));
        let all_lines: Vec<&str> = all.lines().collect();

        for tail in
            [0, 1, 2, 49, 50, 51, all_lines.len() - 1, all_lines.len(), all_lines.len() + 9, usize::MAX]
        {
            let read = read_all(&mut LogReader::open(
                path.clone(),
                LogQuery { tail: Some(tail), ..LogQuery::default() },
            ));

            let expected = &all_lines[all_lines.len().saturating_sub(tail)..];
            assert!(read.lines().eq(expected.iter().copied()), "{tail} of {}", all_lines.len());
        }
        let errors = LogQuery { tail: Some(2), stdout: false, ..LogQuery::default() };
        assert_eq!(read_all(&mut LogReader::open(path, errors)), line(396) + &line(399));
    }

    #[test]
    fn incomplete_line_is_returned_once_it_is_complete() {
        use std::io::Write as _;

        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("json.log");
        write_text(
            &mut LogWriter::open(path.clone(), &LogOptions::default()).unwrap(),
            LogStream::Stdout,
            "1\n2\n",
        );
        let log_bytes = std::fs::read(&path).unwrap();
        let (first, second) = log_bytes.split_at(log_bytes.len() - 5);
        std::fs::write(&path, first).unwrap();

        let query = LogQuery { follow: true, tail: Some(1), ..LogQuery::default() };
        let mut reader = LogReader::open(path.clone(), query);
        assert_eq!(read_all(&mut reader), "1\n");
        std::fs::File::options().append(true).open(&path).unwrap().write_all(second).unwrap();

        assert_eq!(read_all(&mut reader), "2\n");
    }

    #[test]
    fn missing_log_is_empty() {
        let dir = tempfile::tempdir().unwrap();

        assert_eq!(read_all(&mut LogReader::open(dir.path().join("json.log"), LogQuery::default())), "");
    }
}
