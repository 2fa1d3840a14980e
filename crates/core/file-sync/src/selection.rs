//! The part of a directory that a receiver asks for with `followpaths`.

use std::collections::HashSet;
use std::ffi::{OsStr, OsString};
use std::os::fd::OwnedFd;
use std::path::{Path, PathBuf};

use archive::platform::{self, Confinement};
use dockerfile::IgnorePatterns;

use crate::SYMLINKS_MAX;
use crate::source::read_directory;

/// The paths that match some patterns, and all that is needed to resolve them.
#[derive(Default)]
pub(crate) struct Selection {
    /// Paths with everything below them; the empty one for the whole directory.
    pub trees: HashSet<PathBuf>,
    /// The directories and symbolic links that lead to them.
    pub traversed: HashSet<PathBuf>,
}

impl Selection {
    /// Resolves patterns with `root` as `/`. No pattern selects everything. Errors are left to the listing.
    pub(crate) fn resolve(root: &OwnedFd, patterns: &[String]) -> Self {
        let mut selection = Self::default();
        selection.trees.extend(patterns.is_empty().then(PathBuf::new));
        let mut pending: Vec<_> =
            patterns.iter().map(|pattern| (PathBuf::new(), PathBuf::from(pattern), 0)).collect();
        let mut visited = HashSet::new();
        while let Some((directory, pattern, links)) = pending.pop() {
            if links > SYMLINKS_MAX || !visited.insert((directory.clone(), pattern.clone())) {
                continue;
            }
            let mut names = pattern.iter();
            let Some(first) = names.next().filter(|name| !name.to_string_lossy().contains("**")) else {
                selection.trees.insert(directory);
                continue;
            };
            for path in candidates(root, &directory, first) {
                let target = platform::read_link(root, &path, Confinement::Beneath);
                pending.push(match target {
                    Ok(Some(target)) => {
                        (directory.clone(), Path::new(&target).join(names.as_path()), links + 1)
                    }
                    Ok(None) | Err(_) => (path.clone(), names.as_path().to_owned(), links),
                });
                selection.traversed.insert(path);
            }
        }
        selection
    }
}

/// Returns the paths that one component of a pattern leads to from a directory.
fn candidates(root: &OwnedFd, directory: &Path, component: &OsStr) -> Vec<PathBuf> {
    match &*component.to_string_lossy() {
        "/" => vec![PathBuf::new()],
        "." => vec![directory.to_owned()],
        ".." => vec![directory.parent().unwrap_or(directory).to_owned()],
        text if text.contains(['*', '?', '[', '\\']) => {
            // Between slashes, `!` and spaces have no special meaning.
            let pattern = IgnorePatterns::new([format!("/{text}/").as_str()]);
            let matches = |name: &OsString| name == component || pattern.is_ignored(&name.to_string_lossy());
            let names = read_directory(root, directory).map(|(_, names)| names).unwrap_or_default();
            names.into_iter().filter(matches).map(|name| directory.join(name)).collect()
        }
        _ => vec![directory.join(component)],
    }
}
