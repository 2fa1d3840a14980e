//! Chooses the files of this computer that a project volume gets. Local work adds databases, sockets and installed
//! packages to a project, which must not keep its code from arriving.

use std::cmp::Reverse;
use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use engine_json::{GitStatus, Omission, PackedSource};
use project_archive::tree::{self, Entry};
use project_archive::{BYTES_MAX, ENTRIES_MAX, Tree};

use super::adoption::is_adopted;
use super::git::FileStatuses;

const SQLITE_HEADER: &[u8; 16] = b"SQLite format 3\0";
/// The endings of the files that belong to a database of SQLite.
const SQLITE_SUFFIXES: [&str; 3] = ["-wal", "-shm", "-journal"];
/// The files and directories in which tools and packages keep files of that format, which are no data of the application.
const TOOL_NAMES: [&str; 4] = [".coverage", "node_modules", "site-packages", "vendor"];

/// The entries to pack, and the names of the outermost omitted ones.
type ReadResult = Result<(Tree, Vec<String>), tree::Error>;

/// The directory or file of a project volume.
pub(super) struct VolumeSource<'a> {
    pub root: &'a Path,
    pub allowed: &'a [PathBuf],
    pub statuses: &'a FileStatuses,
    /// The sources of all mounts of the project.
    pub mounted: &'a [PathBuf],
    /// Those that are mounted where an image keeps its database.
    pub databases: &'a [PathBuf],
    /// Set if the volume does not exist yet. Only then it can get a database.
    pub is_new: bool,
    /// The time at which the volume has adopted this very path. The data from before belongs to the application.
    pub adopted_at: Option<i64>,
}

impl VolumeSource<'_> {
    /// Lists the files, and adds the databases among them and the omitted paths to the `answer`.
    pub(super) fn read(&self, answer: &mut PackedSource) -> Result<Tree, tree::Error> {
        let error = match self.read_without(&|_| false, answer) {
            Ok((content, _)) => return Ok(content),
            Err(error) => error,
        };
        let is_optional =
            |name: &str| self.statuses.ignores_all_of(name) && !(self.is_new && self.may_be_data(name));
        let Ok((_, optional)) = self.read_without(&is_optional, answer) else { return Err(error) };
        let (content, omitted) = self.read_without_largest(optional, answer)?;
        let paths = omitted.iter().map(|name| self.path(name)).collect();
        answer.omission = Some(Omission { paths, reason: format::error_chain(&error) });
        Ok(content)
    }

    /// Returns `true` for a path that contains a mount, or is in an ignored one. A new volume does not start without it.
    fn may_be_data(&self, name: &str) -> bool {
        let mut mounts =
            self.mounted.iter().filter_map(|mounted| mounted.strip_prefix(self.root).ok()?.to_str());
        self.statuses.ignores_all_of("")
            || mounts.any(|mount| {
                Path::new(mount).starts_with(name)
                    || (Path::new(name).starts_with(mount) && self.statuses.ignores_all_of(mount))
            })
    }

    /// Omits as few of these paths as necessary.
    fn read_without_largest(&self, mut names: Vec<String>, answer: &mut PackedSource) -> ReadResult {
        names.sort_by_cached_key(|name| Reverse(self.share_of_limits(name)));
        for count in 1..names.len() {
            if let Ok(read) = self.read_without(&|name| names[..count].iter().any(|it| it == name), answer) {
                return Ok(read);
            }
        }
        self.read_without(&|name| names.iter().any(|it| it == name), answer)
    }

    fn read_without(&self, is_omitted: &dyn Fn(&str) -> bool, answer: &mut PackedSource) -> ReadResult {
        let mut omitted = Vec::new();
        answer.databases.clear();
        let content = tree::read_except(self.root, self.allowed, &mut |name| {
            let path = self.path(name);
            if self.adopted_at.is_some_and(|time| is_adopted(&path, name, self.statuses, time)) {
                return true;
            }
            if !self.is_new && is_ignored_cache(name, self.statuses) {
                return true;
            }
            if is_omitted(name) {
                omitted.push(name.to_owned());
                return true;
            }
            let is_database = has_database_files(&path) || self.is_local_sqlite(name);
            if !self.is_new {
                let mut databases = SQLITE_SUFFIXES.iter().filter_map(|suffix| name.strip_suffix(suffix));
                return is_database
                    || self.databases.contains(&path)
                    || databases.any(|it| self.is_local_sqlite(it));
            }
            answer.databases.extend(is_database.then_some(path));
            false
        })?;
        Ok((content, omitted))
    }

    /// Unlike [`Path::join`], this adds no slash for an empty name.
    fn path(&self, name: &str) -> PathBuf {
        self.root.join(name).components().collect()
    }

    /// Returns the size of a file or directory, in which each entry counts as its part of an archive. One that cannot be packed is
    /// the largest.
    fn share_of_limits(&self, name: &str) -> u64 {
        let Ok(content) = tree::read(&self.path(name), self.allowed) else { return u64::MAX };
        let size = |entry: &Entry| match entry {
            Entry::File { source, .. } => source.metadata().map_or(0, |metadata| metadata.len()),
            Entry::Directory | Entry::PrivateDirectory(_) | Entry::Symlink(_) | Entry::Whiteout => 0,
        };
        content.values().map(|entry| size(entry) + BYTES_MAX / ENTRIES_MAX as u64).sum()
    }

    fn is_local_sqlite(&self, name: &str) -> bool {
        !name.is_empty() && is_local_sqlite(&self.path(name), name, self.statuses)
    }
}

