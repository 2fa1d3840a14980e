//! Writes a container's log, and rotates its files.

use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::mem;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use serde::{Deserialize, Serialize};

use crate::compression::{Compression, Progress};
use crate::entry::encode;
use crate::file::{compressed_path, rotated_path, with_ending};
use crate::{LineSink, LogStream, diagnostic, links};

/// The settings of the log files.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct LogOptions {
    /// The size at which a file is rotated; `None` means never.
    pub max_size_bytes: Option<u64>,
    /// The number of files, including the current one; `None` means one.
    pub max_files: Option<u32>,
    /// Compresses rotated files with gzip.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub compress: bool,
    /// The attributes of each entry, such as labels of the container.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub attributes: BTreeMap<String, String>,
}

/// An append-only log file that is rotated when it is full.
///
/// Writing never fails: entries that do not fit on a full disk are dropped and counted. As soon as there is space
/// again, an entry on standard error reports their number.
pub struct LogWriter {
    path: PathBuf,
    /// A second name of the log.
    alias: Option<PathBuf>,
    file: File,
    size_bytes: u64,
    max_size_bytes: Option<u64>,
    max_files: u32,
    attributes: BTreeMap<String, String>,
    is_compressed: bool,
    compression: Option<Box<Compression>>,
    pending: Vec<u8>,
    /// The number of dropped entries that have not been reported.
    lost: u64,
    /// The file ends with an incomplete entry (a torn write).
    is_torn: bool,
}

impl LogWriter {
    /// Opens the log for appending, and creates it if it does not exist.
    pub fn open(path: PathBuf, options: &LogOptions) -> io::Result<LogWriter> {
        let file = append(&path)?;
        let size_bytes = file.metadata()?.len();
        let LogOptions { max_size_bytes, max_files, compress: is_compressed, attributes } = options.clone();
        let max_files = max_files.unwrap_or(1).max(1);
        // A former run may have ended while the disk was full.
        let mut last = [b'\n'];
        file.read_at(&mut last, size_bytes.saturating_sub(1))?;
        let (pending, lost, is_torn) = (Vec::new(), 0, last != [b'\n']);
        let mut writer = LogWriter {
            path,
            alias: None,
            file,
            size_bytes,
            max_size_bytes,
            max_files,
            attributes,
            is_compressed,
            compression: None,
            pending,
            lost,
            is_torn,
        };
        writer.begin_compression();
        Ok(writer)
    }

    /// Gives the log a second name on the same file system, if the directory of that name exists.
    pub fn with_alias(mut self, alias: PathBuf) -> LogWriter {
        self.alias = alias.parent().is_some_and(Path::is_dir).then_some(alias);
        self.update_links();
        self
    }

    fn update_links(&self) {
        if let Some(alias) = &self.alias
            && let Err(error) = links::reconcile(&self.path, alias)
        {
            diagnostic::warn(format_args!("link {}: {error}", alias.display()));
        }
    }

    /// Returns `true` if [`LogWriter::compress_block`] has work to do.
    pub fn is_compressing(&self) -> bool {
        self.compression.is_some()
    }

    /// Compresses a further block of the rotated files, which is small enough not to delay an event loop.
    pub fn compress_block(&mut self) {
        let Some(compression) = &mut self.compression else { return };
        match compression.advance() {
            Ok(Progress::Incomplete) => {}
            Ok(Progress::Complete) => {
                self.update_links();
                self.compression = None;
                self.begin_compression();
            }
            Err(error) => {
                // The file stays as it is, until the next rotation.
                self.compression = None;
                diagnostic::warn(format_args!("compress a file of {}: {error}", self.path.display()));
            }
        }
    }

    fn begin_compression(&mut self) {
        if self.is_compressed && self.compression.is_none() {
            match Compression::of_oldest(&self.path, self.max_files) {
                Ok(compression) => self.compression = compression.map(Box::new),
                Err(error) => {
                    diagnostic::warn(format_args!("compress a file of {}: {error}", self.path.display()))
                }
            }
        }
    }

    /// Reports dropped entries, if there is space for that.
    pub(crate) fn finish(&mut self) {
        if let Err(error) = self.report_lost() {
            let (lost, path) = (self.lost, self.path.display());
            diagnostic::warn(format_args!("{lost} lines are lost at the end of {path}: {error}"));
        }
    }

    fn flush(&mut self) {
        let pending = mem::take(&mut self.pending);
        if pending.is_empty() {
            return;
        }
        let was_complete = self.lost == 0;
        let result = match self.report_lost() {
            Ok(()) => self.append(&pending),
            Err(error) => Err((error, entries(&pending))),
        };
        if let Err((error, lost)) = result {
            self.lost += lost;
            if was_complete {
                diagnostic::warn(format_args!("write {}: {error}; lines are lost", self.path.display()));
            }
        }
        // The buffer is reused.
        self.pending = pending;
        self.pending.clear();
    }

