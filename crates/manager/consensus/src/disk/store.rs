//! The directory of one manager: data key, write-ahead log and snapshots.

use std::io::ErrorKind;
use std::path::Path;
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

use file_system::{File, OpenMode};
use identity::KeyStore;
use raft::eraftpb::{Entry, HardState};

use super::encryption::DataKey;
use super::file::Directory;
use super::snapshot_file;
use super::wal::Wal;
use super::{Disk, Error};
use crate::log::{Log, Position};
use crate::snapshot::SnapshotMeta;

const LOCK_FILE: &str = "lock";

/// The locked directory of a running manager.
pub(crate) struct Store {
    pub(super) snapshots: SnapshotStore,
    pub(super) wal: Wal,
    pub(super) key_store: KeyStore,
    _lock: DirectoryLock,
}

/// The snapshots of a directory and their key. Other threads use it beside the log.
#[derive(Clone)]
pub(crate) struct SnapshotStore {
    pub dir: Directory,
    /// Locked while a snapshot is read or written, so that none is left with a key that was replaced.
    key: Arc<RwLock<DataKey>>,
}

/// The content of an opened directory.
pub(crate) struct Opened {
    pub store: Store,
    pub log: Log,
    /// The encoded state of the newest snapshot, or `None` if a joining manager has not received one yet.
    pub state: Option<Vec<u8>>,
}

impl Store {
    /// Initializes a directory: with a first snapshot for a new cluster, without one for a joining manager.
    pub fn create(
        dir: &Path,
        key_store: &KeyStore,
        raft_id: u64,
        segment_bytes: usize,
        first: Option<(&SnapshotMeta, &[u8])>,
    ) -> Result<(), Error> {
        let dir = &Directory::new(key_store.file_system(), dir);
        let (lock, key) = lock_directory(dir, key_store)?;
        if !snapshot_file::list(dir)?.is_empty() {
            return Err(in_use(dir));
        }
        let base = first.map(|(meta, _)| meta.position).unwrap_or_default();
        if Wal::exists(dir)? {
            let (_, log, _) = Wal::open(dir, raft_id, &key, segment_bytes)?;
            if log.last() != base {
                return Err(in_use(dir));
            }
        } else {
            create_log(dir, raft_id, &key, segment_bytes, base)?;
        }
        if let Some((meta, state)) = first {
            snapshot_file::write(dir, &key, meta, state)?;
        }
        drop(lock);
        Ok(())
    }

    /// Opens the directory of an existing manager.
    pub fn open(
        dir: &Path,
        key_store: &KeyStore,
        raft_id: u64,
        segment_bytes: usize,
    ) -> Result<Opened, Error> {
        let dir = &Directory::new(key_store.file_system(), dir);
        let (lock, key) = lock_directory(dir, key_store)?;
        if !Wal::exists(dir)? {
            return Err(Error::Unsuitable {
                path: dir.path.clone(),
                what: "holds no log: start or join a cluster, or put the folder back from a backup".into(),
            });
        }
        let snapshot = match snapshot_file::list(dir)?.pop() {
            Some((_, path)) => Some(snapshot_file::read(dir, &path, &key)?),
            None => None,
        };
        let (wal, log, hard) = Wal::open(dir, raft_id, &key, segment_bytes)?;
        let snapshots = SnapshotStore { dir: dir.clone(), key: Arc::new(RwLock::new(key)) };
        let mut store = Self { snapshots, wal, key_store: key_store.clone(), _lock: lock };
        let (meta, state) = snapshot.unzip();
        let log = store.reconcile(log, hard, meta)?;
        if let Err(error) = store.remove_former_key() {
            tracing::warn!(%error, "the interrupted replacement of the data key could not be completed");
        }
        Ok(Opened { store, log, state })
    }

    fn reconcile(&mut self, log: Log, hard: HardState, meta: Option<SnapshotMeta>) -> Result<Log, Error> {
        let dir = &self.snapshots.dir.path;
        let (log, alignment) =
            align_with_snapshot(log, hard, meta).map_err(|damage| Error::damaged(dir, damage.to_string()))?;
        match alignment {
            LogAlignment::AsIs => {}
            LogAlignment::StartAgain => self.wal.reset(&log.hard_state, log.base())?,
        }
        Ok(log)
    }

