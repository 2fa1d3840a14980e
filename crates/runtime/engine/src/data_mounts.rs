//! The directories to which a task can write, and whether each is shared or exclusive.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};

use container_config::mounts::{Mount, MountSource};
use model::{DATABASE_FILES, DirectoryContent, MountedDirectory, VolumeAccess};

use crate::anonymous_volumes::may_hold_data;
use crate::engine::run_blocking;
use crate::record::Record;
use crate::{ContainerId, Engine};

/// A writable volume or host directory of a container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DataMount {
    /// The name of the volume, or the path on the host.
    pub source: String,
    pub subpath: PathBuf,
    pub target: String,
    pub is_anonymous: bool,
    pub access: VolumeAccess,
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
            content: content_of(&path, &mount_points),
            is_anonymous: may_hold_data(mount),
            target: &mount.target,
            image: &record.image,
            env: &record.config.env,
        };
        Some(DataMount {
            source: source.to_owned(),
            subpath: subpath.to_owned(),
            target: mount.target.clone(),
            is_anonymous: directory.is_anonymous,
            access: directory.access(),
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

/// The mount points of other volumes do not count, since the database may be in one of those.
fn content_of(dir: &Path, mount_points: &[&OsStr]) -> DirectoryContent {
    let is_own = |name: &OsStr| !mount_points.contains(&name);
    let has_entries =
        dir.read_dir().is_ok_and(|entries| entries.flatten().any(|entry| is_own(&entry.file_name())));
    if !has_entries {
        DirectoryContent::Empty
    } else if DATABASE_FILES
        .iter()
        .any(|name| is_own(name.as_ref()) && dir.join(name).symlink_metadata().is_ok())
    {
        DirectoryContent::Database
    } else {
        DirectoryContent::OtherFiles
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn database_in_a_nested_mount_is_not_in_its_parent() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::create_dir(dir.path().join("mnesia")).unwrap();

        assert_eq!(content_of(dir.path(), &[]), DirectoryContent::Database);
        assert_eq!(content_of(dir.path(), &["mnesia".as_ref()]), DirectoryContent::Empty);
    }
}
