//! The project volumes of tasks, which are filled from a project archive when they are created.

use std::path::{Path, PathBuf};

use container_config::mounts::{Mount, MountSource};
use model::ProjectArchive;
use volume::{CreateOptions, VolumeId};

use crate::private_files::PrivateUpload;
use crate::record::Record;
use crate::{Engine, Error};

impl Engine {
    /// Creates a missing project volume, whose archive must be on this host, and returns its id. Returns `None` for
    /// other volumes. Blocks.
    pub(crate) fn ensure_project_volume(
        &self,
        mounts: &[Mount],
        name: &str,
        request: &CreateOptions,
    ) -> Result<Option<VolumeId>, Error> {
        let mut of_volume = mounts.iter().filter(|mount| mount.volume_name() == Some(name));
        let Some(source) = of_volume.find_map(project_source) else { return Ok(None) };
        if let Ok(volume) = self.volumes().get(name) {
            return Ok(volume.id);
        }
        let labels = request.labels.clone();
        let Some(archive) = ProjectArchive::parse(source) else {
            return Ok(self.volumes().create_project_volume(name, labels, &[], &|_| PathBuf::new())?.id);
        };
        let files = tokio::runtime::Handle::current().block_on(self.project_files(&archive))?;
        let content = self.unpacked_archive(source)?;
        Ok(self.volumes().create_project_volume(name, labels, &files, &|path| content.path(path))?.id)
    }

    /// Adapts the files of the project to the user of a defined container, which is about to get `spec`. Creates the paths
    /// that it mounts from project volumes, makes them writable, and assigns private files.
    pub(crate) async fn prepare_project_paths(
        &self,
        record: &Record,
        uid: Option<u32>,
        spec: &mut container::Spec,
        uploads: Vec<PrivateUpload>,
    ) -> Result<(), Error> {
        let mounts: Vec<Mount> =
            record.mounts.iter().filter(|mount| project_source(mount).is_some()).cloned().collect();
        if mounts.is_empty() && uploads.is_empty() {
            return Ok(());
        }
        let engine = self.clone();
        if let Some(uid) = uid {
            self.assign_private_files(spec, &mounts, uploads, uid).await?;
        }
        let files =
            spec.mounts.iter().filter(|it| matches!(it.kind, container::MountKind::InMemoryFile { .. }));
        let files: Vec<PathBuf> = files.map(|it| it.target.clone()).collect();
        crate::engine::run_blocking(move || {
            for mount in &mounts {
                if let MountSource::Volume { name, subpath, .. } = &mount.source {
                    let writer = uid.filter(|_| !mount.read_only);
                    engine.volumes().prepare_project_path(name, Path::new(subpath), writer)?;
                    let inner = files.iter().filter_map(|file| file.strip_prefix(&mount.target).ok());
                    for path in inner.filter(|_| mount.read_only) {
                        engine.volumes().create_mount_point(name, &Path::new(subpath).join(path))?;
                    }
                }
            }
            Ok(())
        })
        .await
    }
}

/// Returns the source of a project volume. Managers authorize only that of a named volume without mount options.
pub(crate) fn project_source(mount: &Mount) -> Option<&str> {
    let MountSource::Volume { is_anonymous: false, create_options, .. } = &mount.source else { return None };
    model::project_source_in(&create_options.labels).filter(|_| create_options.options.is_empty())
}
