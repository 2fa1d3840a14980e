//! Access to the files of the host, within the directory of the project.

use std::io;
use std::path::{Path, PathBuf};

use crate::budget::FILE_BYTES_MAX;
use crate::location::{Location, Problem};

/// Access to the host on which a project is loaded.
pub trait HostEnvironment {
    /// Reads a file; the result may be truncated after `bytes_max` bytes.
    fn read(&self, path: &Path, bytes_max: usize) -> io::Result<Vec<u8>>;
    /// Returns a path with its symbolic links resolved.
    fn resolve(&self, path: &Path) -> io::Result<PathBuf>;
    /// Returns the value of an environment variable.
    fn variable(&self, name: &str) -> Option<String>;
}

/// The location at which another file refers to a file, if one does.
pub(crate) type ReferencedAt<'a> = Option<&'a Location>;

/// Reads a file, which must be inside the project if another file refers to it.
pub(crate) fn read(
    host: &dyn HostEnvironment,
    path: &Path,
    boundary: &Boundary,
    at: &Location,
    referenced_at: ReferencedAt<'_>,
) -> Result<Vec<u8>, Problem> {
    let failed = |error: io::Error| at.problem(format!("cannot read {}: {error}", path.display()));
    if referenced_at.is_some() {
        boundary.check(path, at)?;
        boundary.resolved(host).check(&host.resolve(path).map_err(failed)?, at)?;
    }
    host.read(path, FILE_BYTES_MAX + 1).map_err(failed)
}

/// The paths that a project may refer to: somebody else's compose file must not include private files of the user who
/// deploys it.
#[derive(Debug, Clone)]
pub(crate) struct Boundary {
    pub root: PathBuf,
    /// Further files and directories.
    pub allowed: Vec<PathBuf>,
}

impl Boundary {
    /// Returns the boundary for paths whose symbolic links are resolved.
    pub(crate) fn resolved(&self, host: &dyn HostEnvironment) -> Self {
        let resolve = |path: &PathBuf| host.resolve(path).unwrap_or_else(|_| path.clone());
        Self { root: resolve(&self.root), allowed: self.allowed.iter().map(resolve).collect() }
    }

    /// Returns an error if a path is outside.
    pub(crate) fn check(&self, path: &Path, at: &Location) -> Result<(), Problem> {
        if path.to_string_lossy().contains("://") {
            return Err(at.problem(format!("{} is not on this machine: fetch it first", path.display())));
        }
        if self.allowed.iter().chain([&self.root]).any(|allowed| path.starts_with(allowed)) {
            return Ok(());
        }
        let (path, root) = (path.display(), self.root.display());
        Err(at.problem(format!(
            "{path} is outside of the project directory {root}: to allow it, use --allow-path {path}"
        )))
    }
}

/// Returns `true` if there is no such file. A directory is none: `.env` may be a virtual environment of Python.
pub(crate) fn is_missing(host: &dyn HostEnvironment, path: &Path) -> bool {
    host.read(path, 1)
        .is_err_and(|error| matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::IsADirectory))
}