    fn report_lost(&mut self) -> io::Result<()> {
        if self.lost == 0 {
            return Ok(());
        }
        let text = format!("drover: {} lines of this log could not be written and are lost\n", self.lost);
        let mut entry = Vec::new();
        encode(&mut entry, LogStream::Stderr, SystemTime::now(), text.as_bytes(), &self.attributes);
        self.append(&entry).map_err(|(error, _)| error)?;
        self.lost = 0;
        Ok(())
    }

    /// Appends complete entries. An error contains the number of entries that were not written.
    fn append(&mut self, bytes: &[u8]) -> Result<(), (io::Error, u64)> {
        if self.is_torn {
            // The line feed turns the incomplete entry into a line of its own, which readers skip.
            self.file.write_all(b"\n").map_err(|error| (error, entries(bytes)))?;
            self.size_bytes += 1;
            self.is_torn = false;
        }
        let mut rest = bytes;
        while !rest.is_empty() {
            let error = match self.file.write(rest) {
                Ok(0) => io::ErrorKind::WriteZero.into(),
                Ok(count) => {
                    self.size_bytes += count as u64;
                    self.is_torn = rest[count - 1] != b'\n';
                    rest = &rest[count..];
                    continue;
                }
                Err(error) if error.kind() == io::ErrorKind::Interrupted => continue,
                Err(error) => error,
            };
            return Err((error, entries(rest)));
        }
        Ok(())
    }

    fn rotate(&mut self) {
        if let Err(error) = self.try_rotate() {
            diagnostic::warn(format_args!("rotate log {}: {error}", self.path.display()));
            // Tried again after as many bytes, and not with each entry.
            self.size_bytes = 0;
        }
        self.update_links();
    }

    fn try_rotate(&mut self) -> io::Result<()> {
        // The new file is created first: if that fails, no old file must be deleted.
        let next = with_ending(&self.path, "next");
        let file = append(&next)?;
        for number in (1..self.max_files).rev() {
            move_file(&rotated_path(&self.path, number - 1), &rotated_path(&self.path, number))?;
            if let Some(alias) = &self.alias {
                // Collectors recognize a rotation by the rename. After a failure, the link is created again.
                let _ = move_file(&rotated_path(alias, number - 1), &rotated_path(alias, number));
            }
        }
        fs::rename(next, &self.path)?;
        (self.file, self.size_bytes, self.is_torn) = (file, 0, false);
        self.compression =
            self.compression.take().filter(|compression| compression.number + 1 < self.max_files);
        if let Some(compression) = &mut self.compression {
            compression.number += 1;
        }
        self.begin_compression();
        Ok(())
    }
}

impl LineSink for LogWriter {
    /// Writes several entries with a single system call, unless the file is rotated in between.
    fn write<'a>(&mut self, stream: LogStream, lines: impl Iterator<Item = &'a [u8]> + Clone) {
        let at = SystemTime::now();
        for line in lines {
            let start = self.pending.len();
            encode(&mut self.pending, stream, at, line, &self.attributes);
            let full =
                self.max_size_bytes.is_some_and(|max| self.size_bytes + self.pending.len() as u64 > max);
            if full && self.size_bytes + start as u64 > 0 {
                let entry = self.pending.split_off(start);
                self.flush();
                self.rotate();
                self.pending = entry;
            }
        }
        self.flush();
        self.pending = Vec::new();
    }
}

/// Returns the number of entries that end in these bytes.
fn entries(bytes: &[u8]) -> u64 {
    bytes.iter().filter(|byte| **byte == b'\n').count() as u64
}

/// Renames a file, compressed or not, and removes the one that it replaces. A missing file is skipped.
fn move_file(from: &Path, to: &Path) -> io::Result<()> {
    let (compressed_from, compressed_to) = (compressed_path(from), compressed_path(to));
    for (from, to, replaced) in [(&*compressed_from, &*compressed_to, to), (from, to, &*compressed_to)] {
        match fs::rename(from, to).and_then(|()| fs::remove_file(replaced)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            Ok(()) | Err(_) => {}
        }
    }
    Ok(())
}

