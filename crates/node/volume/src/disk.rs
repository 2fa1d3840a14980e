//! The on-disk format of volumes: one directory each, with `_data` and `volume.json`.
//!
//! Creation and removal are atomic: a directory is prepared under a temporary name, which no volume can have, and
//! then renamed; before its removal it is renamed back to a temporary name. Temporary directories that are left after
//! a crash are removed at the next start.

use std::collections::BTreeMap;
use std::fs::{self, DirBuilder, File, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use atomic_file::SyncMode;
use serde::{Deserialize, Serialize};

use crate::{Error, Volume, name, options};

const DATA: &str = "_data";
const METADATA: &str = "volume.json";
/// A marker file that exists while a new volume is being populated.
const POPULATING: &str = "filling";
const DRAFT_PREFIX: &str = ".draft-";
const TRASH_PREFIX: &str = ".trash-";

/// The metadata of a volume, stored as `volume.json`.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Metadata {
    created_unix_s: u64,
    labels: BTreeMap<String, String>,
    options: BTreeMap<String, String>,
}

/// The directory that contains all volumes.
#[derive(Debug)]
pub(crate) struct Disk {
    root: PathBuf,
}

impl Disk {
    /// Opens the directory, creating it if necessary, and removes temporary directories left by a crash.
    pub(crate) fn open(root: &Path) -> Result<Disk, Error> {
        // Not accessible to other users: containers access volumes through their mounts, not through this path.
        DirBuilder::new().recursive(true).mode(0o700).create(root).map_err(Error::file("create", root))?;
        let disk = Disk { root: root.to_owned() };
        for file_name in disk.file_names()? {
            if file_name.starts_with(DRAFT_PREFIX) || file_name.starts_with(TRASH_PREFIX) {
                let path = root.join(&file_name);
                if let Err(error) = remove_directory(&path) {
                    tracing::warn!(%error, "failed to remove a temporary volume directory");
                }
            }
        }
        Ok(disk)
    }

