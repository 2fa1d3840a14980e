//! The files of a manager.

use std::fs::{self, File};
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use crate::swarm_state::budget::{Budget, MAX_BYTES};
use crate::swarm_state::keys::{self, Key};
use crate::swarm_state::protobuf::first_fields;
use crate::swarm_state::store::Store;
use crate::swarm_state::wal::{Log, Position, Tail, read_up_to};
use crate::swarm_state::{Corruption, Error, State};

const KEY_FILE: &str = "certificates/swarm-node.key";
const SNAPSHOTS: &str = "raft/snap-v3-encrypted";
const LOG: &str = "raft/wal-v3-encrypted";

const MAX_KEY_FILE_BYTES: u64 = 64 << 10;
const MAX_ATTEMPTS: usize = 20;
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// Reads `swarm` in Docker's data root, or a copy of that directory. A swarm with autolock needs its unlock key.
///
/// A running dockerd replaces keys, snapshots and log files meanwhile, so an error is final only if the files have not changed.
pub fn read(directory: &Path, unlock_key: Option<&str>) -> Result<State, Error> {
    let mut write_times = Vec::new();
    loop {
        let error = match read_once(directory, unlock_key, MAX_BYTES) {
            Err(error @ (Error::Read { .. } | Error::Corrupt(_) | Error::CorruptFile { .. })) => error,
            result => return result,
        };
        write_times.push(last_write(directory));
        if write_times.len() == MAX_ATTEMPTS
            || matches!(write_times[..], [.., before, after] if before == after)
        {
            return Err(error);
        }
        std::thread::sleep(RETRY_DELAY);
    }
}

fn last_write(directory: &Path) -> Option<SystemTime> {
    let files = [SNAPSHOTS, LOG].into_iter().flat_map(|name| fs::read_dir(directory.join(name))).flatten();
    files.filter_map(|file| file.ok()?.metadata().ok()?.modified().ok()).max()
}

/// Makes one attempt of [`read`], with a limit of memory.
pub fn read_once(directory: &Path, unlock_key: Option<&str>, memory_bytes: usize) -> Result<State, Error> {
    let keys = read_keys(directory, unlock_key)?;
    let mut snapshots = list(&directory.join(SNAPSHOTS), ".snap")?;
    let last = snapshots.pop();
    let min_index = last.as_ref().map_or(0, |file| file.index);
    let read_from =
        |snapshot| replay(snapshot, &directory.join(LOG), min_index, &keys, &mut Budget(memory_bytes));
    let result = read_from(last.as_ref());
    match (&result, &last) {
        // Snapshots are written in place. Until one is complete, its predecessor and the log are kept.
        (Err(Error::CorruptFile { path, .. }), Some(last)) if *path == last.path => {
            read_from(snapshots.last()).or(result)
        }
        _ => result,
    }
}

fn read_keys(directory: &Path, unlock_key: Option<&str>) -> Result<Vec<Key>, Error> {
    let path = directory.join(KEY_FILE);
    if matches!(path.try_exists(), Ok(false)) {
        return Err(Error::NoSwarm(directory.to_owned()));
    }
    let mut pem = Vec::new();
    read_up_to(&mut open(&path)?.0, MAX_KEY_FILE_BYTES, &mut pem)
        .map_err(|error| Error::read(&path, error))?;
    let keys = keys::parse(&pem, unlock_key).map_err(|error| error.in_file(&path))?;
    if keys.is_empty() {
        return Err(Error::Worker(directory.to_owned()));
    }
    Ok(keys)
}

/// Applies the log to a snapshot. The log must reach `min_index`.
fn replay(
    snapshot: Option<&RaftFile>,
    log: &Path,
    min_index: u64,
    keys: &[Key],
    budget: &mut Budget,
) -> Result<State, Error> {
    let mut store = Store::default();
    let position = match snapshot {
        Some(file) => {
            read_snapshot(&file.path, keys, &mut store, budget).map_err(|error| error.in_file(&file.path))?
        }
        None => Position::default(),
    };
    let log = read_log(log, position, budget)?;
    if log.last_index() < log.commit_index.max(min_index).max(1) {
        return Err(Corruption::MissingEntry(log.last_index() + 1).into());
    }
    // The recorded commit index lags behind acknowledged writes, on the leader too.
    let committed = log.commit_index.saturating_sub(position.index);
    let mut unconfirmed = Vec::new();
    for (count, sealed) in (1..).zip(log.entries) {
        store.apply(&keys::open(&sealed, keys)?, (count > committed).then_some(&mut unconfirmed), budget)?;
    }
    store.decode(unconfirmed, budget)
}

