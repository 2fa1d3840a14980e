//! Secrets on a node's disk: in plaintext, or encrypted until the cluster's unlock key is entered (autolock).
//!
//! This is envelope encryption: files are encrypted with a data key of the node, and only that key with the
//! unlock key. Changing the unlock key therefore replaces one small file, and after a crash at any time each
//! file is either in plaintext or can be decrypted.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use atomic_file::SyncMode;
use file_system::{FileSystem, ignore_not_found};

use crate::unlock_key::UnlockKey;

/// The file with the node's data key, encrypted with the unlock key.
const ENCRYPTED_KEY_FILE: &str = "locked.key";
/// The prefix of encrypted files.
const ENCRYPTED_PREFIX: &[u8] = b"drover sealed 1\n";

/// The store of a node's secrets on disk. Clones share the unlocked data key.
#[derive(Debug, Clone)]
pub struct KeyStore {
    file_system: Arc<dyn FileSystem>,
    dir: PathBuf,
    /// The node's data key, if files are encrypted and the store is unlocked. The lock is held while files
    /// are written.
    data_key: Arc<Mutex<Option<UnlockKey>>>,
}

impl Default for KeyStore {
    fn default() -> Self {
        Self::at(Path::new(""))
    }
}

impl KeyStore {
    /// Creates a store for a directory of a file system.
    pub fn new(file_system: Arc<dyn FileSystem>, dir: &Path) -> Self {
        Self { file_system, dir: dir.to_owned(), data_key: Arc::default() }
    }

    /// Creates a store for a directory of this host.
    pub fn at(dir: &Path) -> Self {
        Self::new(file_system::real(), dir)
    }

    /// Returns the file system, which also holds the other cluster state of the node.
    pub fn file_system(&self) -> &Arc<dyn FileSystem> {
        &self.file_system
    }

    /// Returns the directory, which also contains the node's identity.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Returns `true` if encrypted files can only be read after unlocking.
    pub fn is_locked(&self) -> bool {
        self.data_key().is_none() && self.file_system.exists(&self.encrypted_key_path()).unwrap_or(false)
    }

    /// Returns `true` if a file is encrypted.
    pub fn is_encrypted(&self, path: &Path) -> bool {
        self.file_system.read(path).is_ok_and(|bytes| bytes.starts_with(ENCRYPTED_PREFIX))
    }

    /// Unlocks the store. Returns `false` if the unlock key is wrong.
    pub fn unlock(&self, unlock_key: &UnlockKey) -> io::Result<bool> {
        let encrypted = self.file_system.read(&self.encrypted_key_path())?;
        let data_key =
            unlock_key.decrypt(&encrypted).and_then(|text| String::from_utf8(text).ok()?.parse().ok());
        let is_correct = data_key.is_some();
        if is_correct {
            *self.data_key() = data_key;
        }
        Ok(is_correct)
    }

    /// Drops the data key after the node's directory was removed.
    pub fn clear(&self) {
        *self.data_key() = None;
    }

