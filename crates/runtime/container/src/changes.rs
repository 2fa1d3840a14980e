//! Changes to a container's root file system, as for `docker diff`: a comparison of the writable layer with the
//! image.

use std::collections::{BTreeMap, BTreeSet};
use std::ffi::OsString;
use std::fs::Metadata;
use std::io;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::{Path, PathBuf};

use blocking_task::spawn_blocking;

use crate::layer::{Layer, entry, names};
use crate::{Containers, Error};

/// The kind of a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ChangeKind {
    /// The path exists in the image, and it or something below it was changed.
    Modified,
    /// The path does not exist in the image.
    Added,
    /// The path exists in the image, and was deleted.
    Deleted,
}

/// A changed path.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Change {
    /// The absolute path in the container.
    pub path: PathBuf,
    pub kind: ChangeKind,
}

impl Containers {
    /// Returns the changes to the image, sorted by path; volumes and other mounts are ignored.
    pub async fn changes(&self, id: &str) -> Result<Vec<Change>, Error> {
        let container = self.entry(id)?;
        let task = spawn_blocking(move || changes(&container.paths.upper(), &container.spec().layers));
        task.await
            .expect("comparing files does not panic")
            .map_err(Error::io("read the writable layer of", id))
    }

    /// Returns the size of the writable layer.
    pub async fn writable_bytes(&self, id: &str) -> Result<u64, Error> {
        let container = self.entry(id)?;
        let task = spawn_blocking(move || total_size(&container.paths.upper()));
        task.await
            .expect("counting files does not panic")
            .map_err(Error::io("read the writable layer of", id))
    }
}

/// A directory to be compared.
struct Pending {
    /// The path relative to the root.
    path: PathBuf,
    /// The image's layers that contain the directory, topmost first.
    lower: Vec<usize>,
}

fn changes(upper: &Path, layers: &[PathBuf]) -> io::Result<Vec<Change>> {
    let upper = Layer::open(upper)?;
    let layers = layers.iter().map(|layer| Layer::open(layer)).collect::<io::Result<Vec<_>>>()?;
    let mut changes = ChangesByPath::new();
    // The traversal is iterative: a container can nest directories deeper than the stack allows recursion.
    let mut pending = vec![Pending { path: PathBuf::new(), lower: (0..layers.len()).collect() }];
    while let Some(Pending { path, lower }) = pending.pop() {
        let Some(dir) = upper.dir(&path)? else { continue };
        for name in names(&dir)? {
            let path = path.join(&name);
            let Some(meta) = entry(&dir, &name)? else { continue };
            let image = Image::look_up(&layers, &lower, &path)?;
            let kind = match &image {
                Some(_) if is_whiteout(&meta) => Some(ChangeKind::Deleted),
                None if is_whiteout(&meta) => None,
                None => Some(ChangeKind::Added),
                Some(image) => differs(&image.meta, &meta).then_some(ChangeKind::Modified),
            };
            changes.extend(kind.map(|kind| (path.clone().into_os_string(), kind)));
            let (was_dir, is_dir) = (image.as_ref().is_some_and(|image| image.meta.is_dir()), meta.is_dir());
            let lower = image.map(|image| image.dirs).unwrap_or_default();
            // An opaque directory hides the contents of the image's directory.
            if was_dir && (!is_dir || upper.is_opaque(&path)) && !is_whiteout(&meta) {
                let remaining = upper.dir(&path)?.map(|dir| names(&dir)).transpose()?.unwrap_or_default();
                let deleted =
                    children(&layers, &lower, &path)?.into_iter().filter(|name| !remaining.contains(name));
                changes.extend(deleted.map(|name| (path.join(name).into_os_string(), ChangeKind::Deleted)));
            }
            if is_dir {
                pending.push(Pending { path, lower });
            }
        }
    }
    Ok(with_parents(changes))
}

/// Changes by path relative to the root, in byte order.
type ChangesByPath = BTreeMap<OsString, ChangeKind>;

/// Adds the parent directories of all changes as modified, as Docker does.
fn with_parents(mut changes: ChangesByPath) -> Vec<Change> {
    for path in changes.keys().map(PathBuf::from).collect::<Vec<_>>() {
        // The ancestors of a change that is already in the map are added with that change.
        let ancestors = path.ancestors().skip(1).take_while(|ancestor| !ancestor.as_os_str().is_empty());
        let added =
            ancestors.take_while(|ancestor| !changes.contains_key(ancestor.as_os_str())).map(Path::to_owned);
        for parent in added.collect::<Vec<_>>() {
            changes.insert(parent.into_os_string(), ChangeKind::Modified);
        }
    }
    changes.into_iter().map(|(path, kind)| Change { path: Path::new("/").join(path), kind }).collect()
}

/// An entry of the image.
pub(crate) struct Image {
    pub(crate) meta: Metadata,
    /// The layers that contain it, if it is a directory.
    dirs: Vec<usize>,
}

impl Image {
    /// Returns the entry at a path relative to the root.
    pub(crate) fn find(layers: &[Layer], path: &Path) -> io::Result<Option<Image>> {
        let mut found = None;
        let mut lower: Vec<usize> = (0..layers.len()).collect();
        let ancestors: Vec<&Path> = path.ancestors().filter(|path| !path.as_os_str().is_empty()).collect();
        for path in ancestors.into_iter().rev() {
            found = Self::look_up(layers, &lower, path)?;
            lower = found.as_ref().map(|image| image.dirs.clone()).unwrap_or_default();
        }
        Ok(found)
    }

