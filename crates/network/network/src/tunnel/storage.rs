//! What the tunnel keeps across a reboot: a file `GENERATION.key` with 32 bytes per private key, and the file `phase`.

use std::collections::BTreeMap;
use std::fs::{self, DirBuilder, File};
use std::io::ErrorKind;
use std::os::unix::fs::DirBuilderExt;
use std::path::PathBuf;

use file_system::atomic::SyncMode;

use crate::tunnel::{Error, Key, Phase};

const PHASE_FILE: &str = "phase";

#[derive(Debug)]
pub(crate) struct Storage {
    pub(crate) directory: PathBuf,
}

impl Storage {
    /// Returns the stored phase. One that cannot be read counts as the strictest.
    pub(crate) fn phase(&self) -> Option<Phase> {
        match fs::read_to_string(self.directory.join(PHASE_FILE)).as_deref() {
            Err(error) if error.kind() == ErrorKind::NotFound => None,
            Ok("prepared") => Some(Phase::Prepared),
            Ok("sending") => Some(Phase::Sending),
            Ok(_) | Err(_) => Some(Phase::Enforced),
        }
    }

    pub(crate) fn set_phase(&self, phase: Phase) -> Result<(), Error> {
        let name = match phase {
            Phase::Prepared => "prepared",
            Phase::Sending => "sending",
            Phase::Enforced => "enforced",
        };
        if self.phase() == Some(phase) { Ok(()) } else { self.write(PHASE_FILE, name.as_bytes()) }
    }

    /// Returns the private key of a generation, which is made if it is missing or damaged.
    pub(crate) fn private_key(&self, generation: u64) -> Result<Key, Error> {
        let name = format!("{generation}.key");
        let path = self.directory.join(&name);
        match fs::read(&path).map(Key::try_from) {
            Ok(Ok(key)) => Ok(key),
            Err(error) if error.kind() != ErrorKind::NotFound => Err(Error::file("read", path)(error)),
            Ok(Err(_)) | Err(_) => {
                let key: Key = rand::random();
                self.write(&name, &key).map(|()| key)
            }
        }
    }

    /// Returns the public keys by generation.
    pub(crate) fn public_keys(&self) -> BTreeMap<u64, Key> {
        let public_key = |path| Some(userspace_wireguard::public_key(&fs::read(path).ok()?.try_into().ok()?));
        self.key_files().filter_map(|(generation, path)| Some((generation, public_key(path)?))).collect()
    }

    /// Keeps exactly the keys of these generations.
    pub(crate) fn set_generations(&self, generations: &[u64]) -> Result<(), Error> {
        for (_, path) in self.key_files().filter(|(generation, _)| !generations.contains(generation)) {
            fs::remove_file(&path).map_err(Error::file("remove", &path))?;
        }
        generations.iter().try_for_each(|generation| self.private_key(*generation).map(drop))
    }

    /// Removes everything; idempotent.
    pub(crate) fn remove(&self) -> Result<(), Error> {
        file_system::ignore_not_found(fs::remove_dir_all(&self.directory))
            .map_err(Error::file("remove", &self.directory))
    }

    fn key_files(&self) -> impl Iterator<Item = (u64, PathBuf)> {
        let entries = fs::read_dir(&self.directory).into_iter().flatten().flatten();
        entries.filter_map(|entry| {
            Some((entry.file_name().to_str()?.strip_suffix(".key")?.parse().ok()?, entry.path()))
        })
    }

    fn write(&self, name: &str, contents: &[u8]) -> Result<(), Error> {
        if !self.directory.exists() {
            let created = DirBuilder::new().mode(0o700).create(&self.directory);
            let synced = created.and_then(|()| File::open(self.directory.join(".."))?.sync_all());
            synced.map_err(Error::file("create", &self.directory))?;
        }
        file_system::atomic::replace(&self.directory.join(name), contents, 0o600, SyncMode::FileAndDirectory)
            .map_err(|error| Error::file("write", error.path)(error.source))
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;

    #[test]
    fn keys_are_private_and_last_as_long_as_their_generation() {
        let parent = tempfile::tempdir().unwrap();
        let storage = Storage { directory: parent.path().join("tunnel") };
        storage.set_generations(&[1, 2]).unwrap();
        let keys = storage.public_keys();

        storage.set_generations(&[2]).unwrap();

        assert_ne!(keys[&1], keys[&2]);
        assert_eq!(storage.public_keys(), [(2, keys[&2])].into());
        assert_eq!(
            fs::metadata(storage.directory.join("2.key")).unwrap().permissions().mode() & 0o777,
            0o600
        );
    }

    #[test]
    fn damaged_key_is_replaced_and_damaged_phase_is_the_strictest() {
        let directory = tempfile::tempdir().unwrap();
        let storage = Storage { directory: directory.path().to_owned() };
        assert_eq!(storage.phase(), None);

        for name in ["1.key", PHASE_FILE] {
            fs::write(storage.directory.join(name), "").unwrap();
        }

        assert_eq!(storage.private_key(1).unwrap(), storage.private_key(1).unwrap());
        assert_eq!(storage.phase(), Some(Phase::Enforced));
    }
}
