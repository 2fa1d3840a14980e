//! The client's part of an adoption: it finds the data in its checkout, and has the cluster copy it.

use std::collections::BTreeSet;
use std::fs::Metadata;
use std::io;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use anyhow::Result;
use client::{Context, Route, operation};
use engine_json::{LocalData, StackPlan};
use project_archive::{BYTES_MAX, ENTRIES_MAX, Entry, Tree, tree};

use super::git::FileStatuses;
use super::planning::Planning;
use super::volume_source::{has_database_files, is_ignored_cache, is_local_sqlite};

/// The names of untracked files that no application writes.
const SETTINGS: [&str; 2] = [".git", ".env"];
/// A folder with more entries has uploads, which nobody edits.
const ORIGINALS_PER_FOLDER_MAX: usize = 1000;

impl Planning {
    /// Returns the plan of a deployment, after the adoptions that it needs.
    pub(super) async fn fetch_after_adoption(&mut self, context: &mut Context) -> Result<StackPlan> {
        let plan = self.fetch(context, Route::new(self.path("plan"))).await?;
        if plan.adoptions.is_empty() || !plan.missing_builds.is_empty() {
            return Ok(plan);
        }
        // The next plan would refuse a path outside of the project, but only after the copy.
        for path in self.request.project.data.keys() {
            tree::read_except(path, &self.stack.project_mounts.allowed, &mut |_| true)?;
        }
        let lines: Vec<String> =
            operation::run(context, Route::new(self.path("adopt")), &self.request).await?;
        lines.iter().for_each(|line| context.console.write_error_line(&format::escape::line(line)));
        // The adoption has checked the index, and changed it.
        self.request.check_index = None;
        self.request.project.replaces_volumes = false;
        self.request.project.sources.clear();
        self.fetch(context, Route::new(self.path("plan"))).await
    }
}

/// A file, link or directory of a source.
struct LocalEntry {
    path: PathBuf,
    /// Its path in the source.
    name: String,
    metadata: Metadata,
}

impl LocalEntry {
    /// Follows a link only if it is the source itself.
    fn read(path: PathBuf, name: String) -> Option<Self> {
        let path = if name.is_empty() { path.canonicalize().ok()? } else { path };
        let metadata = path.symlink_metadata().ok()?;
        Some(Self { path, name, metadata })
    }

    fn children(&self) -> impl Iterator<Item = Self> {
        self.path.read_dir().into_iter().flatten().flatten().filter_map(|child| {
            let name = Path::new(&self.name).join(child.file_name());
            Self::read(child.path(), name.to_string_lossy().into_owned())
        })
    }

    /// A server of a database lets no other user in.
    fn is_unreadable_directory(&self) -> bool {
        self.metadata.is_dir() && self.path.read_dir().is_err()
    }

    fn is_database(&self, git: &FileStatuses) -> bool {
        self.is_unreadable_directory()
            || has_database_files(&self.path)
            || is_local_sqlite(&self.path, &self.name, git)
    }

    fn is_adopted(&self, git: &FileStatuses, adopted_at: i64) -> bool {
        let changed_at = nanoseconds(self.metadata.modified()).max(nanoseconds(self.metadata.created()));
        if !self.metadata.is_dir() {
            return changed_at <= adopted_at && !git.is_committed(&self.name);
        }
        self.is_unreadable_directory()
            || changed_at <= adopted_at && self.children().all(|child| child.is_adopted(git, adopted_at))
    }

    fn add_data(&self, git: &FileStatuses, data: &mut LocalData) {
        if self.is_database(git) {
            // Not each server changes its directory when it starts.
            let inner = self.children().map(|child| nanoseconds(child.metadata.modified())).max();
            let own = Some(nanoseconds(self.metadata.modified()));
            data.database_changed_at = data.database_changed_at.max(own).max(inner);
        } else if self.metadata.is_dir() {
            for child in self.children().filter(|it| !SETTINGS.iter().any(|name| it.path.ends_with(name))) {
                child.add_data(git, data);
            }
        } else {
            data.has_files |= !git.is_committed(&self.name);
        }
    }

