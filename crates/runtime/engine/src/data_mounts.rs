//! The directories to which a task can write, and whether each is shared or exclusive.

use std::collections::VecDeque;
use std::ffi::OsStr;
use std::fs::DirEntry;
use std::path::{Path, PathBuf};

use container_config::mounts::{Mount, MountSource};
use model::{DATABASE_FILES, DirectoryContent, MountedDirectory, VolumeAccess};

use crate::anonymous_volumes::may_hold_data;
use crate::engine::run_blocking;
use crate::record::Record;
use crate::{ContainerId, Engine};

const SQLITE_EXTENSIONS: [&str; 3] = ["db", "sqlite", "sqlite3"];
/// Bound the search for such a file, which is repeated while a task runs. Programs keep it near the top of their directory.
const SQLITE_DIRECTORIES_MAX: usize = 16;
const SQLITE_ENTRIES_MAX: usize = 128;

/// A writable volume or host directory of a container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DataMount {
    /// The name of the volume, or the path on the host.
    pub source: String,
    pub subpath: PathBuf,
    pub target: String,
    pub is_anonymous: bool,
    pub access: VolumeAccess,
    /// Set for an exclusive host directory that is not on network storage.
    pub is_local_database: bool,
    /// Set for a whole named volume without files.
    pub is_empty_volume: bool,
    /// Set for an anonymous volume that began with files of the image.
    pub is_populated: bool,
    pub has_sqlite_file: bool,
}

impl Engine {
    /// Examines the writable mounts of a container. One that does not exist has none.
    pub async fn data_mounts(&self, id: &ContainerId) -> Vec<DataMount> {
        let entry = self.entry(id).ok().filter(|entry| entry.record().mounts.iter().any(|it| !it.read_only));
        let Some(entry) = entry else { return Vec::new() };
        let (engine, record) = (self.clone(), entry.record().clone());
        run_blocking(move || {
            let writable = record.mounts.iter().filter(|mount| !mount.read_only);
            writable.filter_map(|mount| engine.examine_mount(&record, mount)).collect()
        })
        .await
    }

    /// Looks at the files of a volume or host directory, and returns `None` for other mounts. It blocks.
    pub(crate) fn examine_mount(&self, record: &Record, mount: &Mount) -> Option<DataMount> {
        let (source, subpath) = source_and_subpath(mount)?;
        let (mut path, mut declared) = (PathBuf::from(source), None);
        if let MountSource::Volume { create_options, .. } = &mount.source {
            let volume = self.volumes().get(source).ok()?;
            path = volume.mount_point.join(subpath);
            // The labels of a volume never change, so a later declaration is only in the mount.
            declared = VolumeAccess::declared_in(&create_options.labels)
                .or(VolumeAccess::declared_in(&volume.labels));
        }
        let nested =
            record.mounts.iter().filter_map(|it| Path::new(&it.target).strip_prefix(&mount.target).ok());
        let mount_points: Vec<&OsStr> = nested.filter_map(|path| path.iter().next()).collect();
        let directory = MountedDirectory {
            declared,
            content: match has_pgdata(record, mount, &path) {
                true => DirectoryContent::Database,
                false => content_of(&path, &mount_points),
            },
            is_anonymous: may_hold_data(mount),
            target: &mount.target,
            image: &record.image,
            env: &record.config.env,
        };
        let access = directory.access();
        let is_local_database = access == VolumeAccess::Exclusive
            && matches!(mount.source, MountSource::Bind { .. })
            && volume::is_on_network_storage(&path).is_ok_and(|is_on_network| !is_on_network);
        let is_empty_volume = directory.content == DirectoryContent::Empty
            && !directory.is_anonymous
            && mount.volume_name().is_some()
            && subpath.as_os_str().is_empty();
        Some(DataMount {
            source: source.to_owned(),
            subpath: subpath.to_owned(),
            target: mount.target.clone(),
            is_anonymous: directory.is_anonymous,
            access,
            is_local_database,
            is_empty_volume,
            is_populated: directory.is_anonymous && self.volumes().is_populated(source),
            has_sqlite_file: has_sqlite_file(&path),
        })
    }
}

