//! The private files and directories of project archives, which only their owner can read.
//!
//! They have the owner that they had on the client, as under Compose, unless the user of a container could not read them then.

use std::collections::BTreeSet;
use std::fs::{self, DirBuilder, Permissions};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt, chown};
use std::path::Path;

use container::{MountKind, Spec};
use container_config::mounts::{Mount, MountSource};
use privilege::capability::CapabilitySet;
use project_archive::Unpacked;

use crate::engine::run_blocking;
use crate::project_volumes::project_source;
use crate::{Engine, Error};

/// The directory of a container with its copies of private files: a layer for each archive.
const LAYERS: &str = "private-files";

/// A project archive that has private files.
pub(crate) struct PrivateUpload {
    unpacked: Unpacked,
    paths: Vec<String>,
}

impl Engine {
    /// Returns `None` if a project archive has no private files, or is not on this host. Blocks.
    fn private_upload(&self, source: &str) -> Option<PrivateUpload> {
        let unpacked = self.unpacked_archive(source).ok()?;
        let paths = unpacked.private_files().ok().filter(|paths| !paths.is_empty())?;
        Some(PrivateUpload { unpacked, paths })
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

    /// Lets the user of a defined container read the private files of its uploads and project volumes.
    pub(crate) async fn assign_private_files(
        &self,
        spec: &mut Spec,
        mounts: &[Mount],
        uploads: Vec<PrivateUpload>,
        uid: u32,
    ) -> Result<(), Error> {
        if uid == 0 && is_unrestricted(spec) {
            return Ok(());
        }
        for (index, upload) in uploads.into_iter().enumerate() {
            let top = self.containers().directory(&spec.id).join(LAYERS).join(index.to_string());
            for mount in &mut spec.mounts {
                if let MountKind::Image { layers, .. } = &mut mount.kind
                    && *layers == upload.unpacked.layers
                {
                    layers.insert(0, top.clone());
                }
            }
            run_blocking(move || upload.copy_to(&top, uid)).await?;
        }
        let (engine, mounts) = (self.clone(), mounts.to_vec());
        run_blocking(move || mounts.iter().try_for_each(|mount| engine.assign_in_volume(mount, uid))).await
    }

    fn assign_in_volume(&self, mount: &Mount, uid: u32) -> Result<(), Error> {
        let MountSource::Volume { name, subpath, .. } = &mount.source else { return Ok(()) };
        let Some(upload) = project_source(mount).and_then(|it| self.private_upload(it)) else {
            return Ok(());
        };
        let mut files = Vec::new();
        for path in upload.paths.iter().filter(|path| Path::new(path).starts_with(subpath)) {
            files.push((path.clone(), upload.unpacked.path(path).metadata()?.uid()));
        }
        Ok(self.volumes().assign_private_files(name, &files, uid)?)
    }
}

impl PrivateUpload {
    fn copy_to(&self, top: &Path, uid: u32) -> io::Result<()> {
        DirBuilder::new().recursive(true).mode(0o700).create(top)?;
        fs::set_permissions(top, Permissions::from_mode(0o755))?;
        for entry in &self.paths {
            let path = Unpacked::path_in_layer(entry);
            // The paths are sorted, so that a private parent exists already.
            let parents = Vec::from_iter(path.ancestors().skip(1).map(|directory| top.join(directory)));
            for directory in parents.iter().rev().filter(|directory| !directory.exists()) {
                fs::create_dir(directory)?;
                fs::set_permissions(directory, Permissions::from_mode(0o755))?;
            }
            let (original, copy) = (self.unpacked.path(entry), top.join(&path));
            if original.is_dir() {
                fs::create_dir_all(&copy)?;
            } else {
                fs::copy(&original, &copy)?;
            }
            chown(&copy, Some(uid), None)?;
            // Archives of format 6 have public modes.
            fs::set_permissions(&copy, Permissions::from_mode(fs::metadata(&original)?.mode() & 0o700))?;
        }
        Ok(())
    }
}

/// Returns `true` if root can read the files of others, and become their owner. After `cap_drop: [ALL]`, it can do neither.
fn is_unrestricted(spec: &Spec) -> bool {
    CapabilitySet::for_container(&spec.capabilities_add, &spec.capabilities_drop, spec.privileged)
        .is_ok_and(|it| it.contains("DAC_OVERRIDE") && it.contains("SETUID"))
}
