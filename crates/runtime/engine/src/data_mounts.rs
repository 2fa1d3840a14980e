//! The directories to which a task can write, and whether each is shared or exclusive.

use std::ffi::OsStr;
use std::fs::DirEntry;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use container_config::mounts::{Mount, MountSource};
use model::{DATABASE_FILES, DirectoryContent, MountedDirectory, Timestamp, VolumeAccess};

use crate::anonymous_volumes::may_hold_data;
use crate::engine::run_blocking;
use crate::record::Record;
use crate::{ContainerId, Engine, OpenDatabase};

/// A writable volume or host directory of a container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DataMount {
    /// The name of the volume, or the path on the host.
    pub source: String,
    pub subpath: PathBuf,
    pub target: String,
    pub is_anonymous: bool,
    pub access: VolumeAccess,
    /// Set if it is exclusive only because the container has a database open below its top.
    pub is_nested_database: bool,
    pub open_database: Option<OpenDatabase>,
    /// Set for a directory that is shared only for lack of evidence.
    pub may_become_exclusive: bool,
    /// Set for an exclusive host directory that is not on network storage.
    pub is_local_database: bool,
    /// Set for a whole named volume without files.
    pub is_empty_volume: bool,
    /// Set for an anonymous volume that began with files of the image.
    pub is_populated: bool,
    /// The path of the mounted directory or file on the host.
    pub path: PathBuf,
    pub sqlite_files: Vec<PathBuf>,
}

impl DataMount {
    fn has_unchanged_databases(&self, since: SystemTime) -> bool {
        if self.access == VolumeAccess::Exclusive {
            return volume::is_directory_unchanged(&self.path, since);
        }
        self.sqlite_files.iter().all(|file| volume::is_sqlite_unchanged(file, since))
    }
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

    /// Returns `true` if a container mounts databases, and certainly none of their files was written since a time.
    pub async fn has_unchanged_databases(&self, id: &ContainerId, since: Timestamp) -> bool {
        let since = SystemTime::from(engine_json::Time::from(since));
        let mut mounts = self.data_mounts(id).await;
        mounts.retain(|mount| mount.access == VolumeAccess::Exclusive || !mount.sqlite_files.is_empty());
        !mounts.is_empty()
            && run_blocking(move || mounts.iter().all(|it| it.has_unchanged_databases(since))).await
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
        let is_undecided = declared.is_none() && directory.access() == VolumeAccess::Shared && path.is_dir();
        let is_whole = directory.access() == VolumeAccess::Exclusive;
        let open_database = (is_whole || is_undecided)
            .then(|| self.open_database(&record.id, &mount.target, &path, is_whole))
            .flatten();
        let is_nested_database = is_undecided && open_database.is_some();
        let access = if is_nested_database { VolumeAccess::Exclusive } else { directory.access() };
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
            is_nested_database,
            open_database,
            may_become_exclusive: is_undecided && !is_nested_database,
            is_local_database,
            is_empty_volume,
            is_populated: directory.is_anonymous && self.volumes().is_populated(source),
            sqlite_files: volume::sqlite_files(&path),
            path,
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
    fn database_in_a_nested_mount_is_not_in_its_parent() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::create_dir(dir.path().join("mnesia")).unwrap();

        assert_eq!(content_of(dir.path(), &[]), DirectoryContent::Database);
        assert_eq!(content_of(dir.path(), &["mnesia".as_ref()]), DirectoryContent::Empty);
    }
}