    /// Reads a volume. Returns `None` if it has no directory for its contents.
    ///
    /// A directory created by hand is a volume without labels, whose creation time is the directory's modification
    /// time.
    pub(crate) fn read(&self, name: &str) -> Result<Option<Volume>, Error> {
        let mount_point = self.mount_point(name);
        if name::check(name).is_err() || !(options::is_mounted(&mount_point)? || mount_point.is_dir()) {
            return Ok(None);
        }
        let path = self.root.join(name).join(METADATA);
        let metadata = match fs::read(&path) {
            Ok(bytes) => format_version::record::parse(&bytes)
                .map_err(|error| Error::unreadable(name, &path, error.into()))?,
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                let modified = fs::metadata(&mount_point).and_then(|found| found.modified());
                let modified = modified.map_err(|error| Error::unreadable(name, &mount_point, error))?;
                let metadata = Metadata {
                    created_unix_s: unix_seconds(modified),
                    labels: BTreeMap::new(),
                    options: BTreeMap::new(),
                };
                if let Err(error) = write_metadata(&path, &metadata) {
                    // The volume can be used nevertheless, for example on a full disk.
                    tracing::warn!(%error, "failed to write the metadata of a volume");
                }
                metadata
            }
            Err(error) => return Err(Error::unreadable(name, &path, error)),
        };
        Ok(Some(self.volume(name, metadata)))
    }

    /// Creates the directory of a new volume.
    pub(crate) fn create(
        &self,
        name: &str,
        labels: BTreeMap<String, String>,
        options: BTreeMap<String, String>,
    ) -> Result<Volume, Error> {
        let created_unix_s = unix_seconds(SystemTime::now());
        let draft = self.root.join(format!("{DRAFT_PREFIX}{}", name::random_name()));
        let metadata = Metadata { created_unix_s, labels, options };
        let result = create_directory(&draft, &metadata).and_then(|()| {
            let dir = self.root.join(name);
            // A directory without `_data` is not a volume. It is replaced if it is empty.
            let _ = fs::remove_dir(&dir);
            fs::rename(&draft, &dir).map_err(Error::file("create", &dir))
        });
        if let Err(error) = result {
            let _ = remove_directory(&draft);
            return Err(error);
        }
        self.sync()?;
        Ok(self.volume(name, metadata))
    }

    fn volume(&self, name: &str, metadata: Metadata) -> Volume {
        let Metadata { created_unix_s, labels, options } = metadata;
        let created = SystemTime::UNIX_EPOCH.checked_add(Duration::from_secs(created_unix_s));
        Volume {
            name: name.to_owned(),
            options,
            labels,
            created: created.unwrap_or(SystemTime::UNIX_EPOCH),
            mount_point: self.mount_point(name),
        }
    }

    /// Atomically renames a volume's directory to a temporary name, and returns that path for removal.
    pub(crate) fn move_to_trash(&self, name: &str) -> Result<Option<PathBuf>, Error> {
        let dir = self.root.join(name);
        let trash = self.root.join(format!("{TRASH_PREFIX}{}", name::random_name()));
        match fs::rename(&dir, &trash) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            result => result.map_err(Error::file("remove", &dir))?,
        }
        self.sync()?;
        Ok(Some(trash))
    }

    pub(crate) fn mount_point(&self, name: &str) -> PathBuf {
        self.root.join(name).join(DATA)
    }

    /// Returns `true` if the first population of the volume was started but not completed.
    pub(crate) fn is_populating(&self, name: &str) -> bool {
        self.root.join(name).join(POPULATING).exists()
    }

    pub(crate) fn begin_populating(&self, name: &str) -> Result<(), Error> {
        let path = self.root.join(name).join(POPULATING);
        fs::write(&path, "").map_err(Error::file("write", &path))
    }

    pub(crate) fn end_populating(&self, name: &str) -> Result<(), Error> {
        let path = self.root.join(name).join(POPULATING);
        fs::remove_file(&path).map_err(Error::file("remove", &path))
    }

    /// Returns the names of all files in the directory. Most of them are volumes.
    pub(crate) fn file_names(&self) -> Result<Vec<String>, Error> {
        let to_error = Error::file("list", &self.root);
        let mut names = Vec::new();
        for entry in fs::read_dir(&self.root).map_err(&to_error)? {
            names.extend(entry.map_err(&to_error)?.file_name().into_string());
        }
        names.sort();
        Ok(names)
    }

    fn sync(&self) -> Result<(), Error> {
        File::open(&self.root).and_then(|root| root.sync_all()).map_err(Error::file("sync", &self.root))
    }
}

fn create_directory(dir: &Path, metadata: &Metadata) -> Result<(), Error> {
    let data = dir.join(DATA);
    for (path, mode) in [(dir, 0o711), (&*data, 0o755)] {
        let result =
            fs::create_dir(path).and_then(|()| fs::set_permissions(path, Permissions::from_mode(mode)));
        result.map_err(Error::file("create", path))?;
    }
    write_metadata(&dir.join(METADATA), metadata)
}

fn write_metadata(path: &Path, metadata: &Metadata) -> Result<(), Error> {
    let text = serde_json::to_vec(metadata).map_err(|error| Error::file("write", path)(error.into()))?;
    atomic_file::replace(path, &text, 0o666, SyncMode::File)
        .map_err(|error| Error::file("write", path)(error.source))
}

/// Removes a directory recursively; succeeds if it does not exist.
pub(crate) fn remove_directory(path: &Path) -> Result<(), Error> {
    match fs::remove_dir_all(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        result => result.map_err(Error::file("remove", path)),
    }
}

fn unix_seconds(time: SystemTime) -> u64 {
    time.duration_since(SystemTime::UNIX_EPOCH).map_or(0, |since| since.as_secs())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn impossible_creation_time_is_replaced() {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir_all(dir.path().join("data/_data")).unwrap();
        let metadata = format!(r#"{{"created_unix_s":{},"labels":{{}},"options":{{}}}}"#, u64::MAX);
        fs::write(dir.path().join("data/volume.json"), metadata).unwrap();

        let volume = Disk::open(dir.path()).unwrap().read("data").unwrap().unwrap();

        assert_eq!(volume.created, SystemTime::UNIX_EPOCH);
    }
}
