//! The client's part of an adoption: it finds the data in its checkout, and has the cluster copy it.

use std::collections::BTreeSet;
use std::fs::{File, Metadata};
use std::io;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use anyhow::Result;
use client::{Context, Route, operation};
use engine_json::{LocalData, StackPlan};
use project_archive::{BYTES_MAX, ENTRIES_MAX, Entry, Tree, tree};

use super::git::FileStatuses;
use super::planning::Planning;
use super::volume_source::{has_database_files, is_local_sqlite};

/// The names of untracked files that no application writes.
const SETTINGS: [&str; 2] = [".git", ".env"];
/// A folder with more entries has uploads, which nobody edits.
const ORIGINALS_PER_FOLDER_MAX: usize = 1000;
/// The part of an archive that an entry takes besides its content.
const ENTRY_BYTES: u64 = BYTES_MAX / ENTRIES_MAX as u64;

impl Planning {
    /// Returns the plan of a deployment, after the adoptions that it needs.
    pub(super) async fn fetch_after_adoption(&mut self, context: &mut Context) -> Result<StackPlan> {
        let plan = self.fetch(context, Route::new(self.path("plan"))).await?;
        if plan.adoptions.is_empty() || !plan.missing_builds.is_empty() {
            return Ok(plan);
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

/// Looks for databases in a source, and for files that other clones lack.
pub(super) fn find_data(root: &Path, git: &FileStatuses) -> LocalData {
    let (mut data, mut pending) = (LocalData::default(), vec![PathBuf::new()]);
    while let Some(relative) = pending.pop() {
        let (path, name) =
            (PathBuf::from_iter(root.join(&relative).components()), relative.to_string_lossy());
        let Ok(metadata) = (if name.is_empty() { path.metadata() } else { path.symlink_metadata() }) else {
            continue;
        };
        let is_unreadable = metadata.is_dir() && path.read_dir().is_err();
        // A server of a database lets no other user in. Not each one changes its directory when it starts.
        if is_unreadable || has_database_files(&path) || is_local_sqlite(&path, &name, git) {
            let inner = path.read_dir().into_iter().flatten().flatten().flat_map(|entry| entry.metadata());
            let changed_at = inner.chain([metadata]).map(|it| nanoseconds(it.modified())).max();
            data.database_changed_at = data.database_changed_at.max(changed_at);
        } else if metadata.is_dir() {
            let names = path.read_dir().into_iter().flatten().flatten().map(|entry| entry.file_name());
            let names = names.filter(|it| SETTINGS.iter().all(|setting| it != *setting));
            pending.extend(names.map(|it| relative.join(it)));
        } else {
            data.has_files |= !git.is_committed(&name);
        }
    }
    data
}

/// Returns `true` if a path has only data that is as it was at an adoption. `name` is its path in the source.
pub(super) fn is_adopted(path: &Path, name: &str, git: &FileStatuses, adopted_at: i64) -> bool {
    let is_older = |it: &Metadata| nanoseconds(it.modified()).max(nanoseconds(it.created())) <= adopted_at;
    let Ok(metadata) = (if name.is_empty() { path.metadata() } else { path.symlink_metadata() }) else {
        return false;
    };
    if !metadata.is_dir() {
        return is_older(&metadata) && !git.is_committed(name);
    }
    let Ok(entries) = path.read_dir() else { return true };
    is_older(&metadata)
        && entries.flatten().all(|entry| {
            let inner = Path::new(name).join(entry.file_name());
            is_adopted(&entry.path(), &inner.to_string_lossy(), git, adopted_at)
        })
}

/// Adds the adopted files to a tree, so that a rollback can undo a later edit, and returns the new entries. The smallest
/// come first, within a quarter of the room that the archive has left.
pub(super) fn add_originals(
    content: &mut Tree,
    root: &Path,
    git: &FileStatuses,
    adopted_at: i64,
) -> BTreeSet<String> {
    let (mut files, mut pending) = (Vec::new(), vec![PathBuf::new()]);
    while let Some(relative) = pending.pop() {
        let (path, name) =
            (PathBuf::from_iter(root.join(&relative).components()), relative.to_string_lossy());
        if path.is_symlink() && !name.is_empty() || has_database_files(&path) || relative.ends_with(".git") {
            continue;
        }
        if let Ok(entries) = path.read_dir() {
            let entries = entries.flatten().take(ORIGINALS_PER_FOLDER_MAX + 1);
            let inner = Vec::from_iter(entries.map(|entry| relative.join(entry.file_name())));
            if inner.len() <= ORIGINALS_PER_FOLDER_MAX {
                pending.extend(inner);
            }
        } else if path.is_file()
            && is_adopted(&path, &name, git, adopted_at)
            && !is_local_sqlite(&path, &name, git)
            && File::open(&path).is_ok()
        {
            files.push((packed_bytes(&path), relative.clone()));
        }
    }
    files.sort();
    let used = content.values().map(|entry| match entry {
        Entry::File { source, .. } => packed_bytes(source),
        Entry::Directory | Entry::PrivateDirectory(_) | Entry::Symlink(_) | Entry::Whiteout => ENTRY_BYTES,
    });
    let (mut room, mut wanted) = (BYTES_MAX.saturating_sub(used.sum()) / 4, BTreeSet::new());
    for (bytes, file) in &files {
        let Some(rest) = room.checked_sub(*bytes) else { break };
        room = rest;
        wanted.extend(file.ancestors());
    }
    let allowed = Vec::from_iter(root.canonicalize());
    let originals = tree::read_except(root, &allowed, &mut |name| !wanted.contains(Path::new(name)));
    let mut originals = originals.unwrap_or_default();
    originals.retain(|name, _| !content.contains_key(name));
    let names = originals.keys().cloned().collect();
    content.extend(originals);
    names
}

fn packed_bytes(file: &Path) -> u64 {
    ENTRY_BYTES + file.metadata().map_or(0, |metadata| metadata.len())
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
        fs::File::create(dir.path().join("uploads/film")).unwrap().set_len(BYTES_MAX).unwrap();
        let originals = add_originals(&mut tree::empty(), dir.path(), &git, i64::MAX);
        assert_eq!(Vec::from_iter(originals), ["uploads", "uploads/a"]);
        git.modified.insert("seed".to_owned());
        assert_eq!(adopted(&git, i64::MAX), [true; 4]);
    }
}
