//! The audit log: a file with one JSON object per line, which starts anew before it becomes too large.
//!
//! The records of the oldest file then move to an archive per user, so that only their own records displace them.
//!
//! [`AuditLog`] writes and reads records. It does not decide which operations get one.

use std::borrow::Cow;
use std::collections::{BTreeMap, HashMap};
use std::fs::{self, File, OpenOptions};
use std::io::{self, BufRead, BufReader, Write};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, PoisonError};

use engine_json::{AuditRecord, Time};
use serde::{Deserialize, Serialize};

/// The size at which a file is closed and the next one begins.
const FILE_BYTES_MAX: u64 = 10 << 20;
/// The number of files that are kept beside the current one.
const OLD_FILES_MAX: usize = 9;
/// The size at which the archive of a user replaces the previous one.
const ARCHIVE_BYTES_MAX: u64 = 10 << 20;
/// The sizes at which the texts of a record are cut off.
const TEXT_BYTES_MAX: usize = 256;
const ERROR_BYTES_MAX: usize = 512;
const DETAILS_BYTES_MAX: usize = 4096;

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
        let record = &truncate(record);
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
        let mut lines = Vec::new();
        for path in archive_files(&self.path)? {
            lines.extend(read_lines(&path)?);
        }
        // The end of an operation has the time of its start, and follows it.
        lines.sort_by_key(|line| (line.record.time, line.record.status != 0));
        for path in (1..=OLD_FILES_MAX).rev().map(|number| numbered(&self.path, number)) {
            lines.extend(read_lines(&path)?);
        }
        lines.extend(read_lines(&self.path)?);
        let mut records: Vec<AuditRecord> = Vec::new();
        let mut positions: HashMap<u64, usize> = HashMap::new();
        for Line { id, record } in lines {
            match positions.get(&id) {
                Some(position) => records[*position] = record,
                None if since.is_some_and(|since| record.time < since) => {}
                None => {
                    positions.insert(id, records.len());
                    records.push(record);
                }
            }
        }
        Ok(records)
    }
}

fn truncate(record: &AuditRecord) -> Cow<'_, AuditRecord> {
    let AuditRecord { time, user, source, action, object, name, details, node, status, error, log_index } =
        record;
    let texts = [user, source, action, object, name];
    if texts.iter().all(|text| text.len() <= TEXT_BYTES_MAX)
        && error.len() <= ERROR_BYTES_MAX
        && details.len() <= DETAILS_BYTES_MAX
    {
        return Cow::Borrowed(record);
    }
    let cut = |text: &str, bytes_max: usize| match text.len() > bytes_max {
        true => format!("{}…", &text[..text.floor_char_boundary(bytes_max)]),
        false => text.to_owned(),
    };
    let [user, source, action, object, name] = texts.map(|text| cut(text, TEXT_BYTES_MAX));
    let error = cut(error, ERROR_BYTES_MAX);
    Cow::Owned(AuditRecord {
        time: *time,
        user,
        source,
        action,
        object,
        name,
        details: cut(details, DETAILS_BYTES_MAX),
        node: node.clone(),
        status: *status,
        error,
        log_index: *log_index,
    })
}

fn read_lines(path: &Path) -> io::Result<Vec<Line<AuditRecord>>> {
    let file = match File::open(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        file => file?,
    };
    // A line may be incomplete after a full disk or a power cut.
    let parse = |line: io::Result<Vec<u8>>| line.map(|line| serde_json::from_slice(&line).ok()).transpose();
    BufReader::new(file).split(b'\n').filter_map(parse).collect()
}

fn archive_dir(path: &Path) -> PathBuf {
    path.with_extension("archive")
}

fn archive_files(path: &Path) -> io::Result<Vec<PathBuf>> {
    match fs::read_dir(archive_dir(path)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        entries => entries?.map(|entry| Ok(entry?.path())).collect(),
    }
}

/// Returns the name of the archive of a record. A user of the API may have the name of a local one.
fn archive_name(record: &AuditRecord) -> String {
    let origin = match record.source.parse::<SocketAddr>() {
        // Any local user can cause these.
        _ if record.action.starts_with("registry ") => "registry",
        Ok(_) => "remote",
        Err(_) => "local",
    };
    let user = record.user.replace(|c: char| !c.is_ascii_alphanumeric() && !"-_.".contains(c), "+");
    format!("{origin}-{user:.128}.log")
}

/// Adds the records of a file to the archives of their users.
fn archive(path: &Path, oldest: &Path) -> io::Result<()> {
    let mut by_user: BTreeMap<String, Vec<u8>> = BTreeMap::new();
    for Line { id, record } in read_lines(oldest)? {
        let text = by_user.entry(archive_name(&record)).or_default();
        serde_json::to_writer(&mut *text, &Line { id, record: truncate(&record) })?;
        text.push(b'\n');
    }
    for (name, text) in by_user {
        fs::create_dir_all(archive_dir(path))?;
        let path = archive_dir(path).join(name);
        if fs::metadata(&path).is_ok_and(|metadata| metadata.len() + text.len() as u64 > ARCHIVE_BYTES_MAX) {
            fs::rename(&path, numbered(&path, 1))?;
        }
        OpenOptions::new().create(true).append(true).open(&path)?.write_all(&text)?;
    }
    Ok(())
}

/// Renames the file and its predecessors, and archives the oldest one.
fn rotate(path: &Path) -> io::Result<()> {
    // On a full disk, the new records are worth more.
    if let Err(error) = archive(path, &numbered(path, OLD_FILES_MAX)) {
        tracing::error!(%error, "cannot archive the oldest records of the audit log");
    }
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
    fn file_that_has_become_too_large_is_rotated() {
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

        assert_eq!(times, (1..=11).collect::<Vec<_>>());
        assert!(!numbered(&dir.path().join("audit.log"), OLD_FILES_MAX + 1).exists());
    }

    #[test]
    fn record_has_a_bounded_size() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("audit.log");
        let text = "é".repeat(1 << 20);

        AuditLog::new(path.clone()).start(&AuditRecord {
            object: text.clone(),
            error: text,
            ..record("a", 400, 1)
        });

        assert!(fs::metadata(path).unwrap().len() < 2048);
    }

    #[test]
    fn users_displace_only_their_own_records() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("audit.log");
        let of = |source: &str, time| AuditRecord {
            user: "root".into(),
            source: source.into(),
            ..record("a", 200, time)
        };
        let (local, remote) = (of("docker 7", 1), |time| of("192.0.2.1:1", time));
        AuditLog::new(path.clone()).start(&local);
        let full_archive = archive_dir(&path).join(archive_name(&remote(0)));
        fs::create_dir(archive_dir(&path)).unwrap();

        for time in 2..=14 {
            AuditLog::new(path.clone()).start(&remote(time));
            // Each record takes the place of a whole archive.
            if let Ok(file) = OpenOptions::new().append(true).open(&full_archive) {
                file.set_len(ARCHIVE_BYTES_MAX).unwrap();
            }
            rotate(&path).unwrap();
        }

        let records = AuditLog::new(path).read(None).unwrap();
        assert_eq!(records[..2], [local, remote(4)]);
    }
}
