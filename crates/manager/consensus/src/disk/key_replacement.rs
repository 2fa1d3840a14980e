//! Replacement of the data key.
//!
//! The new key is stored beside the former one, the log continues in a segment with it, and all other files are encrypted
//! again, each atomically. Only then is the former key removed. After a crash at any step, each file can be read with one
//! of the stored keys, and the next start completes the replacement.
//!
//! Existing files cannot keep the former key until they are compacted: one of them has the entry with the unlock key.

use std::path::Path;

use super::encryption::{DataKey, KeyVersion};
use super::file::Directory;
use super::segment::{self, Content, Tail};
use super::store::Store;
use super::{Error, snapshot_file};

/// The segment that is being encrypted again.
const TEMPORARY_FILE: &str = "segment.tmp";

impl Store {
    /// Stores a new data key. After an error, the store can be used as before; otherwise
    /// [`use_new_key`](Self::use_new_key) must follow.
    pub fn add_new_key(&mut self) -> Result<(), Error> {
        if !self.has_room() {
            return Err(Error::Full { path: self.snapshots.dir.path.clone() });
        }
        self.remove_former_key()?;
        self.snapshots.key_mut().add_next(&self.snapshots.dir, &self.key_store)
    }

    /// Continues the log with the new key. As with an append, a full disk is to be retried, and after any other error the
    /// store must be opened again.
    pub fn use_new_key(&mut self) -> Result<(), Error> {
        self.wal.change_key(&self.snapshots.key())
    }

    /// Encrypts the files that use the former key again, and removes it. After an error, the store can be used as before.
    pub fn remove_former_key(&mut self) -> Result<(), Error> {
        let (dir, mut key) = (&self.snapshots.dir, self.snapshots.key_mut());
        if !key.has_former() {
            return Ok(());
        }
        for path in self.wal.finished_segments() {
            reencrypt_segment(dir, path, &key)?;
        }
        for (_, path) in snapshot_file::list(dir)? {
            snapshot_file::reencrypt(dir, &path, &key)?;
        }
        key.remove_former(dir, &self.key_store)
    }
}

fn reencrypt_segment(dir: &Directory, path: &Path, key: &DataKey) -> Result<(), Error> {
    // The outcome of its removal was unknown.
    if !dir.exists(path)? {
        return Ok(());
    }
    let Content { frames, end, tail, key_age } = segment::read(&dir.read(path)?, key)
        .map_err(|damage| Error::damaged_log(path, damage.to_string()))?;
    if key_age == KeyVersion::Current {
        return Ok(());
    }
    if tail != Tail::None {
        return Err(Error::damaged_log(path, format!("byte {end} should start a frame")));
    }
    let temporary_path = dir.path.join(TEMPORARY_FILE);
    let replaced = dir.create(&temporary_path).and_then(|mut file| {
        file.write(&segment::encode(&frames, key), 0)?;
        file.sync()?;
        file.rename(path)
    });
    if replaced.is_err() {
        // It would occupy the space that the log needs.
        let _ = dir.remove(&temporary_path);
    }
    replaced
}
