//! The delivery of the files that an image has at the target of a volume. None counts as tracked, so none is deleted.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use engine_json::{GitStatus, ProjectFile, ProjectFileKind};
use project_archive::VolumeEntry;

use super::listing::{Listing, digest};
use super::{Delivery, OnConflict, SourceKind};
use crate::database_files::belongs_to_sqlite;
use crate::image_files::entries_below;
use crate::{Error, Volumes};

/// The input of [`Volumes::deliver_image`]. Layers are listed from the top.
#[derive(Debug, Clone, Copy)]
pub struct ImageDelivery<'a> {
    /// The name under which the volume records the image.
    pub source: &'a str,
    pub layers: &'a [PathBuf],
    /// The layers of the images that have used the volume before. They stand in for a missing manifest.
    pub former_images: &'a [Vec<PathBuf>],
    pub target: &'a str,
}

impl Volumes {
    /// Gives a volume the files of an image, with their owners and modes. One that the application has rewritten stays.
    pub fn deliver_image(&self, name: &str, delivery: ImageDelivery<'_>) -> Result<(), Error> {
        let ImageDelivery { source, layers, former_images, target } = delivery;
        let to_error = Error::file("read the image's files in", Path::new(target));
        let places = entries_below(layers, target).map_err(&to_error)?;
        let files = describe_all(&places).map_err(&to_error)?;
        let last = match self.delivery_manifest(name) {
            Some(manifest) => manifest,
            None if files.is_empty() => return Ok(()),
            None => {
                let mut former = Vec::new();
                for layers in former_images {
                    former.extend(
                        entries_below(layers, target).and_then(|it| describe_all(&it)).map_err(&to_error)?,
                    );
                }
                infer_manifest(&self.get(name)?.mount_point, former, &files)
                    .map_err(Error::content("read", name))?
            }
        };
        let locate = |path: &str| places[Path::new(path)].clone();
        let delivery =
            Delivery { source, locate: &locate, files: &files, last: &last, on_conflict: OnConflict::Keep };
        self.deliver_from(SourceKind::Image, name, delivery).map(drop)
    }
}

/// Returns the files of former images that a volume still has. Any other version of a file may be from the application.
fn infer_manifest(
    data: &Path,
    former: Vec<ProjectFile>,
    files: &[ProjectFile],
) -> Result<Vec<ProjectFile>, archive::Error> {
    let candidates = [former.as_slice(), files].concat();
    let volume = Listing::read(data, &candidates, &[])?.entries;
    let is_present = |file: &ProjectFile| volume.get(&file.path) == Some(&VolumeEntry::of(file));
    Ok(candidates.into_iter().filter(is_present).collect())
}

/// Returns the entries that can be delivered, sorted by path.
fn describe_all(places: &BTreeMap<PathBuf, PathBuf>) -> io::Result<Vec<ProjectFile>> {
    let mut files = Vec::new();
    for (path, place) in places {
        if let Some(path) = path.to_str() {
            files.extend(describe(path, place)?);
        }
    }
    files.sort_by(|one, other| one.path.cmp(&other.path));
    Ok(files)
}

/// Returns `None` for a database of SQLite, and for special files.
fn describe(path: &str, place: &Path) -> io::Result<Option<ProjectFile>> {
    let metadata = place.symlink_metadata()?;
    let (kind, digest) = if metadata.is_dir() {
        (ProjectFileKind::Directory, String::new())
    } else if metadata.is_symlink() {
        (ProjectFileKind::Symlink, digest(fs::read_link(place)?.as_os_str().as_bytes())?)
    } else if metadata.is_file() && !belongs_to_sqlite(path, &File::open(place)?) {
        (ProjectFileKind::File, digest(File::open(place)?)?)
    } else {
        return Ok(None);
    };
    let (path, size, git_status) = (path.to_owned(), metadata.len(), Some(GitStatus::Untracked));
    Ok(Some(ProjectFile { path, kind, digest, size, git_status, origin: None, private: None }))
}
