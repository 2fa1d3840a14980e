//! The directory with the state that makes this host a node of a cluster.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use file_system::atomic::SyncMode;
use file_system::{FileSystem, OpenMode, ignore_not_found};
use identity::{KeyStore, NodeIdentity, UnlockKey};
use serde::{Deserialize, Serialize};

use super::addresses::Addresses;
use super::error::StateError;

/// Fields of a file that this version does not know. It keeps them as they are.
pub type UnknownFields = serde_json::Map<String, serde_json::Value>;

/// The state that a node needs for rejoining its cluster after a restart, beside its identity and its log.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeRecord {
    pub addresses: Addresses,
    /// Managers known from joining the cluster or from the last demotion, as `host:port`.
    pub managers: Vec<String>,
    /// Number of demotions from manager to worker. Raft does not readmit a removed member, so each promotion uses
    /// another Raft id and another log.
    #[serde(default)]
    pub stepped_down: u32,
    /// The logs of former clusters that could not be archived, each by `stepped_down` of its time. They are never
    /// removed: they may contain what no other manager has.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub kept_logs: Vec<u32>,
    /// Fields written by a later version.
    #[serde(flatten)]
    pub unknown: UnknownFields,
}

impl NodeRecord {
    /// Creates the record of a node that was never a manager.
    pub fn new(addresses: Addresses, managers: Vec<String>) -> Self {
        let unknown = UnknownFields::default();
        Self { addresses, managers, stepped_down: 0, kept_logs: Vec::new(), unknown }
    }
}

/// The state found in the directory.
#[derive(Debug, PartialEq, Eq)]
#[expect(clippy::large_enum_variant, reason = "a return value that is never kept")]
pub enum Stored {
    /// The host is not part of a cluster.
    Absent,
    /// Initializing or joining a cluster was interrupted before other nodes relied on this one.
    Incomplete,
    /// The host is a node of a cluster.
    Complete(NodeRecord),
}

/// The file that marks the state as incomplete, until other nodes may rely on this one.
const INCOMPLETE: &str = "unfinished";
/// The file with the name of the interface that has the node's address.
const INTERFACE_FILE: &str = "link";
/// The addresses of the managers that the cluster has named last, one per line.
const MANAGERS_FILE: &str = "managers";
/// The address of the manager of the last session. The file is created at the first failover.
const LAST_MANAGER_FILE: &str = "last-manager";

/// The directory of a node's cluster state.
#[derive(Debug, Clone)]
pub struct StateDir(KeyStore);

impl StateDir {
    /// Returns the directory below a data root in a file system.
    pub fn new(file_system: Arc<dyn FileSystem>, data_root: &Path) -> Self {
        Self(KeyStore::new(file_system, &data_root.join("swarm")))
    }

    /// Returns the directory below a data root of this host.
    #[cfg(test)]
    pub fn in_data_root(data_root: &Path) -> Self {
        Self::new(file_system::real(), data_root)
    }

    pub fn file_system(&self) -> &Arc<dyn FileSystem> {
        self.0.file_system()
    }

    /// Returns the path, which also holds the agent's journal.
    pub fn path(&self) -> &Path {
        self.0.dir()
    }

    /// Returns the store of the identity and of the log's key.
    pub fn key_store(&self) -> &KeyStore {
        &self.0
    }

    /// Encrypts the manager's secrets with the unlock key, or stores them unencrypted if there is none.
    pub fn encrypt_secrets(&self, record: &NodeRecord, unlock_key: Option<&UnlockKey>) -> io::Result<()> {
        self.0.set_unlock_key(&self.secrets(record), unlock_key)
    }

    fn secrets(&self, record: &NodeRecord) -> Vec<PathBuf> {
        let data_keys = consensus::KEY_FILES.map(|name| self.log_dir(record).join(name));
        std::iter::once(self.path().join(NodeIdentity::FILE)).chain(data_keys).collect()
    }

