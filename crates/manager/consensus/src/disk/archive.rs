//! Archives files and directories that are no longer used, but may contain entries that no other manager has.

use std::io;
use std::path::{Path, PathBuf};

use file_system::FileSystem;
use identity::KeyStore;

/// Renames the directory of a manager that another one removed with `ForceNewCluster`, and adds the encrypted key that
/// unlocks it.
pub(crate) fn archive(dir: &Path, key_store: &KeyStore) -> io::Result<()> {
    // Without this copy, the log can be read until the key store's own file is removed.
    if let Err(error) = link_lock(dir, key_store) {
        tracing::error!(%error, lock = %key_store.encrypted_key_path().display(), "copy this file to the former log, which it unlocks");
    }
    let path = rename(&**key_store.file_system(), dir).inspect_err(|error| {
        tracing::error!(%error, path = %dir.display(), "the former log could not be archived: it stays where it is");
    })?;
    tracing::warn!(
        path = %path.display(),
        "another manager formed a new cluster with --force-new-cluster, without this one; its former log is archived"
    );
    Ok(())
}

fn link_lock(dir: &Path, key_store: &KeyStore) -> io::Result<()> {
    let lock = key_store.encrypted_key_path();
    let file_system = key_store.file_system();
    if !file_system.exists(&lock)? {
        return Ok(());
    }
    // A link is better than a copy, for which the disk may be too full.
    match file_system.link_or_copy(&lock, &dir.join(lock.file_name().unwrap_or_default())) {
        Err(error) if error.kind() == io::ErrorKind::AlreadyExists => {}
        linked => linked?,
    }
    file_system.sync_dir(dir)
}

fn rename(file_system: &dyn FileSystem, dir: &Path) -> io::Result<PathBuf> {
    let path = unused_name(file_system, dir, "former")?;
    file_system.rename(dir, &path)?;
    file_system.sync_dir(path.parent().ok_or(io::ErrorKind::InvalidInput)?)?;
    Ok(path)
}

/// Returns the first unused path beside `path` with a name such as `NAME.SUFFIX-1`.
pub(super) fn unused_name(file_system: &dyn FileSystem, path: &Path, suffix: &str) -> io::Result<PathBuf> {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    for number in 1_u64.. {
        let candidate = path.with_file_name(format!("{name}.{suffix}-{number}"));
        if !file_system.exists(&candidate)? {
            return Ok(candidate);
        }
    }
    unreachable!("no folder holds that many files")
}

#[cfg(test)]
mod tests {
    use std::fs;

    use file_system::{SimulatedFileSystem, Unsynced};

    use super::*;

    #[test]
    fn each_former_log_is_kept_with_the_lock_of_its_time() {
        let root = tempfile::tempdir().unwrap();
        let dir = root.path().join("raft");
        let key_store = KeyStore::at(root.path());
        for content in ["first", "second"] {
            fs::create_dir(&dir).unwrap();
            fs::write(dir.join("log"), content).unwrap();
            // The key store replaces the file as well.
            let _ = fs::remove_file(key_store.encrypted_key_path());
            fs::write(key_store.encrypted_key_path(), content).unwrap();

            archive(&dir, &key_store).unwrap();

            assert!(!dir.exists());
        }
        let lock = key_store.encrypted_key_path().file_name().unwrap().to_owned();
        for (former_name, content) in [("raft.former-1", "first"), ("raft.former-2", "second")] {
            let former_dir = root.path().join(former_name);
            assert_eq!(fs::read_to_string(former_dir.join("log")).unwrap(), content);
            assert_eq!(fs::read_to_string(former_dir.join(&lock)).unwrap(), content);
        }
    }

    #[test]
    fn lock_of_a_former_log_survives_a_power_loss() {
        let disk = SimulatedFileSystem::new(0);
        disk.install_dir(Path::new("/raft"));
        let key_store = KeyStore::new(disk.handle(), Path::new("/"));
        key_store.write(&key_store.encrypted_key_path(), b"lock").unwrap();

        archive(Path::new("/raft"), &key_store).unwrap();
        disk.power_loss_with(Unsynced::Dropped);

        assert_eq!(disk.files()[Path::new("/raft.former-1/locked.key")], b"lock");
    }

    #[test]
    fn log_is_kept_although_its_lock_cannot_be() {
        let root = tempfile::tempdir().unwrap();
        let dir = root.path().join("raft");
        let key_store = KeyStore::at(root.path());
        fs::create_dir(&dir).unwrap();
        fs::create_dir(key_store.encrypted_key_path()).unwrap();

        archive(&dir, &key_store).unwrap();

        assert!(!dir.exists() && root.path().join("raft.former-1").exists());
    }
}
