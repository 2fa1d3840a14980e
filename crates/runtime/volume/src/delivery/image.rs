//! The delivery of the files that an image has at the target of a volume. None is deleted, and an image replaces only
//! the files of its own repository, which is their origin.

use std::collections::{BTreeMap, BTreeSet};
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
    pub repository: &'a str,
    pub layers: &'a [PathBuf],
    /// The layers of the former images of its service. They stand in for missing entries of the manifest.
    pub former_images: &'a [Vec<PathBuf>],
    pub target: &'a str,
}

impl Volumes {
    /// Gives a volume the files of an image, with their owners and modes. One that the application has rewritten stays.
    pub fn deliver_image(&self, name: &str, delivery: ImageDelivery<'_>) -> Result<(), Error> {
        let ImageDelivery { source, repository, layers, former_images, target } = delivery;
        let to_error = Error::file("read the image's files in", Path::new(target));
        let places = entries_below(layers, target).map_err(&to_error)?;
        let mut files = describe_all(&places, repository).map_err(&to_error)?;
        let manifest = self.delivery_manifest(name);
        if manifest.is_none() && files.is_empty() {
            return Ok(());
        }
        let mut last = manifest.unwrap_or_default();
        let is_own = |file: &ProjectFile| file.origin.as_deref() == Some(repository);
        if !last.iter().any(is_own) {
            let describe_image =
                |layers: &Vec<PathBuf>| describe_all(&entries_below(layers, target)?, repository);
            let former: io::Result<Vec<_>> = former_images.iter().map(describe_image).collect();
            let own = infer_manifest(&self.get(name)?.mount_point, &former.map_err(&to_error)?, &files)
                .map_err(Error::content("read", name))?;
            let paths: BTreeSet<&String> = own.iter().map(|file| &file.path).collect();
            last.retain(|file| !paths.contains(&file.path));
            last.extend(own);
        }
        let foreign: BTreeMap<&String, &ProjectFile> = last
            .iter()
            .filter(|file| !is_own(file) && !is_directory(file))
            .map(|file| (&file.path, file))
            .collect();
        files.retain(|file| !foreign.contains_key(&file.path));
        mark_possible_data(&mut files, &last);
        // As unchanged entries they stay in the manifest, also if the application has deleted their files.
        files.extend(foreign.into_values().cloned());
        files.sort_by(|one, other| one.path.cmp(&other.path));
        let locate = |path: &str| places[Path::new(path)].clone();
        let delivery =
            Delivery { source, locate: &locate, files: &files, last: &last, on_conflict: OnConflict::Keep };
        self.deliver_from(SourceKind::Image, name, delivery).map(drop)
    }
}

/// Returns the files of former images that a volume still has, and those of all of them that the application has deleted.
/// Any other version of a file may be from the application.
fn infer_manifest(
    data: &Path,
    former: &[Vec<ProjectFile>],
    files: &[ProjectFile],
) -> Result<Vec<ProjectFile>, archive::Error> {
    let candidates = [former.concat().as_slice(), files].concat();
    let volume = Listing::read(data, &candidates, &[])?.entries;
    let has = |image: &Vec<ProjectFile>, file: &ProjectFile| {
        image.binary_search_by(|it| it.path.cmp(&file.path)).is_ok_and(|at| image[at] == *file)
    };
    let was_delivered = |file: &ProjectFile| match volume.get(&file.path) {
        Some(entry) => *entry == VolumeEntry::of(file),
        None => !is_directory(file) && !former.is_empty() && former.iter().all(|image| has(image, file)),
    };
    Ok(candidates.into_iter().filter(was_delivered).collect())
}

/// Lets files enter no folder that has only files of the application, such as its uploads. A folder that has delivered
/// ones, other than placeholders like `.gitkeep`, may mix them with generated files.
fn mark_possible_data(files: &mut [ProjectFile], last: &[ProjectFile]) {
    let is_hidden = |path: &Path| path.file_name().is_some_and(|name| name.as_bytes().starts_with(b"."));
    let delivered = last.iter().filter(|file| !is_directory(file)).map(|file| Path::new(&file.path));
    let folders: BTreeSet<&Path> =
        delivered.filter(|path| !is_hidden(path)).filter_map(Path::parent).collect();
    for file in files.iter_mut().filter(|file| !is_directory(file)) {
        if Path::new(&file.path).parent().is_some_and(|folder| !folders.contains(folder)) {
            file.git_status = Some(GitStatus::Ignored);
        }
    }
}

fn is_directory(file: &ProjectFile) -> bool {
    file.kind == ProjectFileKind::Directory
}

/// Returns the entries that can be delivered, sorted by path.
fn describe_all(places: &BTreeMap<PathBuf, PathBuf>, repository: &str) -> io::Result<Vec<ProjectFile>> {
    let mut files = Vec::new();
    for (path, place) in places {
        if let Some(path) = path.to_str() {
            files.extend(describe(path, place, repository)?);
        }
    }
    files.sort_by(|one, other| one.path.cmp(&other.path));
    Ok(files)
}

/// Returns `None` for a database of SQLite, and for special files.
fn describe(path: &str, place: &Path, repository: &str) -> io::Result<Option<ProjectFile>> {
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
    let (path, size, origin) = (path.to_owned(), metadata.len(), Some(repository.to_owned()));
    Ok(Some(ProjectFile { path, kind, digest, size, git_status: None, origin, private: None }))
}