    /// Returns `true` if the manager's secrets can only be read with the unlock key.
    pub fn is_locked(&self) -> Result<bool, StateError> {
        if !self.0.is_locked().map_err(StateError::file("inspect", &self.0.encrypted_key_path()))? {
            return Ok(false);
        }
        // A crash while the secrets were decrypted may have left the file that says so.
        let Ok(Stored::Complete(record)) = self.read() else { return Ok(true) };
        for file in self.secrets(&record) {
            if self.0.is_encrypted(&file).map_err(StateError::file("read", &file))? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns the directory of the log while the node is a manager.
    pub fn log_dir(&self, record: &NodeRecord) -> PathBuf {
        self.log_after(record.stepped_down)
    }

    fn log_after(&self, stepped_down: u32) -> PathBuf {
        match stepped_down {
            0 => self.path().join("raft"),
            times => self.path().join(format!("raft-{times}")),
        }
    }

    fn record_path(&self) -> PathBuf {
        self.path().join("place.json")
    }

    /// Creates the directory, readable by root only. A restart discards its content until
    /// [`mark_complete`](Self::mark_complete) is called.
    pub fn begin(&self) -> io::Result<()> {
        self.file_system().create_dir_all(self.path(), 0o700)?;
        self.file_system().open(&self.path().join(INCOMPLETE), OpenMode::Truncate)?.sync_all()?;
        self.sync()?;
        self.sync_data_root()
    }

    /// Marks the state as complete, so that a restart uses it.
    pub fn mark_complete(&self) -> io::Result<()> {
        self.file_system().remove_file(&self.path().join(INCOMPLETE))?;
        self.sync()
    }

    fn sync(&self) -> io::Result<()> {
        self.file_system().sync_dir(self.path())
    }

    /// Makes the creation or the removal of the directory durable.
    fn sync_data_root(&self) -> io::Result<()> {
        self.file_system().sync_dir(self.path().parent().expect("the directory is in a data root"))
    }

    /// Reads the state. Unreadable files are not removed.
    pub fn read(&self) -> Result<Stored, StateError> {
        let marker = self.path().join(INCOMPLETE);
        if self.file_system().exists(&marker).map_err(StateError::file("inspect", &marker))? {
            return Ok(Stored::Incomplete);
        }
        let file = self.record_path();
        let bytes = match self.file_system().read(&file) {
            Ok(bytes) => bytes,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                let leftovers = self.names().map_err(StateError::List)?;
                if leftovers.is_empty() {
                    return Ok(Stored::Absent);
                }
                return Err(StateError::MissingRecord { path: file, leftovers });
            }
            Err(error) => return Err(StateError::file("read", &file)(error)),
        };
        format_version::record::check(&bytes)
            .map_err(|source| StateError::NewerFormat { path: file.clone(), source })?;
        let record = serde_json::from_slice(&bytes);
        record.map(Stored::Complete).map_err(|source| StateError::DamagedRecord { path: file, source })
    }

    /// Reconstructs the record of a manager from the logs in the directory, unless a later release has written it.
    pub fn recover_record(&self, addresses: Addresses) -> Option<NodeRecord> {
        self.check_record_version().ok()?;
        let stepped_down = self.newest_log().ok()??;
        Some(NodeRecord { stepped_down, ..NodeRecord::new(addresses, Vec::new()) })
    }

    /// Returns an error if a later release has written the record, which must not be replaced then.
    pub fn check_record_version(&self) -> Result<(), StateError> {
        let file = self.record_path();
        let bytes = self.file_system().read(&file).unwrap_or_default();
        format_version::record::check(&bytes)
            .map_err(|source| StateError::NewerFormat { path: file.clone(), source })
    }

    /// Returns `true` if the directory contains the log of a manager, or cannot be read.
    pub fn has_log(&self) -> bool {
        !matches!(self.newest_log(), Ok(None))
    }

    /// Removes logs from before the last demotion, which a crash may have left, except those that are kept.
    pub fn remove_former_logs(&self, record: &NodeRecord) -> io::Result<()> {
        let is_former = |log: &u32| *log < record.stepped_down && !record.kept_logs.contains(log);
        let mut former_logs = self.logs()?.into_iter().filter(is_former);
        former_logs.try_for_each(|stepped_down| self.remove_all(&self.log_after(stepped_down)))
    }

    fn newest_log(&self) -> io::Result<Option<u32>> {
        Ok(self.logs()?.into_iter().max())
    }

    /// Returns the logs in the directory, each as the number of demotions before it was created.
    fn logs(&self) -> io::Result<Vec<u32>> {
        let times = |name: &String| match name.strip_prefix("raft")? {
            "" => Some(0),
            times => times.strip_prefix('-')?.parse().ok(),
        };
        Ok(self.names()?.iter().filter_map(times).collect())
    }

    /// Returns the names of the files, without temporary files and `lost+found`.
    fn names(&self) -> io::Result<Vec<String>> {
        let entries = match self.file_system().list(self.path()) {
            Ok(entries) => entries,
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            Err(error) => return Err(error),
        };
        let mut names: Vec<String> = entries.iter().map(|name| name.to_string_lossy().into_owned()).collect();
        // Earlier versions wrote to `.new` and `.part`.
        let is_temporary = |name: &str| [".tmp", ".new", ".part"].iter().any(|ending| name.ends_with(ending));
        names.retain(|name| !is_temporary(name) && name != "lost+found");
        names.sort();
        Ok(names)
    }

    /// Returns the interface that had the node's address last. It has a file of its own, which earlier versions do
    /// not read.
    pub fn link(&self) -> Option<String> {
        let bytes = self.file_system().read(&self.path().join(INTERFACE_FILE)).ok()?;
        String::from_utf8(bytes).ok().filter(|link| !link.is_empty())
    }

    /// Saves the interface that has the node's address.
    pub fn save_link(&self, link: Option<&str>) -> io::Result<()> {
        match link {
            Some(link) if self.link().as_deref() != Some(link) => self
                .file_system()
                .open(&self.path().join(INTERFACE_FILE), OpenMode::Truncate)?
                .write_all(link.as_bytes()),
            Some(_) | None => Ok(()),
        }
    }

    /// Returns the managers that the cluster has named last, as `host:port`.
    pub fn known_managers(&self) -> Vec<String> {
        let bytes = self.file_system().read(&self.path().join(MANAGERS_FILE)).unwrap_or_default();
        String::from_utf8_lossy(&bytes).lines().map(str::to_owned).collect()
    }

    /// Saves the managers that the cluster has named, unless they are saved already.
    pub fn save_known_managers(&self, managers: &[String]) -> io::Result<()> {
        if self.known_managers() == managers {
            return Ok(());
        }
        self.replace_file(&self.path().join(MANAGERS_FILE), managers.join("\n").as_bytes())
    }

    /// Returns the manager of the last session, as `host:port`.
    pub fn last_manager(&self) -> Option<String> {
        String::from_utf8(self.file_system().read(&self.path().join(LAST_MANAGER_FILE)).ok()?).ok()
    }

    /// Saves the manager that the next start tries first.
    pub fn save_last_manager(&self, address: &str) -> io::Result<()> {
        self.replace_file(&self.path().join(LAST_MANAGER_FILE), address.as_bytes())
    }

    /// Writes the record atomically.
    pub fn write(&self, record: &NodeRecord) -> io::Result<()> {
        self.replace_file(&self.record_path(), &serde_json::to_vec_pretty(record)?)
    }

    fn replace_file(&self, path: &Path, content: &[u8]) -> io::Result<()> {
        Ok(file_system::atomic::replace_in(
            &**self.file_system(),
            path,
            content,
            0o666,
            SyncMode::FileAndDirectory,
        )?)
    }

    /// Removes all state.
    pub fn remove(&self) -> io::Result<()> {
        self.0.clear();
        self.remove_leftovers()?;
        // The rename is atomic: a crash during the removal leaves nothing that looks like damaged state.
        match self.file_system().rename(self.path(), &self.removal_path()) {
            Ok(()) => self.sync_data_root().and_then(|()| self.remove_leftovers()),
            // A mount point can be neither renamed nor removed, but emptied.
            Err(_) => match self.remove_all(self.path()) {
                Err(_) if self.names().is_ok_and(|names| names.is_empty()) => Ok(()),
                removed => removed,
            },
        }
    }

    /// Removes the rest of an interrupted removal.
    pub fn remove_leftovers(&self) -> io::Result<()> {
        self.remove_all(&self.removal_path())
    }

    /// Removes a directory with its content, if it exists.
    pub fn remove_all(&self, dir: &Path) -> io::Result<()> {
        ignore_not_found(self.file_system().remove_dir_all(dir))
    }

    fn removal_path(&self) -> PathBuf {
        self.path().with_extension("removed")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const WRITTEN: &str = r#"{
        "addresses": { "listen": "0.0.0.0:2377", "advertise": "192.0.2.1:2377", "data_path": "192.0.2.1", "later": 1 },
        "managers": ["192.0.2.2:2377"], "stepped_down": 2, "even_later": { "is": "kept" } }"#;

    fn new_state_dir() -> (tempfile::TempDir, StateDir) {
        let root = tempfile::tempdir().unwrap();
        let state_dir = StateDir::in_data_root(root.path());
        std::fs::create_dir(state_dir.path()).unwrap();
        (root, state_dir)
    }

    #[test]
    fn data_of_a_later_version_is_read_and_preserved() {
        let (_root, state_dir) = new_state_dir();
        std::fs::write(state_dir.record_path(), WRITTEN).unwrap();

        let Stored::Complete(record) = state_dir.read().unwrap() else { panic!("the state is complete") };
        state_dir.write(&record).unwrap();

        assert_eq!((record.stepped_down, record.managers.len()), (2, 1));
        let value = |text: &str| serde_json::from_str::<serde_json::Value>(text).unwrap();
        assert_eq!(value(&std::fs::read_to_string(state_dir.record_path()).unwrap()), value(WRITTEN));
    }

    #[test]
    fn record_that_requires_a_later_release_is_neither_used_nor_reconstructed() {
        let (_root, state_dir) = new_state_dir();
        std::fs::create_dir(state_dir.path().join("raft")).unwrap();
        std::fs::write(state_dir.record_path(), WRITTEN.replacen('{', r#"{"format_version": 99,"#, 1))
            .unwrap();

        let message = format::error_chain(&state_dir.read().unwrap_err());

        assert!(message.contains("requires format version 99") && !message.contains("damaged"), "{message}");
        let NodeRecord { addresses, .. } = serde_json::from_str(WRITTEN).unwrap();
        assert_eq!(state_dir.recover_record(addresses), None);
    }

    #[test]
    fn log_without_its_record_is_kept_and_can_be_used() {
        let (_root, state_dir) = new_state_dir();
        std::fs::create_dir(state_dir.path().join("lost+found")).unwrap();
        assert_eq!(state_dir.read().unwrap(), Stored::Absent);
        for log in ["raft", "raft-3"] {
            std::fs::create_dir(state_dir.path().join(log)).unwrap();
        }

        let missing = state_dir.read().unwrap_err().to_string();
        std::fs::write(state_dir.record_path(), "{").unwrap();
        let damaged = state_dir.read().unwrap_err().to_string();

        for (text, what) in
            [(missing, "place.json is missing beside raft, raft-3"), (damaged, "place.json is damaged")]
        {
            assert!(text.contains(what) && text.contains("--force-new-cluster"), "{text}");
        }
        let NodeRecord { addresses, .. } = serde_json::from_str(WRITTEN).unwrap();
        let record = state_dir.recover_record(addresses).unwrap();
        assert_eq!(record.stepped_down, 3);
        state_dir.remove_former_logs(&NodeRecord { kept_logs: vec![0], ..record.clone() }).unwrap();
        assert_eq!(state_dir.logs().unwrap().len(), 2);
        state_dir.remove_former_logs(&record).unwrap();
        assert_eq!(state_dir.logs().unwrap(), [3]);
    }

    #[test]
    fn manager_is_locked_only_while_a_secret_is_encrypted() {
        let (_root, state_dir) = new_state_dir();
        std::fs::write(state_dir.record_path(), WRITTEN).unwrap();
        let Stored::Complete(record) = state_dir.read().unwrap() else { panic!("the state is complete") };
        for secret in state_dir.secrets(&record) {
            state_dir.key_store().write(&secret, b"secret").unwrap();
        }
        state_dir.encrypt_secrets(&record, Some(&UnlockKey::generate())).unwrap();
        let encrypted_key = std::fs::read(state_dir.key_store().encrypted_key_path()).unwrap();
        let is_locked_after_restart = || StateDir(KeyStore::at(state_dir.path())).is_locked().unwrap();
        assert!(is_locked_after_restart());

        state_dir.encrypt_secrets(&record, None).unwrap();
        // As after a crash right before this file is removed.
        std::fs::write(state_dir.key_store().encrypted_key_path(), encrypted_key).unwrap();

        assert!(!is_locked_after_restart());
    }

    #[test]
    fn state_is_incomplete_from_begin_until_it_is_marked() {
        let (_root, state_dir) = new_state_dir();
        state_dir.begin().unwrap();
        std::fs::write(state_dir.record_path(), WRITTEN).unwrap();
        assert_eq!(state_dir.read().unwrap(), Stored::Incomplete);

        state_dir.mark_complete().unwrap();
        assert!(matches!(state_dir.read().unwrap(), Stored::Complete(_)));

        state_dir.remove().unwrap();
        assert_eq!(state_dir.read().unwrap(), Stored::Absent);
    }
}
