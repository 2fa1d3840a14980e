//! The entries of a source on this computer, within the project and the limits of an archive.

use std::collections::BTreeMap;
use std::fs::{self, File, Metadata};
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt as _;
use std::path::{Component, Path, PathBuf};

use engine_json::{PathKind, PrivateFile};

use crate::header::WHITEOUT_PREFIX;
use crate::{BYTES_MAX, ENTRIES_MAX};

/// It differs between checkouts of the same files, and may contain credentials.
const GIT_DIRECTORY: &str = ".git";
const GROUP_AND_OTHERS: u32 = 0o077;
const HOST_PATH_REMEDY: &str = "to mount the path of the node, set `bind: {x-ship: false}`";

/// Entries by their paths relative to the source, which has the empty path. Every directory has an entry.
pub type Tree = BTreeMap<String, Entry>;

/// An entry of a [`Tree`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Entry {
    Directory,
    /// A directory for which only its owner has permissions.
    PrivateDirectory(PrivateFile),
    /// A regular file. Its size and content are read when it is packed.
    File {
        source: PathBuf,
        is_executable: bool,
        /// Set if only its owner has permissions.
        private: Option<PrivateFile>,
    },
    Symlink(String),
    /// The removal of a path of the base. No source has one.
    Whiteout,
}

impl Entry {
    pub fn is_directory(&self) -> bool {
        matches!(self, Self::Directory | Self::PrivateDirectory(_))
    }
}

/// The reason why a source cannot be uploaded.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("read {}", path.display())]
    Read { path: PathBuf, source: io::Error },
    #[error(
        "{} {} outside of the project: to allow it, use --allow-path {}; {HOST_PATH_REMEDY}",
        path.display(),
        if resolved == path { "is" } else { "leads" },
        resolved.display()
    )]
    OutsideOfProject { path: PathBuf, resolved: PathBuf },
    #[error("the link {} leads to a directory that contains it: remove it", .0.display())]
    Cycle(PathBuf),
    #[error("{} is a socket, a pipe or a device: remove it or, {HOST_PATH_REMEDY}", .0.display())]
    SpecialFile(PathBuf),
    #[error("the name of {} is not UTF-8: rename it", .0.display())]
    InvalidName(PathBuf),
    #[error("the name of {} starts with `{WHITEOUT_PREFIX}`, which marks a removed file in an image: rename it", .0.display())]
    ReservedName(PathBuf),
    #[error(transparent)]
    Limit(#[from] crate::Error),
}

/// Returns what this computer has at a path. A broken link is not missing: it must not become an empty volume.
pub fn kind(path: &Path) -> PathKind {
    match fs::metadata(path) {
        Ok(metadata) if metadata.is_dir() => PathKind::Directory,
        Ok(metadata) if metadata.is_file() => PathKind::File,
        Ok(_) => PathKind::Other,
        Err(error) if error.kind() == ErrorKind::NotFound && !path.is_symlink() => PathKind::Missing,
        Err(_) => PathKind::Unknown,
    }
}

/// Lists a file or directory. Links within it stay links; those to other `allowed` paths are replaced by their content.
pub fn read(path: &Path, allowed: &[PathBuf]) -> Result<Tree, Error> {
    read_except(path, allowed, &mut |_| false)
}

/// Like [`read`], without the entries for whose relative paths `is_skipped` returns `true`.
pub fn read_except(
    path: &Path,
    allowed: &[PathBuf],
    is_skipped: &mut dyn FnMut(&str) -> bool,
) -> Result<Tree, Error> {
    let mut reader =
        Reader { allowed, is_skipped, tree: Tree::new(), budget_bytes: BYTES_MAX, followed: Vec::new() };
    reader.follow(path, "")?;
    Ok(reader.tree)
}

/// Returns the entry for a path that is `depth` levels below its source, or `None` for a link that leaves the source.
pub fn read_entry(path: &Path, metadata: &Metadata, depth: usize) -> Result<Option<Entry>, Error> {
    let failed = |source| Error::Read { path: path.to_owned(), source };
    let (mode, uid) = (metadata.mode() & 0o777, metadata.uid());
    let private = (mode & GROUP_AND_OTHERS == 0).then_some(PrivateFile { mode, uid });
    if metadata.is_symlink() {
        let link = fs::read_link(path).map_err(failed)?;
        let entry = link.to_str().map(|link| Entry::Symlink(link.to_owned()));
        Ok(if stays_inside(&link, depth) { entry } else { None })
    } else if metadata.is_file() {
        // Callers can still leave out an unreadable file here.
        File::open(path).map_err(failed)?;
        Ok(Some(Entry::File { source: path.to_owned(), is_executable: mode & 0o100 != 0, private }))
    } else if metadata.is_dir() {
        Ok(Some(private.map_or(Entry::Directory, Entry::PrivateDirectory)))
    } else {
        Err(Error::SpecialFile(path.to_owned()))
    }
}

/// Returns the last component of a path, unless an archive cannot have that name.
pub fn checked_name(path: &Path) -> Result<&str, Error> {
    let Some(name) = path.file_name().and_then(|name| name.to_str()) else {
        return Err(Error::InvalidName(path.to_owned()));
    };
    if name.starts_with(WHITEOUT_PREFIX) {
        return Err(Error::ReservedName(path.to_owned()));
    }
    Ok(name)
}

/// Returns an empty directory.
pub fn empty() -> Tree {
    Tree::from([(String::new(), Entry::Directory)])
}

/// Returns a directory with one file: the source of `tree`, under this name.
pub fn single_file(name: &str, mut tree: Tree) -> Tree {
    empty().into_iter().chain(tree.remove("").map(|file| (name.to_owned(), file))).collect()
}