fn append(path: &Path) -> io::Result<File> {
    OpenOptions::new().create(true).read(true).append(true).open(path)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{LineSplitter, PART_BYTES, decode};

    fn lines(path: &Path) -> Vec<String> {
        let text = fs::read(path).unwrap();
        text.split_inclusive(|b| *b == b'\n').map(|line| decode(line).unwrap().line).collect()
    }

    #[test]
    fn output_is_split_into_lines_and_long_lines_into_partial_entries() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("json.log");
        let mut writer = LogWriter::open(path.clone(), &LogOptions::default()).unwrap();
        let mut splitter = LineSplitter::default();
        let long = "x".repeat(PART_BYTES + 5);

        splitter.push(b"one\ntw", &mut writer, LogStream::Stdout);
        splitter.push(format!("o\n{long}\nend").as_bytes(), &mut writer, LogStream::Stdout);
        splitter.finish(&mut writer, LogStream::Stdout);

        let expected = ["one\n", "two\n", &long[..PART_BYTES], "xxxxx\n", "end"];
        assert_eq!(lines(&path), expected);
    }

    #[test]
    fn full_file_is_rotated_and_the_oldest_dropped() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("json.log");
        let options = LogOptions { max_size_bytes: Some(200), max_files: Some(2), ..LogOptions::default() };
        let mut writer = LogWriter::open(path.clone(), &options).unwrap();

        for number in 0..12 {
            LineSplitter::default().push(
                format!("line {number}\n").as_bytes(),
                &mut writer,
                LogStream::Stdout,
            );
        }

        assert_eq!(lines(&path).last().unwrap(), "line 11\n");
        assert!(!lines(&rotated_path(&path, 1)).is_empty());
        assert!(!rotated_path(&path, 2).exists());
        assert!(fs::metadata(&path).unwrap().len() <= 200);
    }

    #[test]
    fn rotated_files_are_compressed_also_if_they_are_rotated_again_meanwhile() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("json.log");
        let options = LogOptions {
            max_size_bytes: Some(1),
            max_files: Some(3),
            compress: true,
            ..LogOptions::default()
        };
        let mut writer = LogWriter::open(path.clone(), &options).unwrap();

        for lines in ["1\n2\n", "3\n", "4\n5\n6\n7\n"] {
            LineSplitter::default().push(lines.as_bytes(), &mut writer, LogStream::Stdout);
            while writer.is_compressing() {
                writer.compress_block();
            }
        }

        let gunzip = |name: &str| {
            std::process::Command::new("zcat").arg(dir.path().join(name)).output().unwrap().stdout
        };
        let texts = ["json.log.2.gz", "json.log.1.gz"].map(|name| decode(&gunzip(name)).unwrap().line);
        assert_eq!(texts, ["5\n", "6\n"]);
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 3);
    }

    #[test]
    fn single_log_file_is_truncated_when_full() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("json.log");
        let options = LogOptions { max_size_bytes: Some(200), ..LogOptions::default() };
        let mut writer = LogWriter::open(path.clone(), &options).unwrap();

        let all: String = (0..9).map(|number| format!("line {number}\n")).collect();
        LineSplitter::default().push(all.as_bytes(), &mut writer, LogStream::Stdout);

        assert_eq!(lines(&path).last().unwrap(), "line 8\n");
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
    }

    #[test]
    fn lines_lost_on_a_full_disk_are_counted_and_reported() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("json.log");
        let mut writer = LogWriter::open(path.clone(), &LogOptions::default()).unwrap();
        let log_text = |writer: &mut LogWriter, text: &str| {
            LineSplitter::default().push(text.as_bytes(), writer, LogStream::Stdout);
        };
        log_text(&mut writer, "one\n");
        let full = OpenOptions::new().write(true).open("/dev/full").unwrap();
        let file = mem::replace(&mut writer.file, full);

        log_text(&mut writer, "two\nthree\n");
        log_text(&mut writer, "four\n");
        writer.file = file;
        log_text(&mut writer, "five\n");

        let notice = "drover: 3 lines of this log could not be written and are lost\n";
        assert_eq!(lines(&path), ["one\n", notice, "five\n"]);
    }

    #[test]
    fn torn_entry_spoils_no_other() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("json.log");
        // As a run leaves it that ended on a full disk.
        fs::write(&path, r#"{"log":"to"#).unwrap();
        let mut writer = LogWriter::open(path.clone(), &LogOptions::default()).unwrap();

        LineSplitter::default().push(b"next\n", &mut writer, LogStream::Stdout);

        let text = fs::read(&path).unwrap();
        let read: Vec<_> = text.split_inclusive(|byte| *byte == b'\n').map(decode).collect();
        assert!(read[0].is_none() && read[1].as_ref().is_some_and(|line| line.line == "next\n"), "{read:?}");
    }

    #[test]
    fn writing_continues_if_rotation_fails() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("json.log");
        let options = LogOptions { max_size_bytes: Some(200), max_files: Some(2), ..LogOptions::default() };
        let mut writer = LogWriter::open(path.clone(), &options).unwrap();
        let all: String = (0..12).map(|number| format!("line {number}\n")).collect();
        // No file can take its place.
        let next = with_ending(&path, "next");
        fs::create_dir(&next).unwrap();

        LineSplitter::default().push(all.as_bytes(), &mut writer, LogStream::Stdout);
        assert_eq!(lines(&path).len(), 12);
        fs::remove_dir(next).unwrap();
        LineSplitter::default().push(all.as_bytes(), &mut writer, LogStream::Stdout);

        assert!(fs::metadata(&path).unwrap().len() <= 200);
    }
}
