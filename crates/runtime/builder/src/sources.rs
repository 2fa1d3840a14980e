//! The sources of `COPY` and `ADD`: patterns, and digests of their content.

use std::collections::BTreeSet;
use std::ffi::OsStr;
use std::io::Read;
use std::path::{Path, PathBuf};

use archive::{Entry, Root};
use dockerfile::{NamePattern, has_wildcard};
use image::{Digest, Digester, join_path};

const READ_BYTES: usize = 128 << 10;
/// The maximum length of all paths that a pattern is compared with. Links to `.` multiply them at each wildcard.
const SEARCHED_BYTES_MAX: usize = 256 << 20;

/// Whether sources keep their directories (`--parents`). Only then is `**` any number of them, and a symbolic link is
/// copied instead of its target, as in BuildKit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Parents {
    Kept,
    Dropped,
}

/// What happens to the owners of files.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Owners {
    Kept,
    Replaced,
}

/// A file or directory to copy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct SourceFile {
    /// Relative to the root that it is copied from.
    pub(crate) path: PathBuf,
    pub(crate) is_directory: bool,
    /// The number of leading names that `--parents` leaves out: those before `/./`.
    pub(crate) pivot: usize,
}

impl SourceFile {
    /// Returns the last name; empty for the root.
    pub(crate) fn name(&self) -> &OsStr {
        self.path.file_name().unwrap_or_default()
    }

    /// Returns the path that `--parents` creates in the destination.
    pub(crate) fn below_pivot(&self) -> PathBuf {
        self.path.iter().skip(self.pivot).collect()
    }
}

/// An error of finding the files of a pattern.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SearchError {
    #[error("file not found in build context or excluded by .dockerignore: {0}")]
    NotFound(String),
    #[error("a pattern may search {} MiB of paths; use fewer wildcards", SEARCHED_BYTES_MAX >> 20)]
    TooManyPaths,
    #[error(transparent)]
    Read(archive::Error),
}

/// Returns the files that a pattern matches, sorted by name. Only a path without wildcards must exist.
pub(crate) fn find(root: &Root, pattern: &str, parents: Parents) -> Result<Vec<SourceFile>, SearchError> {
    let (base, rest) =
        pattern.split_once("/./").filter(|_| parents == Parents::Kept).unwrap_or(("", pattern));
    let mut search = Search { root, remaining_bytes: SEARCHED_BYTES_MAX };
    let bases = search.expand(BTreeSet::from([PathBuf::new()]), base, Parents::Dropped)?;
    let pivot = bases.first().map_or(0, |path| path.iter().count());
    let mut files: Vec<SourceFile> = Vec::new();
    for path in search.expand(bases, rest, parents)? {
        // It is copied with its directory.
        if files.last().is_some_and(|last| path.starts_with(&last.path)) {
            continue;
        }
        let stat = root.stat(&path).and_then(|stat| {
            let is_followed = parents == Parents::Dropped || path.iter().count() == pivot;
            if is_followed && !stat.link_target.as_os_str().is_empty() {
                root.stat(&stat.link_target)
            } else {
                Ok(stat)
            }
        });
        if let Some(stat) = unless_missing(stat)? {
            files.push(SourceFile { is_directory: stat.is_directory(), path, pivot });
        }
    }
    if files.is_empty() && !has_wildcard(pattern) {
        return Err(SearchError::NotFound(pattern.to_owned()));
    }
    Ok(files)
}

/// The expansion of one pattern.
struct Search<'a> {
    root: &'a Root,
    remaining_bytes: usize,
}

