//! The private files of project archives. They are restricted only in a container whose programs all run as one known user.
//!
//! Many entry points start as root and then switch to a user that nothing declares. For them, the files stay public.

use std::collections::BTreeSet;
use std::fs::{self, DirBuilder, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt, chown};
use std::path::{Path, PathBuf};

use container::{MountKind, Spec};
use container_config::mounts::{Mount, MountSource};
use model::ProjectArchive;
use privilege::capability::CapabilitySet;

use crate::engine::run_blocking;
use crate::{Engine, Error};

/// The directory of a container with its copies of private files: a layer for each archive.
const LAYERS: &str = "private-files";

/// A mounted project archive that has private files.
pub(crate) struct PrivateUpload {
    layer: PathBuf,
    paths: Vec<String>,
}

impl Engine {
    /// Returns the layer of a project archive and its private files, or `None` if it has none or is not on this host. Blocks.
    fn private_upload(&self, source: &str) -> Option<PrivateUpload> {
        let mut unpacked = self.unpacked_archive(source).ok()?;
        let paths = unpacked.private_files().ok().filter(|paths| !paths.is_empty())?;
        let layer = unpacked.layers.pop()?;
        Some(PrivateUpload { layer, paths })
    }

    /// Returns the private files of the source of a project volume. Blocks.
    pub(crate) fn private_paths(&self, source: &str) -> Vec<String> {
        self.private_upload(source).map(|upload| upload.paths).unwrap_or_default()
    }

    /// Returns the archives with private files among some mounts.
    pub(crate) async fn private_uploads(&self, mounts: &[Mount]) -> Vec<PrivateUpload> {
        let name_of = |mount: &Mount| {
            let MountSource::Image { name, .. } = &mount.source else { return None };
            Some(name.clone())
        };
        let (engine, names) = (self.clone(), mounts.iter().filter_map(name_of).collect::<BTreeSet<_>>());
        if names.is_empty() {
            return Vec::new();
        }
        run_blocking(move || names.iter().filter_map(|name| engine.private_upload(name)).collect()).await
    }

    /// Covers the private files of mounted archives with copies that only this user can read. The container is defined.
    pub(crate) async fn add_private_layers(
        &self,
        spec: &mut Spec,
        uploads: Vec<PrivateUpload>,
        uid: u32,
    ) -> Result<(), Error> {
        for (index, upload) in uploads.into_iter().enumerate() {
            let top = self.containers().directory(&spec.id).join(LAYERS).join(index.to_string());
            for mount in &mut spec.mounts {
                if let MountKind::Image { layers, .. } = &mut mount.kind
                    && layers.contains(&upload.layer)
                {
                    layers.insert(0, top.clone());
                }
            }
            run_blocking(move || upload.copy_to(&top, uid)).await?;
        }
        Ok(())
    }
}

impl PrivateUpload {
    fn copy_to(&self, top: &Path, uid: u32) -> io::Result<()> {
        DirBuilder::new().recursive(true).mode(0o700).create(top)?;
        for path in &self.paths {
            // A source that is a single file has the empty path.
            let path: PathBuf = Path::new(ProjectArchive::CONTENT).join(path).components().collect();
            for directory in path.ancestors().skip(1).map(|directory| top.join(directory)) {
                fs::create_dir_all(&directory)?;
                fs::set_permissions(directory, Permissions::from_mode(0o755))?;
            }
            let copy = top.join(&path);
            fs::copy(self.layer.join(&path), &copy)?;
            chown(&copy, Some(uid), None)?;
            fs::set_permissions(&copy, Permissions::from_mode(fs::metadata(&copy)?.mode() & 0o700))?;
        }
        Ok(())
    }
}

/// Returns the user with which a container starts, unless its programs can switch to another one.
pub(crate) fn sole_user(spec: &Spec, uid: Option<u32>) -> Option<u32> {
    let capabilities =
        CapabilitySet::for_container(&spec.capabilities_add, &spec.capabilities_drop, spec.privileged)
            .ok()?;
    uid.filter(|uid| *uid != 0 || !capabilities.contains("SETUID"))
}