    /// Reads a file, decrypting it if necessary.
    pub fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        self.read_with(self.data_key().as_ref(), path)
    }

    /// Writes a file atomically, with access for its owner only.
    pub fn write(&self, path: &Path, plaintext: &[u8]) -> io::Result<()> {
        self.write_with(self.data_key().as_ref(), path, plaintext)
    }

    /// Encrypts files, so that the unlock key is required after a restart, or decrypts them permanently if
    /// there is none. Missing files are ignored.
    pub fn set_unlock_key(&self, files: &[PathBuf], unlock_key: Option<&UnlockKey>) -> io::Result<()> {
        let mut key = self.data_key();
        let old_key = key.clone();
        if let Some(unlock_key) = unlock_key {
            let data_key = old_key.clone().unwrap_or_else(UnlockKey::generate);
            self.write_with(
                None,
                &self.encrypted_key_path(),
                &unlock_key.encrypt(data_key.to_string().as_bytes()),
            )?;
            *key = Some(data_key);
        }
        if unlock_key.is_none() && mutant::is_active("lock-removed-before-decryption") {
            ignore_not_found(self.file_system.remove_file(&self.encrypted_key_path()))?;
        }
        let new_key = unlock_key.and(key.as_ref());
        for file in files {
            if self.file_system.exists(file)? {
                self.write_with(new_key, file, &self.read_with(old_key.as_ref(), file)?)?;
            }
        }
        if unlock_key.is_none() {
            *key = None;
            ignore_not_found(self.file_system.remove_file(&self.encrypted_key_path()))?;
        }
        Ok(())
    }

    /// Returns the path of the file with the encrypted data key.
    pub fn encrypted_key_path(&self) -> PathBuf {
        self.dir.join(ENCRYPTED_KEY_FILE)
    }

    fn data_key(&self) -> MutexGuard<'_, Option<UnlockKey>> {
        // Each change is a single assignment, so the value is consistent after a panic.
        self.data_key.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn read_with(&self, key: Option<&UnlockKey>, path: &Path) -> io::Result<Vec<u8>> {
        let bytes = self.file_system.read(path)?;
        let Some(encrypted) = bytes.strip_prefix(ENCRYPTED_PREFIX) else { return Ok(bytes) };
        let plaintext = key.and_then(|key| key.decrypt(encrypted));
        plaintext
            .ok_or_else(|| io::Error::new(ErrorKind::PermissionDenied, "it is encrypted with another key"))
    }

    fn write_with(&self, key: Option<&UnlockKey>, path: &Path, plaintext: &[u8]) -> io::Result<()> {
        let dir = path.parent().ok_or(ErrorKind::InvalidInput)?;
        self.file_system.create_dir_all(dir, 0o777)?;
        // The temporary file of earlier versions: a crash may have left a secret in it.
        ignore_not_found(self.file_system.remove_file(&path.with_extension("part")))?;
        let contents: &[u8] = match key {
            Some(key) => &[ENCRYPTED_PREFIX, &key.encrypt(plaintext)].concat(),
            None => plaintext,
        };
        atomic_file::replace_in(&*self.file_system, path, contents, 0o600, SyncMode::FileAndDirectory)
            .map_err(|error| error.source)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn holds(path: &Path, text: &[u8]) -> bool {
        std::fs::read(path).unwrap().windows(text.len()).any(|window| window == text)
    }

    #[test]
    fn sealed_files_ask_for_the_key_after_a_restart() {
        let dir = tempfile::tempdir().unwrap();
        let files = ["a.key", "b.key", "none.key"].map(|name| dir.path().join(name));
        let (first, second) = (UnlockKey::generate(), UnlockKey::generate());
        let key_store = KeyStore::at(dir.path());
        key_store.write(&files[0], b"secret").unwrap();
        key_store.write(&files[1], b"secret").unwrap();
        assert!(!key_store.is_locked() && holds(&files[0], b"secret"));

        key_store.set_unlock_key(&files, Some(&first)).unwrap();
        key_store.set_unlock_key(&files, Some(&second)).unwrap();
        key_store.write(&files[1], b"renewed").unwrap();

        assert!(!holds(&files[0], b"secret") && !holds(&files[1], b"renewed") && !files[2].exists());
        assert!(!key_store.is_locked(), "who locked it can go on");
        let restarted = KeyStore::at(dir.path());
        assert!(restarted.is_locked());
        assert_eq!(restarted.read(&files[0]).unwrap_err().kind(), ErrorKind::PermissionDenied);
        assert!(!restarted.unlock(&first).unwrap(), "the former key is of no use");
        assert!(restarted.unlock(&second).unwrap() && !restarted.is_locked());
        assert_eq!(restarted.read(&files[0]).unwrap(), b"secret");
        assert_eq!(restarted.read(&files[1]).unwrap(), b"renewed");

        restarted.set_unlock_key(&files, None).unwrap();

        assert!(holds(&files[0], b"secret") && holds(&files[1], b"renewed"));
        assert!(!KeyStore::at(dir.path()).is_locked());
    }

    /// The crash happens between writing the encrypted data key and the files, or between two files.
    #[test]
    fn a_crash_in_the_middle_loses_nothing() {
        let dir = tempfile::tempdir().unwrap();
        let files = ["a.key", "b.key"].map(|name| dir.path().join(name));
        let unlock_key = UnlockKey::generate();
        let key_store = KeyStore::at(dir.path());
        key_store.write(&files[0], b"one").unwrap();
        key_store.write(&files[1], b"two").unwrap();

        key_store.set_unlock_key(&files[..1], Some(&unlock_key)).unwrap();
        let restarted = KeyStore::at(dir.path());
        assert!(restarted.unlock(&unlock_key).unwrap());

        assert_eq!(restarted.read(&files[0]).unwrap(), b"one");
        assert_eq!(restarted.read(&files[1]).unwrap(), b"two");
    }

    #[test]
    fn an_unlock_key_is_read_as_it_is_printed() {
        let key = UnlockKey::generate();
        let text = key.to_string();

        assert!(text.starts_with("SWMKEY-1-") && text.len() == 9 + 43, "{text}");
        assert!(text.parse() == Ok(key));
        for wrong in ["", "SWMKEY-1-", "SWMKEY-1-abc", &text[9..], &format!("{text}A")] {
            assert_eq!(wrong.parse::<UnlockKey>(), Err(crate::InvalidUnlockKey), "{wrong}");
        }
    }
}
