//! Secrets on a node's disk: in plaintext, or encrypted until the cluster's unlock key is entered (autolock).
//!
//! This is envelope encryption: files are encrypted with a key of the node, and only that key with the unlock key. Each
//! unlock key gets a new node key, which a former unlock key and a former copy of the directory do not reveal. Until all
//! files use it, the former node keys are stored with it: after a crash at any time, each file can be read.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use file_system::atomic::SyncMode;
use file_system::{FileSystem, ignore_not_found};

use crate::unlock_key::UnlockKey;

/// The file with the node keys, one per line, encrypted with the unlock key.
const ENCRYPTED_KEY_FILE: &str = "locked.key";
/// The prefix of encrypted files.
const ENCRYPTED_PREFIX: &[u8] = b"drover sealed 1\n";

/// The store of a node's secrets on disk. Clones share the unlocked node keys.
#[derive(Debug, Clone)]
pub struct KeyStore {
    file_system: Arc<dyn FileSystem>,
    dir: PathBuf,
    /// The node keys, if files are encrypted and the store is unlocked. Files are written with the first one, while the
    /// lock is held.
    node_keys: Arc<Mutex<Vec<UnlockKey>>>,
}

impl Default for KeyStore {
    fn default() -> Self {
        Self::at(Path::new(""))
    }
}

impl KeyStore {
    /// Creates a store for a directory of a file system.
    pub fn new(file_system: Arc<dyn FileSystem>, dir: &Path) -> Self {
        Self { file_system, dir: dir.to_owned(), node_keys: Arc::default() }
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
    pub fn is_locked(&self) -> io::Result<bool> {
        Ok(self.node_keys().is_empty() && self.file_system.exists(&self.encrypted_key_path())?)
    }

    /// Returns `true` if a file exists and is encrypted.
    pub fn is_encrypted(&self, path: &Path) -> io::Result<bool> {
        match self.file_system.read(path) {
            Ok(bytes) => Ok(bytes.starts_with(ENCRYPTED_PREFIX)),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
            Err(error) => Err(error),
        }
    }

    /// Unlocks the store. Returns `false` if the unlock key is wrong.
    pub fn unlock(&self, unlock_key: &UnlockKey) -> io::Result<bool> {
        let encrypted = self.file_system.read(&self.encrypted_key_path())?;
        let parse = |text| String::from_utf8(text).ok()?.lines().map(|line| line.parse().ok()).collect();
        let Some(keys) = unlock_key.decrypt(&encrypted).and_then(parse) else { return Ok(false) };
        *self.node_keys() = keys;
        Ok(true)
    }

    /// Drops the node keys after the node's directory was removed.
    pub fn clear(&self) {
        self.node_keys().clear();
    }

    /// Reads a file, decrypting it if necessary.
    pub fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        self.read_with(&self.node_keys(), path)
    }

    /// Writes a file atomically, with access for its owner only.
    pub fn write(&self, path: &Path, plaintext: &[u8]) -> io::Result<()> {
        self.write_with(self.node_keys().first(), path, plaintext)
    }

    /// Encrypts files with a new node key, so that the unlock key is required after a restart, or decrypts them
    /// permanently if there is none. Missing files are ignored; encrypted files that are not named become unreadable.
    pub fn set_unlock_key(&self, files: &[PathBuf], unlock_key: Option<&UnlockKey>) -> io::Result<()> {
        let mut keys = self.node_keys();
        let Some(unlock_key) = unlock_key else {
            self.rewrite(files, &keys, None)?;
            keys.clear();
            return ignore_not_found(self.file_system.remove_file(&self.encrypted_key_path()));
        };
        let with_new_key = [&[UnlockKey::generate()], keys.as_slice()].concat();
        self.save_node_keys(&with_new_key, unlock_key)?;
        *keys = with_new_key;
        self.rewrite(files, &keys, keys.first())?;
        if keys.len() > 1 {
            self.save_node_keys(&keys[..1], unlock_key)?;
            keys.truncate(1);
        }
        Ok(())
    }

    /// Returns the path of the file with the encrypted node keys.
    pub fn encrypted_key_path(&self) -> PathBuf {
        self.dir.join(ENCRYPTED_KEY_FILE)
    }

    fn node_keys(&self) -> MutexGuard<'_, Vec<UnlockKey>> {
        // Each change is a single call, so the value is consistent after a panic.
        self.node_keys.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn save_node_keys(&self, keys: &[UnlockKey], unlock_key: &UnlockKey) -> io::Result<()> {
        let lines: Vec<String> = keys.iter().map(UnlockKey::to_string).collect();
        self.write_with(None, &self.encrypted_key_path(), &unlock_key.encrypt(lines.join("\n").as_bytes()))
    }

