//! The client's part of an adoption: it finds the data in its checkout, and has the cluster copy it.

use std::collections::VecDeque;
use std::fs::Metadata;
use std::io;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use anyhow::Result;
use client::{Context, Route, operation};
use engine_json::{GitStatus, LocalData, StackPlan};

use super::git::FileStatuses;
use super::planning::Planning;
use super::volume_source::{has_database_files, is_local_sqlite};

/// The size of the sample of files, from the top. Uploads may be millions.
const REPORTED_FILES_MAX: usize = 1000;
/// The names of untracked files that no application writes.
const SETTINGS: [&str; 2] = [".git", ".env"];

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

/// Returns the databases and the untracked files in a source.
pub(super) fn find_data(root: &Path, git: &FileStatuses) -> LocalData {
    let digest = project_archive::content_digest(root).map(|digest| digest.to_string());
    let (mut data, mut pending) =
        (LocalData { digest, ..LocalData::default() }, VecDeque::from([PathBuf::new()]));
    while let Some(relative) = pending.pop_front() {
        let (path, name) =
            (PathBuf::from_iter(root.join(&relative).components()), relative.to_string_lossy());
        let Ok(metadata) = (if name.is_empty() { path.metadata() } else { path.symlink_metadata() }) else {
            continue;
        };
        let is_unreadable = metadata.is_dir() && path.read_dir().is_err();
        // A server of a database lets no other user in, and changes its directory when it starts.
        if is_unreadable || has_database_files(&path) || is_local_sqlite(&path, &name, git) {
            data.database_changed_at = data.database_changed_at.max(Some(nanoseconds(metadata.modified())));
        } else if metadata.is_dir() {
            let names = path.read_dir().into_iter().flatten().flatten().map(|entry| entry.file_name());
            let names = names.filter(|it| SETTINGS.iter().all(|setting| it != *setting));
            pending.extend(names.map(|it| relative.join(it)));
        } else if git.of(&name) != GitStatus::Tracked && data.files.len() < REPORTED_FILES_MAX {
            data.files.insert(name.into_owned(), nanoseconds(metadata.created().or(metadata.modified())));
        }
    }
    data
}

/// Returns `true` if an untracked path is as it was at an adoption. A readable directory may have later files.
pub(super) fn is_unchanged_since(path: &Path, adopted_at: i64) -> bool {
    let is_older = |it: &Metadata| nanoseconds(it.modified()).max(nanoseconds(it.created())) <= adopted_at;
    path.symlink_metadata().is_ok_and(|it| if it.is_dir() { path.read_dir().is_err() } else { is_older(&it) })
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
        for (files, expected, has_database) in [
            ("main .env .git/HEAD", "", false),
            ("main uploads/a.png", "uploads/a.png", false),
            ("main db/PG_VERSION", "", true),
        ] {
            let dir = tempfile::tempdir().unwrap();
            for path in files.split(' ').map(|name| dir.path().join(name)) {
                fs::create_dir_all(path.parent().unwrap()).unwrap();
                fs::write(path, "1").unwrap();
            }

            let data = find_data(dir.path(), &FileStatuses::tracking("main"));

            assert_eq!(Vec::from_iter(data.files.into_keys()).join(" "), expected);
            assert_eq!(data.database_changed_at.is_some(), has_database, "{files}");
        }
    }

    #[test]
    fn only_a_file_from_before_the_adoption_is_left_out() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("upload");
        fs::write(&file, "1").unwrap();

        assert!(is_unchanged_since(&file, i64::MAX));
        assert!(!is_unchanged_since(&file, 1));
        assert!(!is_unchanged_since(dir.path(), i64::MAX));
    }
}