/// Returns `true` for a database of SQLite that Git does not track. `name` is its path in the source.
pub(super) fn is_local_sqlite(path: &Path, name: &str, statuses: &FileStatuses) -> bool {
    statuses.of(name) != GitStatus::Tracked && !name.split('/').any(belongs_to_tool) && is_sqlite(path)
}

pub(super) fn is_sqlite(path: &Path) -> bool {
    let mut header = [0; SQLITE_HEADER.len()];
    path.is_file()
        && File::open(path).and_then(|mut file| file.read_exact(&mut header)).is_ok()
        && header == *SQLITE_HEADER
}

/// The file with which users declare a directory exclusive is no data.
pub(super) fn has_database_files(dir: &Path) -> bool {
    dir.is_dir()
        && model::DATABASE_FILES
            .iter()
            .any(|name| *name != model::EXCLUSIVE_MARKER && dir.join(name).exists())
}

/// Returns `true` for a cache of a tool that Git ignores. Each computer has another version, and none needs that of another.
pub(super) fn is_ignored_cache(name: &str, statuses: &FileStatuses) -> bool {
    name.split('/').any(is_cache) && statuses.ignores_all_of(name)
}

fn belongs_to_tool(file_name: &str) -> bool {
    TOOL_NAMES.contains(&file_name) || is_cache(file_name)
}

fn is_cache(file_name: &str) -> bool {
    file_name == "__pycache__" || (file_name.starts_with('.') && file_name.ends_with("cache"))
}

#[cfg(test)]
mod tests {
    use engine_json::{PathKind, SourceContent, SourceQuery};

    use super::*;

    /// Reads a repository that ignores all but `main`. Returns the files, the omitted paths and the databases.
    fn read(script: &str, is_new: bool) -> Option<[String; 3]> {
        read_with(&FileStatuses::tracking("main"), script, is_new)
    }

    fn read_with(statuses: &FileStatuses, script: &str, is_new: bool) -> Option<[String; 3]> {
        let dir = tempfile::tempdir().unwrap();
        let root = dir.path().canonicalize().unwrap();
        let setup = format!("echo 1 >main && {script}");
        let mut shell = std::process::Command::new("sh");
        assert!(shell.args(["-c", &setup]).current_dir(&root).status().unwrap().success());
        let mounted = [root.clone(), root.join("mounted")];
        let source = VolumeSource {
            root: &root,
            allowed: &mounted,
            statuses,
            mounted: &mounted,
            databases: &[],
            is_new,
            adopted_at: None,
        };
        let query = SourceQuery { path: root.clone(), content: SourceContent::NewVolume };
        let mut answer = PackedSource {
            query,
            kind: PathKind::Directory,
            archive: None,
            databases: Vec::new(),
            omission: None,
            error: None,
        };

        let content = source.read(&mut answer).ok()?;

        let names = |paths: Vec<PathBuf>| {
            Vec::from_iter(paths.iter().map(|path| path.strip_prefix(&root).unwrap().to_str().unwrap()))
                .join(" ")
        };
        let files = Vec::from_iter(content.into_keys().skip(1)).join(" ");
        Some([files, names(answer.omission.unwrap_or_default().paths), names(answer.databases)])
    }

    #[test]
    fn only_what_prevents_the_upload_is_omitted() {
        let large = "mkdir a b dist && truncate -s 70M a/x && truncate -s 60M b/x && touch dist/x env";
        let link = "mkdir venv dist && ln -s /bin/sh venv/sh";
        let mounted = "mkdir mounted && truncate -s 200M mounted/x";

        assert_eq!(read(large, true).unwrap(), ["b b/x dist dist/x env main", "a", ""]);
        assert_eq!(read(link, true).unwrap(), ["dist main", "venv", ""]);
        assert_eq!(read(mounted, true), None);
        assert_eq!(read(mounted, false).unwrap(), ["main", "mounted", ""]);
        for is_new in [false, true] {
            let dump = "truncate -s 200M dump && mkdir dist && touch dist/x";
            assert_eq!(read(dump, is_new).unwrap(), ["dist dist/x main", "dump", ""]);
        }
    }

    #[test]
    fn without_git_a_path_that_cannot_be_packed_is_an_error() {
        assert_eq!(read_with(&FileStatuses::default(), "ln -s /bin/sh sh", false), None);
    }

    #[test]
    fn local_sqlite_is_reported_or_skipped() {
        let script =
            r"printf 'SQLite format 3\0' | tee .cache geocache main >/dev/null && touch geocache-wal";

        assert_eq!(read(script, true).unwrap(), [".cache geocache geocache-wal main", "", "geocache"]);
        assert_eq!(read(script, false).unwrap(), ["main", "", ""]);
    }

    #[test]
    fn existing_volume_gets_no_ignored_cache() {
        let script = "mkdir __pycache__ cache && touch __pycache__/a .eslintcache";
        let all = ".eslintcache __pycache__ __pycache__/a cache main";
        for (statuses, is_new, expected) in [
            (FileStatuses::tracking("main"), false, "cache main"),
            (FileStatuses::tracking("main"), true, all),
            (FileStatuses::tracking("__pycache__/a"), false, "__pycache__ __pycache__/a cache main"),
            (FileStatuses::default(), false, all),
        ] {
            assert_eq!(read_with(&statuses, script, is_new).unwrap(), [expected, "", ""]);
        }
    }
}
