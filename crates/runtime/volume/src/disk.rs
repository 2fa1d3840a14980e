//! The on-disk format of volumes: one directory each, with `_data`, `volume.json` and `id`.
//!
//! Creation and removal are atomic: a directory is prepared under a temporary name, which no volume can have, and
//! then renamed; before its removal it is renamed back to a temporary name. Temporary directories that are left after
//! a crash are removed at the next start.

use std::collections::BTreeMap;
use std::fs::{self, DirBuilder, File, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use file_system::atomic::SyncMode;
use model::{VolumeContent, VolumeId};
use nix::fcntl::{AT_FDCWD, RenameFlags, renameat2};
use serde::{Deserialize, Serialize};

use crate::delivery::manifest;
use crate::identity::Identity;
use crate::{Error, Volume, identity, name, options};

pub(crate) const DATA: &str = "_data";
const METADATA: &str = "volume.json";
/// A marker file that exists while a new volume is being populated.
const POPULATING: &str = "filling";
/// A file with the source of a delivery, which exists while the volume has only some of its files.
const DELIVERING: &str = "delivering";
/// A record that only format 6 has written.
const SOLE_USER: &str = "sole-user.json";
/// A marker file of the volumes that are reported to the cluster.
const REPORTED: &str = "reported";
const STAGING_PREFIX: &str = ".draft-";
const TRASH_PREFIX: &str = ".trash-";

/// The metadata of a volume, stored as `volume.json`.
#[derive(Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Metadata {
    created_unix_s: u64,
    labels: BTreeMap<String, String>,
    options: BTreeMap<String, String>,
}

/// The properties of a volume that is being created.
pub(crate) struct NewVolume<'a> {
    pub name: &'a str,
    pub id: Option<VolumeId>,
    pub labels: BTreeMap<String, String>,
    pub options: BTreeMap<String, String>,
}

/// A temporary directory, in which a volume or its new content is prepared. What is left of it is removed on drop.
#[derive(Debug)]
pub struct StagingDir {
    path: PathBuf,
}

impl StagingDir {
    /// Treats an existing directory as prepared, without ever removing it.
    pub(crate) fn existing(path: PathBuf) -> std::mem::ManuallyDrop<Self> {
        std::mem::ManuallyDrop::new(Self { path })
    }

    pub fn data(&self) -> PathBuf {
        self.path.join(DATA)
    }
}

impl Drop for StagingDir {
    fn drop(&mut self) {
        if let Err(error) = remove_directory(&self.path) {
            tracing::warn!(%error, "failed to remove a temporary volume directory");
        }
    }
}

/// The directory that contains all volumes.
#[derive(Debug)]
pub(crate) struct Disk {
    root: PathBuf,
}

impl Disk {
    /// Opens the directory, creating it if necessary, and removes the staging directories left by a crash.
    pub(crate) fn open(root: &Path) -> Result<Disk, Error> {
        // Not accessible to other users: containers access volumes through their mounts, not through this path.
        DirBuilder::new().recursive(true).mode(0o700).create(root).map_err(Error::file("create", root))?;
        let disk = Disk { root: root.to_owned() };
        for path in disk.paths_with_prefix(STAGING_PREFIX)? {
            drop(StagingDir { path });
        }
        Ok(disk)
    }

    /// Returns the directories of the volumes whose removal was interrupted.
    pub(crate) fn trash(&self) -> Result<Vec<PathBuf>, Error> {
        self.paths_with_prefix(TRASH_PREFIX)
    }

    pub(crate) fn paths_with_prefix(&self, prefix: &str) -> Result<Vec<PathBuf>, Error> {
        let names = self.file_names()?.into_iter().filter(|name| name.starts_with(prefix));
        Ok(names.map(|name| self.root.join(name)).collect())
    }

    /// Reads a volume, without its id. Returns `None` if it has no directory for its contents.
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

    /// Returns what the directory of a volume contains, or `None` if it has vanished. Does not access a mounted file
    /// system, which may block.
    pub(crate) fn content(&self, name: &str) -> Option<VolumeContent> {
        let data = self.mount_point(name);
        if options::is_mounted(&data).unwrap_or(true) {
            return Some(VolumeContent::Files);
        }
        match fs::read_dir(&data).map(|mut entries| entries.next()) {
            Ok(None) => Some(VolumeContent::Empty),
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            Ok(Some(_)) | Err(_) => Some(VolumeContent::Files),
        }
    }

    /// Returns the id of a volume with this content, and gives a named volume one if it has none.
    pub(crate) fn identify(
        &self,
        volume: &Volume,
        content: VolumeContent,
    ) -> Result<Option<VolumeId>, Error> {
        let dir = self.root.join(&volume.name);
        if let Some(stored) = identity::read(&dir)? {
            let new = Identity::new(&dir, identity::random(), stamp(volume));
            let current = stored.clone().reconcile(new, content != VolumeContent::Empty);
            if current != stored {
                // With the same id, the write can wait for the next use.
                current
                    .write(&dir)
                    .or_else(|error| if current.id == stored.id { Ok(()) } else { Err(error) })?;
            }
            return Ok(Some(current.id));
        }
        if volume.is_anonymous() {
            return Ok(None);
        }
        self.assign_id(volume).map(Some)
    }