impl Search<'_> {
    /// Returns the paths that a pattern names below directories. Those that end without a wildcard need not exist.
    fn expand(
        &mut self,
        mut paths: BTreeSet<PathBuf>,
        pattern: &str,
        parents: Parents,
    ) -> Result<BTreeSet<PathBuf>, SearchError> {
        for segment in join_path("/", pattern).split('/').filter(|segment| !segment.is_empty()) {
            paths = if segment == "**" && parents == Parents::Kept {
                self.with_subdirectories(paths)?
            } else if has_wildcard(segment) {
                self.matching(&paths, &NamePattern::new(segment))?
            } else {
                paths.iter().map(|path| self.join(path, segment.as_ref())).collect::<Result<_, _>>()?
            };
        }
        Ok(paths)
    }

    fn matching(
        &mut self,
        directories: &BTreeSet<PathBuf>,
        pattern: &NamePattern,
    ) -> Result<BTreeSet<PathBuf>, SearchError> {
        let is_match =
            |path: &PathBuf| pattern.matches(&path.file_name().unwrap_or_default().to_string_lossy());
        let mut found = BTreeSet::new();
        for directory in directories {
            found.extend(self.list(directory)?.into_iter().filter(is_match));
        }
        Ok(found)
    }

    /// Returns the directories among paths, and all below them that are reached without a symbolic link.
    fn with_subdirectories(&mut self, paths: BTreeSet<PathBuf>) -> Result<BTreeSet<PathBuf>, SearchError> {
        let root = self.root;
        let is_directory = |path: &PathBuf| root.stat(path).is_ok_and(|stat| stat.is_directory());
        let mut pending: Vec<_> = paths.into_iter().filter(|path| is_directory(&path.join("."))).collect();
        let mut found = BTreeSet::new();
        while let Some(directory) = pending.pop() {
            if !found.contains(&directory) {
                pending.extend(self.list(&directory)?.into_iter().filter(is_directory));
                found.insert(directory);
            }
        }
        Ok(found)
    }

    fn list(&mut self, directory: &Path) -> Result<Vec<PathBuf>, SearchError> {
        let names = unless_missing(self.root.names(directory))?.unwrap_or_default();
        names.iter().map(|name| self.join(directory, name)).collect()
    }

    fn join(&mut self, directory: &Path, name: &OsStr) -> Result<PathBuf, SearchError> {
        let size_bytes = size_of::<PathBuf>() + directory.as_os_str().len() + name.len();
        self.remaining_bytes =
            self.remaining_bytes.checked_sub(size_bytes).ok_or(SearchError::TooManyPaths)?;
        Ok(directory.join(name))
    }
}

/// Returns `true` if a pattern without `**` leads through a symbolic link, or to one that is not resolved to a file.
pub(crate) fn passes_link(root: &Root, pattern: &str) -> bool {
    let is_link = |path: &PathBuf| {
        let target = root.stat(path).map(|stat| stat.link_target).unwrap_or_default();
        !target.as_os_str().is_empty() && !root.stat(&target).is_ok_and(|stat| !stat.is_directory())
    };
    let mut search = Search { root, remaining_bytes: SEARCHED_BYTES_MAX };
    let mut paths = BTreeSet::from([PathBuf::new()]);
    pattern.split('/').any(|segment| {
        // The step reports errors.
        paths = search.expand(std::mem::take(&mut paths), segment, Parents::Kept).unwrap_or_default();
        paths.iter().any(is_link)
    })
}

/// Tells a path that does not exist from one that cannot be read, which must not pass for a pattern without a match.
fn unless_missing<T>(result: Result<T, archive::Error>) -> Result<Option<T>, SearchError> {
    match result {
        Ok(value) => Ok(Some(value)),
        Err(archive::Error::NotFound { .. } | archive::Error::NotADirectory { .. }) => Ok(None),
        Err(error) => Err(SearchError::Read(error)),
    }
}

/// Returns a digest of exactly what [`Root::copy_to`] copies: names, permissions and content, without times, and without
/// owners that are replaced. `is_excluded` gets paths relative to the source.
pub(crate) fn digest(
    root: &Root,
    path: &Path,
    owners: Owners,
    is_excluded: &dyn Fn(&Path) -> bool,
) -> Result<Digest, archive::Error> {
    let mut digester = Digester::default();
    let mut buffer = vec![0; READ_BYTES];
    root.visit_except(path, is_excluded, &mut |entry, file| {
        hash_metadata(&mut digester, &entry, owners);
        if let Some(mut file) = file {
            loop {
                match file.read(&mut buffer).map_err(archive::Error::Read)? {
                    0 => break,
                    count => digester.update(&buffer[..count]),
                }
            }
        }
        Ok(())
    })?;
    Ok(digester.finish())
}

