//! Chooses the files of this computer that a project volume gets. Local work adds databases, sockets and installed
//! packages to a project, which must not keep its code from arriving.

use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use engine_json::{GitStatus, Omission, PackedSource};
use project_archive::{Tree, tree};

use super::git::FileStatuses;

const SQLITE_HEADER: &[u8; 16] = b"SQLite format 3\0";
const SQLITE_EXTENSIONS: [&str; 3] = ["db", "sqlite", "sqlite3"];

/// The directory or file of a project volume.
pub(super) struct VolumeSource<'a> {
    pub root: &'a Path,
    pub allowed: &'a [PathBuf],
    pub statuses: &'a FileStatuses,
    /// Set if the volume does not exist yet. Only then it can get a database.
    pub is_new: bool,
}

impl VolumeSource<'_> {
    /// Lists the files, and adds the databases among them and the omitted paths to the `answer`.
    pub(super) fn read(&self, databases: &[PathBuf], answer: &mut PackedSource) -> Result<Tree, tree::Error> {
        let mut read_without = |is_omitted: &mut dyn FnMut(&str) -> bool| {
            answer.databases.clear();
            tree::read_except(self.root, self.allowed, &mut |name| {
                let path = self.path(name);
                if is_omitted(name) {
                    return true;
                }
                let is_database = has_database_files(&path) || self.is_local_sqlite(name);
                if !self.is_new {
                    return is_database || databases.contains(&path);
                }
                answer.databases.extend(is_database.then_some(path));
                false
            })
        };
        let error = match read_without(&mut |_| false) {
            Ok(content) => return Ok(content),
            Err(error) => error,
        };
        let is_ignored = |name: &str| self.statuses.ignores_all_of(name);
        let is_ignored_directory =
            |name: &str| !is_ignored("") && is_ignored(name) && self.path(name).is_dir();
        // Each attempt omits more. A new volume does not start without its files, which may well be data.
        let attempts: [&dyn Fn(&str) -> bool; 4] = [
            &|name| is_ignored_directory(name) && self.is_unreadable(name),
            &is_ignored_directory,
            &|name| !self.is_new && is_ignored(name),
            &|_| !self.is_new && !self.statuses.has_repository(),
        ];
        for is_omitted in attempts {
            let mut paths = Vec::new();
            let content = read_without(&mut |name| {
                let is_omitted = is_omitted(name);
                paths.extend(is_omitted.then(|| self.path(name)));
                is_omitted
            });
            if let Ok(content) = content {
                answer.omission = Some(Omission { paths, reason: format::error_chain(&error) });
                return Ok(content);
            }
        }
        Err(error)
    }

    /// Unlike [`Path::join`], this adds no slash for an empty name.
    fn path(&self, name: &str) -> PathBuf {
        self.root.join(name).components().collect()
    }

    /// Returns `true` for an outermost ignored directory that cannot be packed even on its own.
    fn is_unreadable(&self, name: &str) -> bool {
        let parent = name.rsplit_once('/').map_or("", |(parent, _)| parent);
        !self.statuses.ignores_all_of(parent) && tree::read(&self.path(name), self.allowed).is_err()
    }

    /// Returns `true` for a database of SQLite that Git does not track. Tools keep caches of that format in hidden directories.
    fn is_local_sqlite(&self, name: &str) -> bool {
        let path = self.path(name);
        let has_header = || {
            let mut header = [0; SQLITE_HEADER.len()];
            path.is_file()
                && File::open(&path).and_then(|mut file| file.read_exact(&mut header)).is_ok()
                && header == *SQLITE_HEADER
        };
        !name.is_empty()
            && path.extension().is_some_and(|extension| SQLITE_EXTENSIONS.iter().any(|it| extension == *it))
            && !name.split('/').any(|part| part.starts_with('.'))
            && self.statuses.of(name) != GitStatus::Tracked
            && has_header()
    }
}

/// The file with which users declare a directory exclusive is no data.
pub(super) fn has_database_files(dir: &Path) -> bool {
    dir.is_dir()
        && model::DATABASE_FILES
            .iter()
            .any(|name| *name != model::EXCLUSIVE_MARKER && dir.join(name).exists())
}