    pub fn snapshot_store(&self) -> SnapshotStore {
        self.snapshots.clone()
    }

    /// Returns `true` if an entry can be written although the log cannot grow.
    pub fn has_reserve_for(&self, entry_bytes: usize) -> bool {
        self.wal.has_reserve_for(entry_bytes)
    }

    /// Returns `true` if the log can grow.
    pub fn has_room(&mut self) -> bool {
        self.wal.has_room()
    }
}

impl SnapshotStore {
    pub(super) fn key(&self) -> RwLockReadGuard<'_, DataKey> {
        // Each change is a single assignment, so the value is consistent after a panic.
        self.key.read().unwrap_or_else(PoisonError::into_inner)
    }

    pub(super) fn key_mut(&self) -> RwLockWriteGuard<'_, DataKey> {
        self.key.write().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn write_snapshot(&self, meta: &SnapshotMeta, state: &[u8]) -> Result<(), Error> {
        snapshot_file::write(&self.dir, &self.key(), meta, state)
    }

    pub fn newest_snapshot(&self) -> Result<Option<(SnapshotMeta, Vec<u8>)>, Error> {
        match snapshot_file::list(&self.dir)?.pop() {
            Some((_, path)) => snapshot_file::read(&self.dir, &path, &self.key()).map(Some),
            None => Ok(None),
        }
    }
}

impl Disk for Store {
    fn append(&mut self, hard: &HardState, entries: &[Entry]) -> Result<(), Error> {
        self.wal.append(hard, entries)
    }

    fn install(&mut self, hard: &HardState, meta: &SnapshotMeta, state: &[u8]) -> Result<(), Error> {
        self.snapshots.write_snapshot(meta, state)?;
        self.wal.reset(hard, meta.position)
    }

    /// Failing to remove a file costs space, not safety. The next compaction tries again.
    fn compact(&mut self, index: u64, snapshot: u64, old: u64) {
        let outdated = snapshot_file::list(&self.snapshots.dir).and_then(|mut found| {
            found.retain(|(number, _)| *number < snapshot);
            let kept_count = usize::try_from(old).unwrap_or(usize::MAX);
            found.iter().rev().skip(kept_count).try_for_each(|(_, path)| self.snapshots.dir.remove(path))
        });
        for error in [outdated, self.wal.compact(index)].into_iter().filter_map(Result::err) {
            tracing::warn!(%error, "an outdated log segment or snapshot could not be removed");
        }
    }
}

/// The change that the log on disk needs to match the newest snapshot.
#[derive(Debug, PartialEq)]
enum LogAlignment {
    AsIs,
    /// The log must restart after the snapshot.
    StartAgain,
}

/// Entries that neither the log nor the newest snapshot has.
#[derive(Debug, thiserror::Error)]
enum LogGap {
    #[error("the snapshot that precedes its log is missing")]
    NoSnapshot,
    #[error("its log starts after entry {base} but its newest snapshot ends at {snapshot}")]
    AfterSnapshot { base: u64, snapshot: u64 },
    #[error("entry {commit} was committed but the log ends at {last}")]
    Committed { commit: u64, last: u64 },
}

/// Matches the log with the newest snapshot: a crash may have happened between writing the snapshot and
/// resetting the log.
fn align_with_snapshot(
    mut log: Log,
    mut hard: HardState,
    meta: Option<SnapshotMeta>,
) -> Result<(Log, LogAlignment), LogGap> {
    let Some(meta) = meta else {
        log.hard_state = hard;
        return match log.base().index {
            0 => Ok((log, LogAlignment::AsIs)),
            _ => Err(LogGap::NoSnapshot),
        };
    };
    let position = meta.position;
    let base = log.base().index;
    if base > position.index {
        return Err(LogGap::AfterSnapshot { base, snapshot: position.index });
    }
    hard.term = hard.term.max(position.term);
    hard.commit = hard.commit.max(position.index);
    let is_contiguous = log.term_at(position.index) == Some(position.term);
    if !is_contiguous {
        log.reset(position);
    }
    let last = log.last().index;
    if hard.commit > last {
        return Err(LogGap::Committed { commit: hard.commit, last });
    }
    log.hard_state = hard;
    log.conf_state = meta.membership.conf_state.clone();
    log.snapshot = Some(meta);
    Ok((log, if is_contiguous { LogAlignment::AsIs } else { LogAlignment::StartAgain }))
}

