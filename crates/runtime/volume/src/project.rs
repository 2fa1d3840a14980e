//! Project volumes: volumes that take the place of a writable directory of a compose project.
//!
//! Unless they are private, their directories are writable for all, because services with different users share them, and because an entry point
//! may change its user. Their files are not: MySQL and others ignore a configuration that everyone can write.

use std::collections::BTreeMap;
use std::ffi::OsStr;
use std::fs::{self, Permissions};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::{PermissionsExt, fchown};
use std::path::{Path, PathBuf};

use archive::{Entry, EntryKind, Owner, Root};
use engine_json::{PrivateFile, ProjectFile};

use crate::disk::NewVolume;
use crate::volumes::lock;
use crate::{Error, Volume, Volumes, identity, name};

const DIRECTORY_MODE: u32 = 0o777;
const READABLE_BY_OTHERS: u32 = 0o004;

impl Volumes {
    /// Creates a project volume with the files of an archive, which `locate` finds on this host, or returns the existing
    /// volume of this name unchanged. The volume appears with all of its files or not at all, even after a crash.
    pub fn create_project_volume(
        &self,
        name: &str,
        labels: BTreeMap<String, String>,
        files: &[ProjectFile],
        locate: &dyn Fn(&str) -> PathBuf,
    ) -> Result<Volume, Error> {
        name::check(name)?;
        let staging = self.disk.staging_dir()?;
        let data = staging.data();
        make_writable(&data).map_err(Error::file("create", &data))?;
        // Only the volume that has adopted the files has their originals.
        let files = Vec::from_iter(files.iter().filter(|file| !project_archive::is_original(file)).cloned());
        crate::delivery::fill(&data, &files, locate).map_err(Error::content("fill", name))?;
        staging.write_manifest(&files)?;
        let mut state = self.lock();
        if state.find(name)?.is_none() {
            let volume = NewVolume { name, id: Some(identity::random()), labels, options: BTreeMap::new() };
            state.insert_new(self.disk.create(&staging, volume)?);
        }
        Ok(state.get(name)?.volume.clone())
    }

    /// Prepares a path of an acquired project volume for a mount. A missing path becomes a directory. The first `writer`
    /// other than root becomes its owner, as PostgreSQL demands.
    pub fn prepare_project_path(&self, name: &str, path: &Path, writer: Option<u32>) -> Result<(), Error> {
        let volume = self.get(name)?;
        let mount_lock = self.lock().get(name)?.mount_lock.clone();
        let _guard = lock(&mount_lock);
        let prepared = Root::open_volume(&volume.mount_point).and_then(|root| {
            create_missing(&root, path)?;
            writer.filter(|uid| *uid != 0).map_or(Ok(()), |uid| set_first_owner(&root, path, uid))
        });
        prepared.map_err(Error::content("prepare", name))
    }

    /// Creates the file on which a container mounts another one, which it cannot do itself in a read-only volume.
    pub fn create_mount_point(&self, name: &str, path: &Path) -> Result<(), Error> {
        let created =
            Root::open_volume(&self.get(name)?.mount_point).and_then(|root| match root.stat(path) {
                Err(archive::Error::NotFound { .. }) => {
                    create_missing(&root, path.parent().unwrap_or(Path::new("")))?;
                    root.write_file(path, b"", 0o644, Owner::FromArchive)
                }
                result => result.map(drop),
            });
        created.map_err(Error::content("prepare", name))
    }
}

fn make_writable(directory: &Path) -> io::Result<()> {
    fs::set_permissions(directory, Permissions::from_mode(DIRECTORY_MODE))
}

pub(crate) fn create_missing(root: &Root, path: &Path) -> Result<(), archive::Error> {
    let mut current = PathBuf::new();
    for name in path {
        current.push(name);
        if matches!(root.stat(&current), Err(archive::Error::NotFound { .. })) {
            root.create_directories(&current, Owner::FromArchive)?;
            let uid = parent_owner(root, &current);
            let entry = Entry { uid, mode: DIRECTORY_MODE, ..root.directory_entry(&current)? };
            root.set_directory_metadata(&current, &entry, Owner::FromArchive)?;
        }
    }
    Ok(())
}

pub(crate) fn make_private(
    root: &Root,
    directory: &Path,
    private: PrivateFile,
) -> Result<(), archive::Error> {
    let entry = Entry { uid: private.uid, mode: private.mode, ..root.directory_entry(directory)? };
    root.set_directory_metadata(directory, &entry, Owner::FromArchive)
}

/// Returns the owner of the directory that contains a path; root for the top of the volume.
pub(crate) fn parent_owner(root: &Root, path: &Path) -> u32 {
    let path = Path::new("/").join(path);
    path.parent().and_then(|parent| root.directory_entry(parent).ok()).map_or(0, |entry| entry.uid)
}

/// Gives a user the mounted directory and those in it, unless their owner or mode was changed, and the public files of
/// root. A directory with the owner of its parent still passes to a service that mounts it.
fn set_first_owner(root: &Root, path: &Path, uid: u32) -> Result<(), archive::Error> {
    let path = Path::new("/").join(path);
    let inherited = parent_owner(root, &path);
    let directory = match root.directory_entry(&path) {
        Ok(entry) if !is_unclaimed(&entry, inherited, uid) => return Ok(()),
        Err(archive::Error::NotADirectory { .. }) => None,
        found => Some(found?),
    };
    change_owner(root, &path, directory, inherited, uid)
}

/// Gives a user a path, which may be this `directory`, and the directories and public files in it that still belong to root.
/// Those of the `former` owner pass too if they are directories, or if the path is private.
pub(crate) fn change_owner(
    root: &Root,
    path: &Path,
    directory: Option<Entry>,
    former: u32,
    uid: u32,
) -> Result<(), archive::Error> {
    let is_private = directory.as_ref().is_some_and(|entry| entry.mode != DIRECTORY_MODE);
    root.visit(path, &mut |entry, file| {
        if entry.kind == EntryKind::Directory && !entry.path.is_empty() && is_unclaimed(&entry, former, uid) {
            let inner = path.join(OsStr::from_bytes(&entry.path));
            return root.set_directory_metadata(&inner, &Entry { uid, ..entry }, Owner::FromArchive);
        }
        let passes = entry.uid == 0 || is_private && entry.uid == former;
        let is_public = entry.kind == EntryKind::File && passes && entry.mode & READABLE_BY_OTHERS != 0;
        let Some(file) = file.filter(|_| is_public) else { return Ok(()) };
        fchown(file, Some(uid), None).map_err(|source| archive::Error::File {
            action: "change an owner in",
            path: path.to_owned(),
            source,
        })
    })?;
    // Last, so that an interrupted change is repeated.
    directory.map_or(Ok(()), |entry| {
        root.set_directory_metadata(path, &Entry { uid, ..entry }, Owner::FromArchive)
    })
}

fn is_unclaimed(directory: &Entry, inherited: u32, uid: u32) -> bool {
    directory.mode == DIRECTORY_MODE && directory.uid != uid && [0, inherited].contains(&directory.uid)
}