/// Returns the volume or host path of a mount, and the mounted directory in it.
pub(crate) fn source_and_subpath(mount: &Mount) -> Option<(&str, &Path)> {
    match &mount.source {
        MountSource::Bind { path, .. } => Some((path.trim_end_matches('/'), Path::new(""))),
        MountSource::Volume { name, subpath, .. } => Some((name, Path::new(subpath))),
        MountSource::Image { .. } | MountSource::Tmpfs { .. } => None,
    }
}

/// Returns `true` if the `PGDATA` of a container names a database in the directory of this mount.
fn has_pgdata(record: &Record, mount: &Mount, dir: &Path) -> bool {
    let data_dir = record.config.env.iter().find_map(|variable| variable.strip_prefix("PGDATA="));
    let below = data_dir.and_then(|path| Path::new(path).strip_prefix(&mount.target).ok());
    below.is_some_and(|path| dir.join(path).join("PG_VERSION").symlink_metadata().is_ok())
}

/// The mount points of other volumes do not count, since the database may be in one of those.
fn content_of(dir: &Path, mount_points: &[&OsStr]) -> DirectoryContent {
    let is_own = |name: &OsStr| !mount_points.contains(&name);
    let mut entries =
        dir.read_dir().into_iter().flatten().flatten().filter(|entry| is_own(&entry.file_name()));
    let Some(first) = entries.next() else { return DirectoryContent::Empty };
    if DATABASE_FILES.iter().any(|name| is_own(name.as_ref()) && dir.join(name).symlink_metadata().is_ok()) {
        DirectoryContent::Database
    } else if entries.next().is_none() && is_empty_path(first) {
        DirectoryContent::Empty
    } else {
        DirectoryContent::OtherFiles
    }
}

/// Returns `true` if a mounted file, or one in a mounted directory, is named like a database of SQLite. It opens no file.
fn has_sqlite_file(path: &Path) -> bool {
    let has_extension =
        |file: &Path| SQLITE_EXTENSIONS.iter().any(|it| file.extension() == Some(OsStr::new(it)));
    let mut directories = VecDeque::from([path.to_owned()]);
    for _ in 0..SQLITE_DIRECTORIES_MAX {
        let Some(dir) = directories.pop_front() else { break };
        for entry in dir.read_dir().into_iter().flatten().flatten().take(SQLITE_ENTRIES_MAX) {
            if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                directories.push_back(entry.path());
            } else if has_extension(&entry.path()) {
                return true;
            }
        }
    }
    has_extension(path)
}

/// Returns `true` for the result of one `mkdir -p`, which PostgreSQL's image runs before it checks its mounts.
fn is_empty_path(mut entry: DirEntry) -> bool {
    while entry.file_type().is_ok_and(|kind| kind.is_dir()) {
        let Ok(mut entries) = entry.path().read_dir() else { return false };
        match (entries.next(), entries.next()) {
            (None, _) => return true,
            (Some(Ok(only)), None) => entry = only,
            _ => return false,
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn path_without_files_is_no_data() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::create_dir_all(dir.path().join("18/docker")).unwrap();
        assert_eq!(content_of(dir.path(), &[]), DirectoryContent::Empty);

        std::fs::write(dir.path().join("18/docker/PG_VERSION"), "18").unwrap();
        assert_eq!(content_of(dir.path(), &[]), DirectoryContent::OtherFiles);
    }

    #[test]
    fn sqlite_file_is_found_in_a_subdirectory() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::create_dir(dir.path().join("wiki")).unwrap();
        std::fs::write(dir.path().join("wiki/logo.png"), "").unwrap();
        assert!(!has_sqlite_file(dir.path()));

        std::fs::write(dir.path().join("wiki/pages.sqlite3"), "").unwrap();
        assert!(has_sqlite_file(dir.path()));
    }

    #[test]
    fn database_in_a_nested_mount_is_not_in_its_parent() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::create_dir(dir.path().join("mnesia")).unwrap();

        assert_eq!(content_of(dir.path(), &[]), DirectoryContent::Database);
        assert_eq!(content_of(dir.path(), &["mnesia".as_ref()]), DirectoryContent::Empty);
    }
}