/// The lock of a directory. It is released explicitly: a child process between `fork` and `execve` has the same open file,
/// which would stay locked if it was only closed here.
pub(super) struct DirectoryLock(Box<dyn File>);

impl Drop for DirectoryLock {
    fn drop(&mut self) {
        if let Err(error) = self.0.unlock() {
            tracing::warn!(%error, "the lock of a manager's directory could not be released");
        }
    }
}

/// Creates a log after the snapshot that ends at `base`.
pub(super) fn create_log(
    dir: &Directory,
    raft_id: u64,
    key: &DataKey,
    segment_bytes: usize,
    base: Position,
) -> Result<(), Error> {
    let hard = HardState { term: base.term, commit: base.index, ..HardState::default() };
    Wal::create(dir, raft_id, key, segment_bytes, &hard, base).map(drop)
}

/// Locks a directory, which is created if it does not exist, and opens its data key.
pub(super) fn lock_directory(
    dir: &Directory,
    key_store: &KeyStore,
) -> Result<(DirectoryLock, DataKey), Error> {
    dir.ensure_exists()?;
    let path = dir.path.join(LOCK_FILE);
    let lock = dir.file_system.open(&path, OpenMode::Truncate).map_err(Error::io("create", &path))?;
    match lock.try_lock() {
        Ok(()) => {
            let directory_lock = DirectoryLock(lock);
            snapshot_file::remove_temporary_files(dir)?;
            let has_content = Wal::exists(dir)? || !snapshot_file::list(dir)?.is_empty();
            Ok((directory_lock, DataKey::open(dir, key_store, has_content)?))
        }
        Err(error) if error.kind() == ErrorKind::WouldBlock => Err(Error::Unsuitable {
            path: dir.path.clone(),
            what: "is in use by another process: stop that one first".into(),
        }),
        Err(source) => Err(Error::Io { action: "lock", path, source }),
    }
}

fn in_use(dir: &Directory) -> Error {
    Error::Unsuitable {
        path: dir.path.clone(),
        what: "holds a manager's log already: leave that cluster first, or use another folder".into(),
    }
}

#[cfg(test)]
mod tests {
    use std::fs;
    use std::os::unix::fs::PermissionsExt;

    use super::*;
    use crate::member::{Membership, Peer};

    const SEGMENT: usize = 64 << 10;

    fn meta(index: u64) -> SnapshotMeta {
        let peer = Peer { node_id: "n".into(), address: "a:1".into() };
        SnapshotMeta { position: Position { index, term: 1 }, membership: Membership::alone(1, peer) }
    }

    fn entry(index: u64) -> Entry {
        Entry { index, term: 1, data: vec![1].into(), ..Entry::default() }
    }

    fn hard(commit: u64) -> HardState {
        HardState { term: 1, commit, ..HardState::default() }
    }

    fn created() -> tempfile::TempDir {
        let dir = tempfile::tempdir().unwrap();
        Store::create(dir.path(), &KeyStore::default(), 1, SEGMENT, Some((&meta(1), b"state"))).unwrap();
        dir
    }

    fn directory(dir: &tempfile::TempDir) -> Directory {
        Directory::new(&file_system::real(), dir.path())
    }

    fn open(dir: &Path) -> Result<Opened, Error> {
        Store::open(dir, &KeyStore::default(), 1, SEGMENT)
    }