    fn rewrite(&self, files: &[PathBuf], keys: &[UnlockKey], new_key: Option<&UnlockKey>) -> io::Result<()> {
        for file in files {
            if self.file_system.exists(file)? {
                self.write_with(new_key, file, &self.read_with(keys, file)?)?;
            }
        }
        Ok(())
    }

    fn read_with(&self, keys: &[UnlockKey], path: &Path) -> io::Result<Vec<u8>> {
        let bytes = self.file_system.read(path)?;
        let Some(encrypted) = bytes.strip_prefix(ENCRYPTED_PREFIX) else { return Ok(bytes) };
        let plaintext = keys.iter().find_map(|key| key.decrypt(encrypted));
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
        file_system::atomic::replace_in(&*self.file_system, path, contents, 0o600, SyncMode::FileAndDirectory)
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
    fn sealed_files_need_the_unlock_key_after_a_restart() {
        let dir = tempfile::tempdir().unwrap();
        let files = ["a.key", "b.key", "none.key"].map(|name| dir.path().join(name));
        let (first, second) = (UnlockKey::generate(), UnlockKey::generate());
        let key_store = KeyStore::at(dir.path());
        key_store.write(&files[0], b"secret").unwrap();
        key_store.write(&files[1], b"secret").unwrap();
        assert!(!key_store.is_locked().unwrap() && holds(&files[0], b"secret"));

        key_store.set_unlock_key(&files, Some(&first)).unwrap();
        key_store.set_unlock_key(&files, Some(&second)).unwrap();
        key_store.write(&files[1], b"renewed").unwrap();

        assert!(!holds(&files[0], b"secret") && !holds(&files[1], b"renewed") && !files[2].exists());
        assert!(!key_store.is_locked().unwrap(), "who locked it can go on");
        let restarted = KeyStore::at(dir.path());
        assert!(restarted.is_locked().unwrap());
        assert_eq!(restarted.read(&files[0]).unwrap_err().kind(), ErrorKind::PermissionDenied);
        assert!(!restarted.unlock(&first).unwrap(), "the former key is of no use");
        assert!(restarted.unlock(&second).unwrap() && !restarted.is_locked().unwrap());
        assert_eq!(restarted.read(&files[0]).unwrap(), b"secret");
        assert_eq!(restarted.read(&files[1]).unwrap(), b"renewed");

        restarted.set_unlock_key(&files, None).unwrap();

        assert!(holds(&files[0], b"secret") && holds(&files[1], b"renewed"));
        assert!(!KeyStore::at(dir.path()).is_locked().unwrap());
    }

    #[test]
    fn former_copy_and_its_unlock_key_do_not_decrypt_later_files() {
        let (dir, copy) = (tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap());
        let files = [dir.path().join("a.key")];
        let (key_store, copied) = (KeyStore::at(dir.path()), KeyStore::at(copy.path()));
        let first = UnlockKey::generate();
        key_store.write(&files[0], b"secret").unwrap();
        key_store.set_unlock_key(&files, Some(&first)).unwrap();
        std::fs::copy(key_store.encrypted_key_path(), copied.encrypted_key_path()).unwrap();
        assert!(copied.unlock(&first).unwrap() && copied.read(&files[0]).is_ok());

        key_store.set_unlock_key(&files, Some(&UnlockKey::generate())).unwrap();

        assert_eq!(copied.read(&files[0]).unwrap_err().kind(), ErrorKind::PermissionDenied);
        assert_eq!(key_store.node_keys().len(), 1, "earlier releases read a single key");
    }

    #[test]
    fn unreadable_file_is_an_error_and_no_answer() {
        let dir = tempfile::tempdir().unwrap();
        let key_store = KeyStore::at(dir.path());
        let path = key_store.encrypted_key_path();

        std::os::unix::fs::symlink(&path, &path).unwrap();

        assert!(key_store.is_locked().is_err() && key_store.is_encrypted(&path).is_err());
    }

    /// The crash happens between writing the encrypted node key and the files, or between two files.
    #[test]
    fn crash_during_a_key_change_loses_no_data() {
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
    fn unlock_key_round_trips() {
        let key = UnlockKey::generate();
        let text = key.to_string();

        assert!(text.starts_with("SWMKEY-1-") && text.len() == 9 + 43, "{text}");
        assert!(text.parse() == Ok(key));
        for wrong in ["", "SWMKEY-1-", "SWMKEY-1-abc", &text[9..], &format!("{text}A")] {
            assert_eq!(wrong.parse::<UnlockKey>(), Err(crate::InvalidUnlockKey), "{wrong}");
        }
    }
}