    /// Adds the adopted files and links at or below this entry, and the directories that were searched.
    fn list_originals(&self, git: &FileStatuses, adopted_at: i64, found: &mut Tree) {
        let is_omitted = self.is_database(git) || is_ignored_cache(&self.name, git);
        if is_omitted || !(self.metadata.is_dir() || self.is_adopted(git, adopted_at)) {
            return;
        }
        let depth = Path::new(&self.name).components().count();
        let Ok(Some(entry)) = tree::read_entry(&self.path, &self.metadata, depth) else { return };
        found.insert(self.name.clone(), entry);
        if !self.metadata.is_dir() || self.children().nth(ORIGINALS_PER_FOLDER_MAX).is_some() {
            return;
        }
        for child in self.children() {
            if tree::checked_name(&child.path).is_ok_and(|name| name != ".git") {
                child.list_originals(git, adopted_at, found);
            }
        }
    }
}

/// Looks for databases in a source, and for files that other clones lack.
pub(super) fn find_data(root: &Path, git: &FileStatuses) -> LocalData {
    let mut data = LocalData::default();
    if let Some(source) = LocalEntry::read(root.to_owned(), String::new()) {
        source.add_data(git, &mut data);
    }
    data
}

/// Returns `true` if a path has only data that is as it was at an adoption. `name` is its path in the source.
pub(super) fn is_adopted(path: &Path, name: &str, git: &FileStatuses, adopted_at: i64) -> bool {
    LocalEntry::read(path.to_owned(), name.to_owned()).is_some_and(|it| it.is_adopted(git, adopted_at))
}

/// Adds the adopted files to a tree, so that they can be replaced and rolled back, and returns the new entries.
pub(super) fn add_originals(
    content: &mut Tree,
    root: &Path,
    git: &FileStatuses,
    adopted_at: i64,
) -> BTreeSet<String> {
    let mut found = Tree::new();
    if let Some(source) = LocalEntry::read(root.to_owned(), String::new()) {
        source.list_originals(git, adopted_at, &mut found);
    }
    fill_archive(content, &found)
}

/// Adds the smallest files of `found`, with their directories, up to the limits of an archive. Returns the new entries.
fn fill_archive(content: &mut Tree, found: &Tree) -> BTreeSet<String> {
    let files = found.iter().filter(|(name, entry)| !entry.is_directory() && !content.contains_key(*name));
    let by_size = BTreeSet::from_iter(files.map(|(name, entry)| (size_bytes(entry), name)));
    let mut total_bytes: u64 = content.values().map(size_bytes).sum();
    let mut added = BTreeSet::new();
    for (bytes, file) in by_size {
        let names = Path::new(file).ancestors().filter_map(Path::to_str);
        let missing = Vec::from_iter(names.filter(|name| !content.contains_key(*name)));
        if total_bytes + bytes > BYTES_MAX || content.len() + missing.len() > ENTRIES_MAX {
            continue;
        }
        total_bytes += bytes;
        for name in missing {
            content.insert(name.to_owned(), found[name].clone());
            added.insert(name.to_owned());
        }
    }
    added
}

fn size_bytes(entry: &Entry) -> u64 {
    match entry {
        Entry::File { source, .. } => source.metadata().map_or(0, |metadata| metadata.len()),
        Entry::Directory | Entry::PrivateDirectory(_) | Entry::Symlink(_) | Entry::Whiteout => 0,
    }
}

