//! The manifest of a volume: the files that deliveries have put there.
//!
//! It is stored beside the content, where no container sees it. In a transfer or a snapshot it is a further file of the content,
//! which the new copy takes out again.

use std::path::{Path, PathBuf};
use std::{fs, io};

use engine_json::ProjectFile;

use crate::disk::{self, Disk, StagingDir};
use crate::{Error, Reading, Volumes};

/// The name of the manifest in a transfer or a snapshot.
pub const ATTACHED_MANIFEST: &str = ".drover-manifest";
pub(crate) const FILE: &str = "delivered.json";
/// The manifest of a delivery that is not complete.
pub(crate) const STAGED: &str = "delivered.next.json";
/// The manifest at the start of the last backup.
pub(crate) const SAVED: &str = "delivered.saved.json";
/// A container can write a file with the name of an attached manifest. That of the largest project has a quarter of this size.
const ATTACHED_BYTES_MAX: u64 = 100_000_000;

/// A manifest in the content of its volume. It leaves on drop.
pub struct AttachedManifest(PathBuf);

impl Drop for AttachedManifest {
    fn drop(&mut self) {
        let _ = fs::remove_file(&self.0);
    }
}

impl Volumes {
    /// Returns the files that deliveries have put in a volume. A manifest that cannot be read counts as missing.
    pub fn delivery_manifest(&self, name: &str) -> Option<Vec<ProjectFile>> {
        serde_json::from_slice(&fs::read(self.disk.file(name, FILE)).ok()?).ok()
    }

    /// Returns `true` if a volume exists, and has no manifest.
    pub fn lacks_manifest(&self, name: &str) -> bool {
        self.get(name).is_ok() && !self.disk.file(name, FILE).exists()
    }

    /// Records the files with which a volume has begun.
    pub fn write_manifest(&self, name: &str, files: &[ProjectFile]) -> Result<(), Error> {
        disk::write_json(&self.disk.file(name, FILE), &files)
    }

    /// Returns a file with the present manifest of a volume, which later deliveries do not change.
    pub fn save_manifest(&self, name: &str) -> Result<Option<PathBuf>, Error> {
        self.disk.link_manifest(name, self.disk.file(name, SAVED))
    }
}

impl Reading {
    /// Adds the manifest to the content of a volume without writers. A link needs no space on the disk.
    pub fn attach_manifest(&self) -> Result<Option<AttachedManifest>, Error> {
        let link = self.volumes.disk.link_manifest(&self.name, self.path().join(ATTACHED_MANIFEST))?;
        Ok(link.map(AttachedManifest))
    }
}

impl StagingDir {
    pub(crate) fn write_manifest(&self, files: &[ProjectFile]) -> Result<(), Error> {
        disk::write_json(&self.data().with_file_name(FILE), &files)
    }

    /// Takes an attached manifest out of the content.
    pub(crate) fn detach_manifest(&self) -> Result<(), Error> {
        let attached = self.data().join(ATTACHED_MANIFEST);
        if !attached.symlink_metadata().is_ok_and(|it| it.is_file() && it.len() <= ATTACHED_BYTES_MAX) {
            return Ok(());
        }
        fs::rename(&attached, self.data().with_file_name(FILE)).map_err(Error::file("move", &attached))
    }
}

impl Disk {
    pub(super) fn stage_manifest(&self, name: &str, files: &[ProjectFile]) -> Result<(), Error> {
        disk::write_json(&self.file(name, STAGED), &files)
    }

    pub(super) fn commit_manifest(&self, name: &str) -> Result<(), Error> {
        let path = self.file(name, FILE);
        fs::rename(self.file(name, STAGED), &path).map_err(Error::file("write", &path))
    }

    /// Returns `None` for a volume without a manifest.
    fn link_manifest(&self, name: &str, link: PathBuf) -> Result<Option<PathBuf>, Error> {
        let manifest = self.file(name, FILE);
        if !manifest.exists() {
            return Ok(None);
        }
        replace_link(&manifest, &link).map_err(Error::file("create", &link))?;
        Ok(Some(link))
    }

    fn file(&self, volume: &str, name: &str) -> PathBuf {
        self.root().join(volume).join(name)
    }
}

/// Follows no symbolic link at `link`. The content of a volume may be on another file system, which gets a copy.
fn replace_link(file: &Path, link: &Path) -> io::Result<()> {
    let _ = fs::remove_file(link);
    match fs::hard_link(file, link) {
        Err(error) if error.kind() == io::ErrorKind::CrossesDevices => {
            io::copy(&mut fs::File::open(file)?, &mut fs::File::create_new(link)?).map(drop)
        }
        linked => linked,
    }
}