struct Reader<'a> {
    allowed: &'a [PathBuf],
    is_skipped: &'a mut dyn FnMut(&str) -> bool,
    tree: Tree,
    budget_bytes: u64,
    /// The resolved paths of the source and of the links that lead to the present entry.
    followed: Vec<PathBuf>,
}

impl Reader<'_> {
    fn follow(&mut self, path: &Path, name: &str) -> Result<(), Error> {
        let resolved = path.canonicalize().map_err(|source| Error::Read { path: path.to_owned(), source })?;
        let is_allowed = self.allowed.iter().any(|allowed| resolved.starts_with(allowed));
        if !is_allowed && !has_only_directories(&resolved) {
            return Err(Error::OutsideOfProject { path: path.to_owned(), resolved });
        }
        if self.followed.iter().any(|outer| outer.starts_with(&resolved)) {
            return Err(Error::Cycle(path.to_owned()));
        }
        self.followed.push(resolved.clone());
        self.add(&resolved, name, 0)?;
        self.followed.pop();
        Ok(())
    }

    /// `depth` is the number of levels below the last followed path.
    fn add(&mut self, path: &Path, name: &str, depth: usize) -> Result<(), Error> {
        if (self.is_skipped)(name) {
            return Ok(());
        }
        if self.tree.len() >= ENTRIES_MAX {
            return Err(crate::Error::TooManyEntries.into());
        }
        let failed = |source| Error::Read { path: path.to_owned(), source };
        let metadata = fs::symlink_metadata(path).map_err(failed)?;
        if metadata.is_file() {
            self.budget_bytes =
                self.budget_bytes.checked_sub(metadata.len()).ok_or(crate::Error::TooLarge)?;
        }
        let Some(entry) = read_entry(path, &metadata, depth)? else { return self.follow(path, name) };
        self.tree.insert(name.to_owned(), entry);
        if !metadata.is_dir() {
            return Ok(());
        }
        for child in fs::read_dir(path).map_err(failed)? {
            let child = child.map_err(failed)?.path();
            let file_name = checked_name(&child)?;
            if file_name != GIT_DIRECTORY {
                self.add(&child, format!("{name}/{file_name}").trim_start_matches('/'), depth + 1)?;
            }
        }
        Ok(())
    }
}

/// Returns `true` for a directory without any file, which needs no permission to be sent.
fn has_only_directories(path: &Path) -> bool {
    let is_empty = |entry: io::Result<fs::DirEntry>| {
        entry.is_ok_and(|it| {
            it.file_type().is_ok_and(|kind| kind.is_dir()) && has_only_directories(&it.path())
        })
    };
    fs::read_dir(path).is_ok_and(|mut entries| entries.all(is_empty))
}

/// Returns `true` if a link at this depth of a directory refers to a path in that directory.
fn stays_inside(link: &Path, depth: usize) -> bool {
    let parts = || link.components().filter(|part| *part != Component::CurDir);
    let levels = parts().take_while(|part| *part == Component::ParentDir).count();
    levels < depth && parts().skip(levels).all(|part| matches!(part, Component::Normal(_)))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::symlink;
    use std::os::unix::net::UnixListener;

    use super::*;

    #[test]
    fn links_are_kept_within_the_source_and_followed_within_the_project() {
        let dir = tempfile::tempdir().unwrap();
        let project = dir.path().canonicalize().unwrap();
        fs::create_dir_all(project.join("site/.git")).unwrap();
        fs::write(project.join("shared"), "text").unwrap();
        symlink("../shared", project.join("site/a")).unwrap();
        symlink("a", project.join("site/b")).unwrap();

        let tree = read(&project.join("site"), std::slice::from_ref(&project)).unwrap();

        let shared = read(&project.join("shared"), &[project]).unwrap()[""].clone();
        let expected = [("", Entry::Directory), ("a", shared), ("b", Entry::Symlink("a".into()))];
        assert_eq!(tree, Tree::from(expected.map(|(name, entry)| (name.to_owned(), entry))));
    }

    #[test]
    fn directory_outside_of_the_project_is_refused_only_with_files() {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join("web")).unwrap();
        assert_eq!(read(dir.path(), &[]).unwrap().len(), 2);

        fs::write(dir.path().join("web/key"), "").unwrap();

        assert!(matches!(read(dir.path(), &[]), Err(Error::OutsideOfProject { .. })));
    }

    #[test]
    fn sources_that_cannot_be_shipped_are_refused() {
        let dir = tempfile::tempdir().unwrap();
        let project = dir.path().canonicalize().unwrap().join("project");
        for name in ["link", "cycle", "socket", "large"] {
            fs::create_dir_all(project.join(name)).unwrap();
        }
        fs::write(dir.path().join("private"), "").unwrap();
        symlink("../../private", project.join("link/a")).unwrap();
        symlink("..", project.join("cycle/a")).unwrap();
        let _listener = UnixListener::bind(project.join("socket/a")).unwrap();
        File::create(project.join("large/a")).unwrap().set_len(BYTES_MAX + 1).unwrap();

        for (name, expected) in [
            ("../private", "--allow-path"),
            ("link", "leads outside of the project"),
            ("cycle", "contains it"),
            ("socket", "is a socket"),
            ("large", "more than 100 MB"),
            ("missing", "No such file"),
        ] {
            let error = read(&project.join(name), std::slice::from_ref(&project)).unwrap_err();

            assert!(format::error_chain(&error).contains(expected), "{name}: {error:?}");
        }
    }
}
