//! The audit log: a file with one JSON object per line, which starts anew before it becomes too large.

use std::collections::HashMap;
use std::fs::{self, File, OpenOptions};
use std::io::{self, BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use engine_json::{AuditRecord, Time};
use serde::{Deserialize, Serialize};

/// The size at which a file is closed and the next one begins.
const FILE_BYTES_MAX: u64 = 10 << 20;
/// The number of files that are kept beside the current one.
const OLD_FILES_MAX: usize = 9;

/// The audit log of this host.
pub struct AuditLog {
    path: PathBuf,
    file: Mutex<Option<OpenFile>>,
}

/// The file that is being written.
struct OpenFile {
    file: File,
    /// Counted here, which saves a system call for each line.
    size_bytes: u64,
}

/// A line of the file. The end of an operation repeats its id.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Line<R> {
    id: u64,
    record: R,
}

impl AuditLog {
    /// Creates a log that writes to this file and to numbered ones beside it.
    pub fn new(path: PathBuf) -> Self {
        Self { path, file: Mutex::default() }
    }

    /// Writes the record of an operation that starts, and returns its id.
    pub fn start(&self, record: &AuditRecord) -> u64 {
        // Unique among the operations of one moment.
        let id = rand::random();
        self.write(id, record);
        id
    }

    /// Writes the record of an operation that has ended.
    pub fn end(&self, id: u64, record: &AuditRecord) {
        self.write(id, record);
    }

    /// Writes a line. Once written, it survives the end of the daemon.
    fn write(&self, id: u64, record: &AuditRecord) {
        let mut line = Vec::with_capacity(512);
        let written =
            serde_json::to_writer(&mut line, &Line { id, record }).map_err(io::Error::from).and_then(|()| {
                line.push(b'\n');
                self.append(&line)
            });
        if let Err(error) = written {
            tracing::error!(%error, action = record.action, object = record.object, "cannot write the audit log");
        }
    }

    fn append(&self, line: &[u8]) -> io::Result<()> {
        let mut open = self.file.lock().unwrap_or_else(PoisonError::into_inner);
        // The real size decides: the file may have been truncated by another program.
        if let Some(full) = open.take_if(|open| open.size_bytes > FILE_BYTES_MAX)
            && full.file.metadata()?.len() > FILE_BYTES_MAX
        {
            rotate(&self.path)?;
        }
        let open = match &mut *open {
            Some(open) => open,
            none => {
                let file = OpenOptions::new().create(true).append(true).open(&self.path)?;
                none.insert(OpenFile { size_bytes: file.metadata()?.len(), file })
            }
        };
        open.size_bytes += line.len() as u64;
        open.file.write_all(line)
    }

    /// Returns the records since a time, oldest first. Blocks.
    pub fn read(&self, since: Option<Time>) -> io::Result<Vec<AuditRecord>> {
        let mut records: Vec<AuditRecord> = Vec::new();
        let mut positions: HashMap<u64, usize> = HashMap::new();
        let files =
            (1..=OLD_FILES_MAX).rev().map(|number| numbered(&self.path, number)).chain([self.path.clone()]);
        for path in files {
            let file = match File::open(&path) {
                Ok(file) => file,
                Err(error) if error.kind() == io::ErrorKind::NotFound => continue,
                Err(error) => return Err(error),
            };
            for line in BufReader::new(file).split(b'\n') {
                // A line may be incomplete after a full disk or a power cut.
                let Ok(Line { id, record }) = serde_json::from_slice(&line?) else { continue };
                match positions.get(&id) {
                    Some(position) => records[*position] = record,
                    None => {
                        positions.insert(id, records.len());
                        records.push(record);
                    }
                }
            }
        }
        records.retain(|record| since.is_none_or(|since| record.time >= since));
        Ok(records)
    }
}

/// Renames the file and its predecessors, and removes the oldest one.
fn rotate(path: &Path) -> io::Result<()> {
    for number in (1..OLD_FILES_MAX).rev() {
        match fs::rename(numbered(path, number), numbered(path, number + 1)) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            Ok(()) | Err(_) => {}
        }
    }
    fs::rename(path, numbered(path, 1))
}

fn numbered(path: &Path, number: usize) -> PathBuf {
    let mut name = path.file_name().unwrap_or_default().to_owned();
    name.push(format!(".{number}"));
    path.with_file_name(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(action: &str, status: u16, time: i64) -> AuditRecord {
        AuditRecord {
            action: action.into(),
            status,
            time: Time::from_nanoseconds(time),
            ..AuditRecord::default()
        }
    }

    #[test]
    fn records_survive_the_daemon_and_damaged_lines() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("audit.log");
        let log = AuditLog::new(path.clone());
        let first = log.start(&record("service create", 0, 1));
        log.start(&record("container exec", 0, 2));
        log.end(first, &record("service create", 201, 1));
        OpenOptions::new().append(true).open(&path).unwrap().write_all(b"{\"Id\": 7, \"Rec\n").unwrap();

        let next = AuditLog::new(path);
        next.start(&record("service remove", 0, 3));

        let all = next.read(None).unwrap();
        let expected = [
            record("service create", 201, 1),
            record("container exec", 0, 2),
            record("service remove", 0, 3),
        ];
        assert_eq!(all, expected);
        assert_eq!(next.read(Some(Time::from_nanoseconds(3))).unwrap(), expected[2..]);
    }

    #[test]
    fn a_file_that_has_become_too_large_is_rotated() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("audit.log");
        File::create(&path).unwrap().set_len(FILE_BYTES_MAX - 1).unwrap();
        let log = AuditLog::new(path.clone());

        log.start(&record("service create", 0, 1));
        log.start(&record("service remove", 0, 2));

        assert!(fs::metadata(numbered(&path, 1)).unwrap().len() > FILE_BYTES_MAX);
        assert_eq!(fs::read_to_string(&path).unwrap().lines().count(), 1);
    }

    #[test]
    fn old_files_are_kept_in_order() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("audit.log");
        for number in 1..=i64::try_from(OLD_FILES_MAX).unwrap() + 2 {
            AuditLog::new(path.clone()).start(&record("service create", 0, number));
            rotate(&path).unwrap();
        }

        let times: Vec<i64> =
            AuditLog::new(path).read(None).unwrap().iter().map(|record| record.time.nanoseconds()).collect();

        assert_eq!(times, (3..=11).collect::<Vec<_>>());
    }
}