    fn look_up(layers: &[Layer], lower: &[usize], path: &Path) -> io::Result<Option<Image>> {
        let mut found: Option<Image> = None;
        for &index in lower {
            let layer = &layers[index];
            let Some(meta) = layer.stat(path)? else { continue };
            if is_whiteout(&meta) {
                break;
            }
            let is_dir = meta.is_dir();
            match &mut found {
                None => found = Some(Image { meta, dirs: if is_dir { vec![index] } else { Vec::new() } }),
                Some(image) if is_dir => image.dirs.push(index),
                Some(_) => break,
            }
            if !is_dir || layer.is_opaque(path) {
                break;
            }
        }
        Ok(found)
    }
}

/// Returns the names in a directory of the image, merged over its layers.
fn children(layers: &[Layer], lower: &[usize], path: &Path) -> io::Result<BTreeSet<OsString>> {
    let mut all = BTreeSet::new();
    for &index in lower {
        if let Some(dir) = layers[index].dir(path)? {
            all.extend(names(&dir)?);
        }
    }
    let mut visible = BTreeSet::new();
    for name in all {
        if Image::look_up(layers, lower, &path.join(&name))?.is_some() {
            visible.insert(name);
        }
    }
    Ok(visible)
}

/// Returns `true` if a file differs from the image's; the modification time of directories is ignored.
pub(crate) fn differs(image: &Metadata, upper: &Metadata) -> bool {
    let permissions = |meta: &Metadata| (meta.mode(), meta.uid(), meta.gid(), meta.rdev());
    let contents = |meta: &Metadata| (meta.size(), meta.mtime(), meta.mtime_nsec());
    permissions(image) != permissions(upper) || (!upper.is_dir() && contents(image) != contents(upper))
}

/// Returns `true` if the file is an overlayfs whiteout, which marks a deleted file.
fn is_whiteout(meta: &Metadata) -> bool {
    meta.file_type().is_char_device() && meta.rdev() == 0
}

/// Returns the total size of the files in a layer; a file with several hard links counts once.
fn total_size(upper: &Path) -> io::Result<u64> {
    let upper = Layer::open(upper)?;
    let (mut bytes, mut counted) = (0, BTreeSet::new());
    let mut pending = vec![PathBuf::new()];
    while let Some(path) = pending.pop() {
        let Some(dir) = upper.dir(&path)? else { continue };
        for name in names(&dir)? {
            let Some(meta) = entry(&dir, &name)? else { continue };
            if meta.is_dir() {
                pending.push(path.join(name));
            } else if meta.nlink() == 1 || counted.insert(meta.ino()) {
                bytes += meta.size();
            }
        }
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    /// Formats the changes like `docker diff`.
    fn diff(upper: &Path, layers: &[PathBuf]) -> String {
        let line = |change: Change| {
            let letter = match change.kind {
                ChangeKind::Modified => 'C',
                ChangeKind::Added => 'A',
                ChangeKind::Deleted => 'D',
            };
            format!("{letter} {}", change.path.display())
        };
        changes(upper, layers).unwrap().into_iter().map(line).collect::<Vec<_>>().join(", ")
    }

    /// Creates files below a directory, or directories for paths that end in `/`.
    fn create_files(dir: &Path, paths: &[&str]) {
        for path in paths {
            let path = dir.join(path);
            if path.to_str().unwrap().ends_with('/') {
                fs::create_dir_all(&path).unwrap();
            } else {
                fs::create_dir_all(path.parent().unwrap()).unwrap();
                fs::write(&path, path.file_name().unwrap().as_encoded_bytes()).unwrap();
            }
        }
    }

    #[test]
    fn parent_directories_are_not_reported_as_added() {
        let dir = tempfile::tempdir().unwrap();
        let (upper, lower) = (dir.path().join("upper"), dir.path().join("lower"));
        create_files(&lower, &["etc/kept", "srv/old", "a/b/"]);
        create_files(&upper, &["srv/new", "a/b/"]);

        assert_eq!(diff(&upper, &[lower]), "C /srv, A /srv/new");
    }

    #[test]
    fn changed_file_types_are_reported() {
        let dir = tempfile::tempdir().unwrap();
        let (upper, lower) = (dir.path().join("upper"), dir.path().join("lower"));
        create_files(&lower, &["dir/inner", "file"]);
        create_files(&upper, &["dir", "file/inner"]);

        assert_eq!(diff(&upper, &[lower]), "C /dir, D /dir/inner, C /file, A /file/inner");
    }

    #[test]
    fn symbolic_links_of_the_container_are_not_followed() {
        let dir = tempfile::tempdir().unwrap();
        let (upper, lower) = (dir.path().join("upper"), dir.path().join("lower"));
        create_files(&lower, &["etc/"]);
        create_files(&upper, &[]);
        fs::create_dir_all(&upper).unwrap();
        std::os::unix::fs::symlink("/etc", upper.join("etc")).unwrap();
        std::os::unix::fs::symlink("/", upper.join("host")).unwrap();

        assert_eq!(diff(&upper, &[lower]), "C /etc, A /host");
        assert_eq!(total_size(&upper).unwrap(), 5);
    }

    #[test]
    fn deep_trees_are_traversed_completely() {
        let dir = tempfile::tempdir().unwrap();
        let (upper, lower) = (dir.path().join("upper"), dir.path().join("lower"));
        create_files(&lower, &["x/"]);
        let deep = "d/".repeat(1_000);
        create_files(&upper, &[&deep]);

        assert_eq!(changes(&upper, &[lower]).unwrap().len(), 1_000);
    }

    #[test]
    fn hard_links_are_counted_once() {
        let dir = tempfile::tempdir().unwrap();
        create_files(dir.path(), &["one/12345", "two/"]);
        fs::hard_link(dir.path().join("one/12345"), dir.path().join("two/other")).unwrap();

        assert_eq!(total_size(dir.path()).unwrap(), 5);
    }
}