/// Returns 0 for a time that the file system does not record.
fn nanoseconds(time: io::Result<SystemTime>) -> i64 {
    let elapsed = time.ok().and_then(|time| time.duration_since(SystemTime::UNIX_EPOCH).ok());
    elapsed.map_or(0, |it| i64::try_from(it.as_nanos()).unwrap_or(i64::MAX))
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[test]
    fn data_is_a_database_or_what_git_does_not_track() {
        for (files, has_files, has_database) in [
            ("main .env .git/HEAD", false, false),
            ("main uploads/a.png", true, false),
            ("main db/PG_VERSION", false, true),
        ] {
            let dir = tempfile::tempdir().unwrap();
            for path in files.split(' ').map(|name| dir.path().join(name)) {
                fs::create_dir_all(path.parent().unwrap()).unwrap();
                fs::write(path, "1").unwrap();
            }

            let data = find_data(dir.path(), &FileStatuses::tracking("main"));

            assert_eq!(data.has_files, has_files, "{files}");
            assert_eq!(data.database_changed_at.is_some(), has_database, "{files}");
        }
    }

    #[test]
    fn database_changes_with_a_file_that_is_written_in_place() {
        let dir = tempfile::tempdir().unwrap();
        let later = SystemTime::UNIX_EPOCH + std::time::Duration::from_secs(8_000_000_000);
        fs::write(dir.path().join("PG_VERSION"), "1").unwrap();
        fs::File::create(dir.path().join("rows")).unwrap().set_modified(later).unwrap();

        let data = find_data(dir.path(), &FileStatuses::default());

        assert_eq!(data.database_changed_at, Some(nanoseconds(Ok(later))));
    }

    #[test]
    fn only_data_from_before_the_adoption_is_left_out() {
        let (dir, mut git) = (tempfile::tempdir().unwrap(), FileStatuses::tracking("seed"));
        fs::create_dir(dir.path().join("uploads")).unwrap();
        for name in ["seed", "uploads/a"] {
            fs::write(dir.path().join(name), "1").unwrap();
        }
        let adopted = |git: &FileStatuses, time| {
            ["", "seed", "uploads", "uploads/a"]
                .map(|name| is_adopted(&dir.path().join(name), name, git, time))
        };

        assert_eq!(adopted(&git, 1), [false; 4]);
        assert_eq!(adopted(&git, i64::MAX), [false, false, true, true]);
        git.modified.insert("seed".to_owned());
        assert_eq!(adopted(&git, i64::MAX), [true; 4]);
    }

    /// Returns the originals that a checkout without Git adds to some content.
    fn originals(mut content: Tree, root: &Path) -> String {
        Vec::from_iter(add_originals(&mut content, root, &FileStatuses::default(), i64::MAX)).join(" ")
    }

    #[test]
    fn originals_fill_an_archive_up_to_its_limits() {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join("up")).unwrap();
        for (name, bytes) in [("a", 1), ("up/b", 2), ("film", BYTES_MAX - 3), ("rest", BYTES_MAX)] {
            fs::File::create(dir.path().join(name)).unwrap().set_len(bytes).unwrap();
        }
        let with_room = |count: usize| -> Tree {
            let others = (1..ENTRIES_MAX - count).map(|number| (number.to_string(), Entry::Directory));
            tree::empty().into_iter().chain(others).collect()
        };
        let mut with_byte = tree::empty();
        let source = dir.path().join("a");
        with_byte.insert("code".to_owned(), Entry::File { source, is_executable: false, private: None });

        assert_eq!(originals(tree::empty(), dir.path()), "a film up up/b");
        assert_eq!(originals(with_byte, dir.path()), "a up up/b");
        for (count, expected) in [(0, ""), (1, "a"), (2, "a film"), (3, "a up up/b")] {
            assert_eq!(originals(with_room(count), dir.path()), expected, "{count}");
        }
    }

    #[test]
    fn ignored_cache_is_no_original() {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join("__pycache__")).unwrap();
        for name in ["__pycache__/a", ".eslintcache", "build"] {
            fs::write(dir.path().join(name), "1").unwrap();
        }

        let added = add_originals(&mut tree::empty(), dir.path(), &FileStatuses::tracking("main"), i64::MAX);

        assert_eq!(Vec::from_iter(added), ["build"]);
    }

    #[test]
    fn originals_leave_out_large_folders_and_what_cannot_be_packed() {
        let dir = tempfile::tempdir().unwrap();
        let uploads = (0..=ORIGINALS_PER_FOLDER_MAX).map(|number| format!("uploads/{number}"));
        let others = ["page", ".wh.page", ".git/HEAD", "db/PG_VERSION"].map(str::to_owned);
        for path in uploads.chain(others).map(|name| dir.path().join(name)) {
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, "1").unwrap();
        }
        for (name, target) in [("inner", "page"), ("outer", "../page")] {
            std::os::unix::fs::symlink(target, dir.path().join(name)).unwrap();
        }

        assert_eq!(originals(tree::empty(), dir.path()), "inner page");
    }
}