fn read_snapshot(
    path: &Path,
    keys: &[Key],
    store: &mut Store,
    budget: &mut Budget,
) -> Result<Position, Error> {
    let (mut file, size_bytes) = open(path)?;
    // The file, its decrypted content, and the objects in the store.
    budget.deduct((size_bytes as usize).saturating_mul(3))?;
    let mut content = Vec::with_capacity(size_bytes as usize);
    read_up_to(&mut file, size_bytes, &mut content).map_err(|error| Error::read(path, error))?;
    let [crc, snapshot, ..] = first_fields(&content)?;
    let snapshot = snapshot.bytes()?;
    if snapshot.is_empty() || crc.number()? != u64::from(crc32c::crc32c(snapshot)) {
        return Err(Corruption::Checksum.into());
    }
    let [sealed, metadata, ..] = first_fields(snapshot)?;
    let [_members, index, term, _] = first_fields(metadata.bytes()?)?;
    store.restore(&keys::open(sealed.bytes()?, keys)?, budget)?;
    Ok(Position { term: term.number()?, index: index.number()? })
}

fn read_log(directory: &Path, snapshot: Position, budget: &mut Budget) -> Result<Log, Error> {
    let files = list(directory, ".wal")?;
    let first = files.iter().rposition(|file| file.index <= snapshot.index).ok_or(Corruption::MissingFile)?;
    let mut log = Log::after(snapshot);
    for (position, RaftFile { sequence, path, .. }) in files.iter().enumerate().skip(first) {
        let tail = log.read_file(&mut open(path)?.0, path, budget).map_err(|error| error.in_file(path))?;
        let Some(next) = files.get(position + 1) else { break };
        if let Tail::TornWrite { offset } = tail {
            return Err(Error::from(Corruption::Record(offset)).in_file(path));
        }
        if next.sequence - sequence != 1 {
            return Err(Corruption::MissingFile.into());
        }
    }
    Ok(log)
}

/// A snapshot or log file, which is named by two hexadecimal numbers.
struct RaftFile {
    /// The number of a log file, or the term of a snapshot.
    sequence: u64,
    index: u64,
    path: PathBuf,
}

/// Returns the files with a suffix, oldest first.
fn list(directory: &Path, suffix: &str) -> Result<Vec<RaftFile>, Error> {
    let entries = match fs::read_dir(directory) {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
        result => result.map_err(|error| Error::read(directory, error))?,
    };
    let mut files: Vec<RaftFile> = Vec::new();
    for entry in entries {
        let path = entry.map_err(|error| Error::read(directory, error))?.path();
        let Some((sequence, index)) = parse_name(&path, suffix) else { continue };
        let position = files.partition_point(|file| (file.sequence, file.index) < (sequence, index));
        files.insert(position, RaftFile { sequence, index, path });
    }
    Ok(files)
}

fn parse_name(path: &Path, suffix: &str) -> Option<(u64, u64)> {
    let (sequence, index) = path.file_name()?.to_str()?.strip_suffix(suffix)?.split_once('-')?;
    Some((u64::from_str_radix(sequence, 16).ok()?, u64::from_str_radix(index, 16).ok()?))
}

/// Returns a regular file and its size. Opening a pipe would block.
fn open(path: &Path) -> Result<(File, u64), Error> {
    let metadata = fs::metadata(path).map_err(|error| Error::read(path, error))?;
    if !metadata.is_file() {
        return Err(Error::from(Corruption::NotRegular).in_file(path));
    }
    Ok((File::open(path).map_err(|error| Error::read(path, error))?, metadata.len()))
}
