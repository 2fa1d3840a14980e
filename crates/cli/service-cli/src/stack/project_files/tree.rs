//! Reading of a source from this computer, within the project and the limits of an archive.

use std::fs::{self, File};
use std::io::{ErrorKind, Read as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Component, Path, PathBuf};

use anyhow::{Context as _, Result, bail, ensure};
use engine_json::PathKind;
use project_archive::{BYTES_MAX, ENTRIES_MAX, Entry, Error, Tree};

/// It differs between checkouts of the same files, and may contain credentials.
const GIT_DIRECTORY: &str = ".git";
const HOST_PATH_REMEDY: &str = "to mount the path of the node, set `bind: {x-ship: false}`";

/// Returns what this computer has at a path. A broken link is not missing: it must not become an empty volume.
pub(super) fn kind(path: &Path) -> PathKind {
    match fs::metadata(path) {
        Ok(metadata) if metadata.is_dir() => PathKind::Directory,
        Ok(metadata) if metadata.is_file() => PathKind::File,
        Ok(_) => PathKind::Other,
        Err(error) if error.kind() == ErrorKind::NotFound && !path.is_symlink() => PathKind::Missing,
        Err(_) => PathKind::Unknown,
    }
}

/// Reads a file or directory. Links within it stay links; those to other `allowed` paths are replaced by their content.
pub(super) fn read(path: &Path, allowed: &[PathBuf]) -> Result<Tree> {
    read_except(path, allowed, &mut |_| false)
}

/// Like [`read`], without the entries for whose relative paths `is_skipped` returns `true`.
pub(super) fn read_except(
    path: &Path,
    allowed: &[PathBuf],
    is_skipped: &mut dyn FnMut(&str) -> bool,
) -> Result<Tree> {
    let mut reader =
        Reader { allowed, is_skipped, tree: Tree::new(), budget_bytes: BYTES_MAX, followed: Vec::new() };
    reader.follow(path, "")?;
    Ok(reader.tree)
}

/// Returns an empty directory.
pub(super) fn empty() -> Tree {
    Tree::from([(String::new(), Entry::Directory)])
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
    fn follow(&mut self, path: &Path, name: &str) -> Result<()> {
        let shown = path.display();
        let resolved = path.canonicalize().with_context(|| format!("read {shown}"))?;
        if !self.allowed.iter().any(|allowed| resolved.starts_with(allowed)) {
            let verb = if resolved == path { "is" } else { "leads" };
            bail!(
                "{shown} {verb} outside of the project: to allow it, use --allow-path {}; {HOST_PATH_REMEDY}",
                resolved.display()
            );
        }
        ensure!(
            !self.followed.iter().any(|outer| outer.starts_with(&resolved)),
            "the link {shown} leads to a directory that contains it: remove it"
        );
        self.followed.push(resolved.clone());
        self.add(&resolved, name, 0)?;
        self.followed.pop();
        Ok(())
    }

    /// `depth` is the number of levels below the last followed path.
    fn add(&mut self, path: &Path, name: &str, depth: usize) -> Result<()> {
        if (self.is_skipped)(name) {
            return Ok(());
        }
        ensure!(self.tree.len() < ENTRIES_MAX, Error::TooManyEntries);
        let failed = || format!("read {}", path.display());
        let metadata = fs::symlink_metadata(path).with_context(failed)?;
        let entry = if metadata.is_symlink() {
            let link = fs::read_link(path).with_context(failed)?;
            match link.to_str().filter(|_| stays_inside(&link, depth)) {
                Some(link) => Entry::Symlink(link.to_owned()),
                None => return self.follow(path, name),
            }
        } else if metadata.is_file() {
            self.budget_bytes = self.budget_bytes.checked_sub(metadata.len()).ok_or(Error::TooLarge)?;
            let mut content = Vec::new();
            File::open(path)
                .and_then(|file| file.take(metadata.len()).read_to_end(&mut content))
                .with_context(failed)?;
            if metadata.permissions().mode() & 0o100 == 0 {
                Entry::File(content)
            } else {
                Entry::Executable(content)
            }
        } else if metadata.is_dir() {
            Entry::Directory
        } else {
            bail!("{} is a socket, a pipe or a device: remove it or, {HOST_PATH_REMEDY}", path.display());
        };
        self.tree.insert(name.to_owned(), entry);
        if !metadata.is_dir() {
            return Ok(());
        }
        for child in fs::read_dir(path).with_context(failed)? {
            let child = child.with_context(failed)?.path();
            let Some(file_name) = child.file_name().and_then(|name| name.to_str()) else {
                bail!("the name of {} is not UTF-8: rename it", child.display());
            };
            if file_name != GIT_DIRECTORY {
                self.add(&child, format!("{name}/{file_name}").trim_start_matches('/'), depth + 1)?;
            }
        }
        Ok(())
    }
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

        let tree = read(&project.join("site"), &[project]).unwrap();

        let expected =
            [("", Entry::Directory), ("a", Entry::File("text".into())), ("b", Entry::Symlink("a".into()))];
        assert_eq!(tree, Tree::from(expected.map(|(name, entry)| (name.to_owned(), entry))));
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

            assert!(format!("{error:#}").contains(expected), "{name}: {error:#}");
        }
    }
}
