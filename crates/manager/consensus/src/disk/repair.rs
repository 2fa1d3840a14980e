//! Repair of a directory with a damaged log, for a manager that continues alone.

use std::path::{Path, PathBuf};

use identity::KeyStore;

use super::archive::unused_name;
use super::encryption::DataKey;
use super::file::Directory;
use super::segment::{self, Content, Tail};
use super::store::{create_log, lock_directory};
use super::wal::{self, Wal, replay};
use super::{Error, numbered_files, snapshot_file};

/// Truncates the log before its first damaged frame. The damaged files are kept under other names.
///
/// Changes that were acknowledged are lost with it, so that only an operator can ask for this.
pub(crate) fn repair(
    dir: &Path,
    key_store: &KeyStore,
    raft_id: u64,
    segment_bytes: usize,
) -> Result<(), Error> {
    let dir = &Directory::new(key_store.file_system(), dir);
    let (_lock, key) = lock_directory(dir, key_store)?;
    while let Err(Error::DamagedLog { path, what }) = replay(dir, raft_id, &key) {
        truncate(dir, &path, &what, &key)?;
    }
    if !Wal::exists(dir)?
        && let Some((_, path)) = snapshot_file::list(dir)?.pop()
    {
        let (meta, _) = snapshot_file::read(dir, &path, &key)?;
        create_log(dir, raft_id, &key, segment_bytes, meta.position)?;
    }
    Ok(())
}

/// Truncates the log before the damage in one file. After a crash in between, the repair can be repeated.
fn truncate(dir: &Directory, damaged: &Path, damage: &str, key: &DataKey) -> Result<(), Error> {
    let files = numbered_files::numbered(dir, wal::PREFIX)?;
    let mut has_later = false;
    for (_, later) in files.iter().rev().take_while(|(_, path)| path != damaged) {
        rename_aside(dir, later)?;
        has_later = true;
    }
    if has_later {
        // The damaged file is the last one now, of which a torn end is allowed.
        return dir.sync();
    }
    let bytes = dir.read(damaged)?;
    match segment::read(&bytes, key) {
        Ok(Content { tail: Tail::Damaged(_), end, .. }) => {
            let copy_path = name_aside(dir, damaged)?;
            let copy = dir.create(&copy_path)?;
            copy.write(&bytes, 0)?;
            copy.sync()?;
            dir.sync()?;
            dir.open(damaged)?.truncate(end as u64)?;
            tracing::warn!(path = %damaged.display(), kept = %copy_path.display(), damage, "the log was cut before its damage");
        }
        Ok(_) | Err(_) => rename_aside(dir, damaged)?,
    }
    dir.sync()
}

fn name_aside(dir: &Directory, path: &Path) -> Result<PathBuf, Error> {
    unused_name(&*dir.file_system, path, "damaged").map_err(Error::io("inspect", &dir.path))
}

fn rename_aside(dir: &Directory, path: &Path) -> Result<(), Error> {
    let new_path = name_aside(dir, path)?;
    dir.open(path)?.rename(&new_path)?;
    tracing::warn!(path = %path.display(), kept = %new_path.display(), "a file is no longer part of the log");
    Ok(())
}