    #[test]
    fn forked_child_does_not_hold_a_released_directory_lock() {
        let dir = tempfile::tempdir().unwrap();
        let file = fs::File::create(dir.path().join(LOCK_FILE)).unwrap();
        fs::File::try_lock(&file).unwrap();
        // Between `fork` and `execve`, a child has the same open file.
        let inherited = file.try_clone().unwrap();
        let directory_lock = DirectoryLock(Box::new(file));
        assert!(lock_directory(&directory(&dir), &KeyStore::default()).is_err());

        drop(directory_lock);

        assert!(lock_directory(&directory(&dir), &KeyStore::default()).is_ok());
        drop(inherited);
    }

    #[test]
    fn multi_chunk_snapshot_round_trips() {
        let dir = created();
        let state: Vec<u8> = (0..(3 << 20) + 7).map(|byte| (byte % 251) as u8).collect();
        let mut opened = open(dir.path()).unwrap();
        opened.store.append(&hard(1), &[entry(2), entry(3)]).unwrap();
        opened.store.snapshot_store().write_snapshot(&meta(3), &state).unwrap();
        opened.store.compact(2, 3, 0);
        drop(opened);

        let opened = open(dir.path()).unwrap();

        assert_eq!(opened.state.unwrap(), state);
        assert_eq!(opened.log.snapshot.as_ref().unwrap(), &meta(3));
        assert_eq!(opened.log.hard_state.commit, 3, "what is in a snapshot was committed");
    }

    #[test]
    fn configured_number_of_old_snapshots_is_retained() {
        let dir = created();
        let mut opened = open(dir.path()).unwrap();
        for index in 2..=6 {
            opened.store.snapshot_store().write_snapshot(&meta(index), b"state").unwrap();
        }
        let left = || {
            snapshot_file::list(&directory(&dir))
                .unwrap()
                .into_iter()
                .map(|(index, _)| index)
                .collect::<Vec<_>>()
        };

        opened.store.compact(1, 6, 2);
        assert_eq!(left(), [4, 5, 6]);
        opened.store.compact(1, 6, 0);
        assert_eq!(left(), [6]);
    }

    #[test]
    fn crash_between_snapshot_install_and_log_reset_is_recovered() {
        let dir = created();
        let opened = open(dir.path()).unwrap();
        opened.store.snapshot_store().write_snapshot(&meta(40), b"later").unwrap();
        drop(opened);

        let opened = open(dir.path()).unwrap();
        assert_eq!(opened.log.last().index, 40);
        drop(opened);
        let mut reopened = open(dir.path()).unwrap();

        assert_eq!(reopened.log.base().index, 40);
        reopened.store.append(&hard(40), &[entry(41)]).unwrap();
    }

    #[test]
    fn missing_snapshot_is_corruption() {
        let dir = created();
        let (_, path) = snapshot_file::list(&directory(&dir)).unwrap().pop().unwrap();
        fs::remove_file(&path).unwrap();

        let refused = open(dir.path()).err().unwrap().to_string();

        assert!(refused.contains("the snapshot that precedes its log is missing"), "{refused}");
    }

    #[test]
    fn missing_or_world_readable_key_is_reported() {
        let dir = created();
        let key = dir.path().join("data.key");
        assert_eq!(fs::metadata(&key).unwrap().permissions().mode() & 0o777, 0o600);

        fs::set_permissions(&key, fs::Permissions::from_mode(0o644)).unwrap();
        let public = open(dir.path()).err().unwrap().to_string();
        fs::remove_file(&key).unwrap();
        let missing = open(dir.path()).err().unwrap().to_string();

        assert!(public.contains("data.key") && public.contains("chmod 600"), "{public}");
        assert!(missing.contains("data.key") && missing.contains("is missing"), "{missing}");
    }

    #[test]
    fn interrupted_start_can_be_repeated() {
        let dir = created();
        let (_, path) = snapshot_file::list(&directory(&dir)).unwrap().pop().unwrap();
        fs::remove_file(&path).unwrap();

        Store::create(dir.path(), &KeyStore::default(), 1, SEGMENT, Some((&meta(1), b"state"))).unwrap();

        assert_eq!(open(dir.path()).unwrap().state.unwrap(), b"state");
    }
}