    pub(crate) fn assign_id(&self, volume: &Volume) -> Result<VolumeId, Error> {
        let (dir, id) = (self.root.join(&volume.name), identity::random());
        Identity::new(&dir, id, stamp(volume)).write(&dir).map(|()| id)
    }

    /// Creates a `_data` that has vanished. The volume loses its id first.
    pub(crate) fn recreate_content(&self, name: &str) -> Result<(), Error> {
        identity::remove(&self.root.join(name))?;
        let data = self.mount_point(name);
        fs::create_dir_all(&data).map_err(Error::file("create", &data))
    }

    /// Returns an unused path whose files the next start removes.
    pub(crate) fn staging_path(&self) -> PathBuf {
        self.root.join(format!("{STAGING_PREFIX}{}", name::random_name()))
    }

    /// Creates a staging directory with an empty `_data`.
    pub(crate) fn staging_dir(&self) -> Result<StagingDir, Error> {
        let staging = StagingDir { path: self.staging_path() };
        for (path, mode) in [(&staging.path, 0o711), (&staging.data(), 0o755)] {
            let result =
                fs::create_dir(path).and_then(|()| fs::set_permissions(path, Permissions::from_mode(mode)));
            result.map_err(Error::file("create", path))?;
        }
        Ok(staging)
    }

    /// Turns a staging directory into a new volume.
    pub(crate) fn create(&self, staging: &StagingDir, volume: NewVolume<'_>) -> Result<Volume, Error> {
        let NewVolume { name, id, labels, options } = volume;
        let metadata = Metadata { created_unix_s: unix_seconds(SystemTime::now()), labels, options };
        write_metadata(&staging.path.join(METADATA), &metadata)?;
        id.map_or_else(
            || sync(&staging.path),
            |id| Identity::new(&staging.path, id, identity::stamp(&staging.data())).write(&staging.path),
        )?;
        let dir = self.root.join(name);
        self.remove_without_content(name);
        fs::rename(&staging.path, &dir).map_err(Error::file("create", &dir))?;
        sync(&self.root)?;
        Ok(self.volume(name, metadata))
    }

    /// Creates a directory that becomes a volume as soon as it gets its `_data`.
    pub(crate) fn create_without_content(
        &self,
        name: &str,
        labels: BTreeMap<String, String>,
    ) -> Result<(), Error> {
        let staging = self.staging_dir()?;
        remove_directory(&staging.data())?;
        self.create(&staging, NewVolume { name, id: None, labels, options: BTreeMap::new() }).map(drop)
    }

    /// Removes a directory without `_data`, which is not a volume, unless it has files of somebody else.
    pub(crate) fn remove_without_content(&self, name: &str) {
        let dir = self.root.join(name);
        if fs::symlink_metadata(dir.join(DATA)).is_err() {
            for file in [
                identity::FILE,
                METADATA,
                POPULATING,
                DELIVERING,
                manifest::FILE,
                manifest::STAGED,
                manifest::SAVED,
                SOLE_USER,
                REPORTED,
            ] {
                let _ = fs::remove_file(dir.join(file));
            }
            let _ = fs::remove_dir(dir);
        }
    }

    /// Returns `true` if [`Disk::exchange_content`] is possible. It is not for a mount point or a symbolic link, nor on
    /// every file system.
    pub(crate) fn can_exchange_content(&self, name: &str, staging: &StagingDir) -> bool {
        let (data, probe) = (self.mount_point(name), staging.path.join("probe"));
        let device = |path: &Path| {
            fs::symlink_metadata(path).ok().filter(|found| found.is_dir()).map(|found| found.dev())
        };
        options::is_mounted(&data).is_ok_and(|is_mounted| !is_mounted)
            && device(&data) == device(&staging.path)
            && fs::create_dir(&probe).is_ok()
            && [(); 2].iter().all(|()| exchange(&probe, &staging.data()).is_ok())
    }

    /// Atomically exchanges the content of a volume with that of a staging directory. The volume keeps its id.
    pub(crate) fn exchange_content(&self, volume: &Volume, staging: &StagingDir) -> Result<(), Error> {
        let dir = self.root.join(&volume.name);
        // After a crash, either directory may be in place.
        if let Some(mut stored) = identity::read(&dir)? {
            stored.data = [stamp(volume), identity::stamp(&staging.data())].into_iter().flatten().collect();
            stored.write(&dir)?;
        }
        exchange(&staging.data(), &volume.mount_point)
            .map_err(Error::file("replace", &volume.mount_point))?;
        // Resuming an interrupted population would overwrite the new content.
        let _ = fs::remove_file(dir.join(POPULATING));
        sync(&dir)
    }