/// Hashes what distinguishes two files apart from their content. Each field has its length, so that they cannot run
/// together.
fn hash_metadata(digester: &mut Digester, entry: &Entry, owners: Owners) {
    let Entry { kind, path, link, size, mode, uid, gid, mtime: _, device, xattrs } = entry;
    let (uid, gid) = if owners == Owners::Kept { (*uid, *gid) } else { (0, 0) };
    let numbers = [*mode, uid, gid, device.0, device.1].map(u64::from);
    for number in [*kind as u64, *size, xattrs.len() as u64].into_iter().chain(numbers) {
        digester.update(&number.to_le_bytes());
    }
    let fields = [path, link].into_iter().chain(xattrs.iter().flat_map(|(name, value)| [name, value]));
    for field in fields {
        digester.update(&(field.len() as u64).to_le_bytes());
        digester.update(field);
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    fn tree(files: &[&str]) -> tempfile::TempDir {
        let dir = tempfile::tempdir().unwrap();
        for file in files {
            let path = dir.path().join(file);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, file).unwrap();
        }
        dir
    }

    #[test]
    fn patterns_match_only_files_in_the_context() {
        let dir = tree(&["a.txt", "b.txt", "src/c.rs", "src/d.rs"]);
        std::os::unix::fs::symlink("/etc/passwd", dir.path().join("link")).unwrap();
        let root = Root::open(dir.path()).unwrap();
        let names = |pattern: &str| match find(&root, pattern, Parents::Dropped) {
            Ok(files) => {
                files.iter().map(|file| file.path.display().to_string()).collect::<Vec<_>>().join(" ")
            }
            Err(_) => "none".to_owned(),
        };

        assert_eq!(names("*.txt"), "a.txt b.txt");
        assert_eq!(names("./src/../src/[cd].rs"), "src/c.rs src/d.rs");
        assert_eq!(names("*/c.rs"), "src/c.rs");
        assert_eq!(names("../../a.txt"), "a.txt");
        assert_eq!(names("."), "");
        for missing in ["link", "nothing"] {
            assert_eq!(names(missing), "none", "{missing}");
        }
    }

    #[test]
    fn links_cannot_multiply_a_search_without_limit() {
        let dir = tree(&[]);
        for name in ["a", "b"] {
            std::os::unix::fs::symlink(".", dir.path().join(name)).unwrap();
        }
        let mut search = Search { root: &Root::open(dir.path()).unwrap(), remaining_bytes: 10_000 };
        let mut count = |pattern: &str| {
            search.expand([PathBuf::new()].into(), pattern, Parents::Kept).map(|paths| paths.len())
        };

        assert_eq!(count("**/**/*").unwrap(), 2);
        assert!(count(&"*/".repeat(30)).unwrap_err().to_string().contains("use fewer wildcards"));
    }

    #[test]
    fn digests_depend_on_content_and_not_on_times() {
        let (one, other) = (tree(&["a/x", "a/y"]), tree(&["a/x", "a/y"]));
        let summary = |dir: &tempfile::TempDir| {
            digest(&Root::open(dir.path()).unwrap(), Path::new("a"), Owners::Replaced, &|_| false).unwrap()
        };
        fs::File::open(other.path().join("a/x"))
            .unwrap()
            .set_modified(std::time::SystemTime::UNIX_EPOCH)
            .unwrap();

        assert_eq!(summary(&one), summary(&other));
        fs::write(other.path().join("a/x"), "z").unwrap();
        assert_ne!(summary(&one), summary(&other));
    }
}