    /// Stores the labels and mount options of a volume.
    pub(crate) fn update_metadata(&self, volume: &Volume) -> Result<(), Error> {
        let dir = self.root.join(&volume.name);
        let (labels, options) = (volume.labels.clone(), volume.options.clone());
        write_metadata(
            &dir.join(METADATA),
            &Metadata { created_unix_s: unix_seconds(volume.created), labels, options },
        )?;
        sync(&dir)
    }

    /// Returns the project archive whose delivery was started but not completed.
    pub(crate) fn interrupted_delivery(&self, name: &str) -> Option<String> {
        fs::read_to_string(self.root.join(name).join(DELIVERING)).ok()
    }

    pub(crate) fn begin_delivery(&self, name: &str, source: &str) -> Result<(), Error> {
        let path = self.root.join(name).join(DELIVERING);
        file_system::atomic::replace(&path, source.as_bytes(), 0o666, SyncMode::FileAndDirectory)
            .map_err(|error| Error::file("write", &path)(error.source))
    }

    pub(crate) fn end_delivery(&self, name: &str) -> Result<(), Error> {
        let path = self.root.join(name).join(DELIVERING);
        fs::remove_file(&path).map_err(Error::file("remove", &path))
    }

    pub(crate) fn was_reported(&self, name: &str) -> bool {
        self.root.join(name).join(REPORTED).exists()
    }

    pub(crate) fn mark_reported(&self, name: &str) -> Result<(), Error> {
        let dir = self.root.join(name);
        let path = dir.join(REPORTED);
        fs::write(&path, "").map_err(Error::file("write", &path))?;
        sync(&dir)
    }

    fn volume(&self, name: &str, metadata: Metadata) -> Volume {
        let Metadata { created_unix_s, labels, options } = metadata;
        let created = SystemTime::UNIX_EPOCH.checked_add(Duration::from_secs(created_unix_s));
        Volume {
            name: name.to_owned(),
            id: None,
            options,
            labels,
            created: created.unwrap_or(SystemTime::UNIX_EPOCH),
            mount_point: self.mount_point(name),
        }
    }

    /// Atomically renames a volume's directory to a temporary name, and returns that path for removal. If the disk has no
    /// room for that name, the directory is removed in place, and the path does not exist.
    pub(crate) fn move_to_trash(&self, name: &str) -> Result<Option<PathBuf>, Error> {
        let dir = self.root.join(name);
        if let Some(path) = find_mount(&dir) {
            return Err(Error::HasMount { name: name.to_owned(), path });
        }
        let trash = self.root.join(format!("{TRASH_PREFIX}{}", name::random_name()));
        match fs::rename(&dir, &trash) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
            Err(error) if error.kind() == io::ErrorKind::StorageFull => remove_directory(&dir)?,
            result => result.map_err(Error::file("remove", &dir))?,
        }
        sync(&self.root)?;
        Ok(Some(trash))
    }

    pub(crate) fn root(&self) -> &Path {
        &self.root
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
}

pub(crate) fn sync(dir: &Path) -> Result<(), Error> {
    File::open(dir).and_then(|dir| dir.sync_all()).map_err(Error::file("sync", dir))
}

/// Returns the stamp of the directory with the files of a volume. With mount options, the files are elsewhere.
pub(crate) fn stamp(volume: &Volume) -> Option<String> {
    volume.options.is_empty().then(|| identity::stamp(&volume.mount_point)).flatten()
}

/// Returns a mount point in a directory. A removal would delete the files of that other file system.
pub fn find_mount(dir: &Path) -> Option<PathBuf> {
    let (dir, table) = (dir.canonicalize().ok()?, fs::read("/proc/thread-self/mountinfo").ok()?);
    let table = String::from_utf8_lossy(&table);
    let mount_points = table.lines().filter_map(|line| line.split(' ').nth(4));
    mount_points.map(|text| PathBuf::from(unescape_mount_point(text))).find(|path| path.starts_with(&dir))
}

pub(crate) fn unescape_mount_point(text: &str) -> String {
    text.replace("\\040", " ").replace("\\011", "\t").replace("\\134", "\\")
}

fn exchange(one: &Path, other: &Path) -> io::Result<()> {
    Ok(renameat2(AT_FDCWD, one, AT_FDCWD, other, RenameFlags::RENAME_EXCHANGE)?)
}

/// Removes the content of a volume in the trash, and keeps its id.
pub(crate) fn remove_content(trash: &Path) -> Result<(), Error> {
    remove_directory(&trash.join(DATA))
}

pub(crate) fn write_json(path: &Path, value: &impl Serialize) -> Result<(), Error> {
    let text = serde_json::to_vec(value).map_err(|error| Error::file("write", path)(error.into()))?;
    file_system::atomic::replace(path, &text, 0o600, SyncMode::FileAndDirectory)
        .map_err(|error| Error::file("write", path)(error.source))
}

fn write_metadata(path: &Path, metadata: &Metadata) -> Result<(), Error> {
    let text = serde_json::to_vec(metadata).map_err(|error| Error::file("write", path)(error.into()))?;
    file_system::atomic::replace(path, &text, 0o666, SyncMode::File)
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
