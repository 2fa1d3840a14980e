//! What Git knows about the project: the commit from which a stack is deployed, and the status of its files.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use engine_json::GitStatus;
use tokio::process::Command;

/// A deployment also works without Git, which therefore must not delay it for long.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Returns the abbreviated commit of a directory, with `-dirty` if tracked files differ from it. Returns `None` without
/// a repository, or without Git.
pub(super) async fn commit(dir: Option<PathBuf>) -> Option<String> {
    let dir = &dir?;
    let commit = git(dir, &["rev-parse", "--short=12", "HEAD"]).await?;
    let changes = git(dir, &["status", "--porcelain", "--untracked-files=no"]).await?;
    Some(if changes.is_empty() { commit } else { format!("{commit}-dirty") })
}

/// Returns `true` if `HEAD` does not include a commit, as [`commit`] writes it. A shallow clone cannot tell.
pub(super) async fn lacks_commit(dir: Option<PathBuf>, commit: &str) -> bool {
    let Some(dir) = &dir else { return false };
    // Another user has stored that text.
    let commit = commit.trim_end_matches("-dirty");
    if commit.is_empty() || !commit.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return false;
    }
    git(dir, &["rev-parse", "--is-shallow-repository"]).await.is_some_and(|answer| answer == "false")
        && git(dir, &["merge-base", "--is-ancestor", commit, "HEAD"]).await.is_none()
}

/// Returns the root of the work tree that has a directory.
pub(super) async fn work_tree(dir: &Path) -> Option<PathBuf> {
    git(dir, &["rev-parse", "--show-toplevel"]).await.map(PathBuf::from)
}

/// Returns the address from which the repository of a directory was cloned. It may have credentials.
pub(super) async fn remote(dir: &Path) -> Option<String> {
    git(dir, &["config", "--local", "--get", "remote.origin.url"]).await
}

/// The statuses of the files in a directory.
pub(super) struct FileStatuses {
    /// The files that are not ignored, and nested repositories. Absent without a repository.
    listed: Option<BTreeMap<String, GitStatus>>,
}

impl FileStatuses {
    pub(super) async fn read(dir: &Path) -> Self {
        let (tracked, untracked) = tokio::join!(
            git(dir, &["ls-files", "-z"]),
            git(dir, &["ls-files", "-z", "--others", "--exclude-standard"])
        );
        let listed = tracked.zip(untracked).map(|(tracked, untracked)| {
            let mut listed = BTreeMap::new();
            for (output, status) in [(untracked, GitStatus::Untracked), (tracked, GitStatus::Tracked)] {
                let paths = output.split_terminator('\0');
                listed.extend(paths.map(|path| (path.trim_end_matches('/').to_owned(), status)));
            }
            listed
        });
        Self { listed }
    }

    /// Returns the statuses of a repository that ignores all but one file.
    #[cfg(test)]
    pub(super) fn tracking(path: &str) -> Self {
        Self { listed: Some([(path.to_owned(), GitStatus::Tracked)].into()) }
    }

    pub(super) fn has_repository(&self) -> bool {
        self.listed.is_some()
    }

    /// Returns `true` if Git ignores a file, or all files in a directory.
    pub(super) fn ignores_all_of(&self, path: &str) -> bool {
        let prefix = if path.is_empty() { String::new() } else { format!("{path}/") };
        let first_inside = self.listed.as_ref().and_then(|listed| listed.range(prefix.clone()..).next());
        self.of(path) == GitStatus::Ignored
            && first_inside.is_none_or(|(inner, _)| !inner.starts_with(&prefix))
    }

    /// Returns the status of a relative path. Git lists a link or a nested repository instead of the files in it, and does
    /// not say which of those are tracked.
    pub(super) fn of(&self, path: &str) -> GitStatus {
        let Some(listed) = &self.listed else { return GitStatus::Untracked };
        let is_in_listed = || path.match_indices('/').any(|(end, _)| listed.contains_key(&path[..end]));
        match listed.get(path) {
            Some(status) => *status,
            None if is_in_listed() => GitStatus::Untracked,
            None => GitStatus::Ignored,
        }
    }
}

async fn git(dir: &Path, arguments: &[&str]) -> Option<String> {
    let mut command = Command::new("git");
    command.args(["--no-optional-locks", "-c", "core.fsmonitor=", "-C"]).arg(dir).args(arguments);
    command.stdin(Stdio::null()).kill_on_drop(true);
    let output = tokio::time::timeout(TIMEOUT, command.output()).await.ok()?.ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}

#[cfg(test)]
mod tests {
    use GitStatus::{Ignored, Tracked, Untracked};

    use super::*;

    #[test]
    fn path_that_git_does_not_list_is_ignored_only_in_a_repository() {
        let listed = [("src/a", Tracked), ("new", Untracked), ("submodule", Tracked)];
        let repository =
            FileStatuses { listed: Some(listed.map(|(path, status)| (path.to_owned(), status)).into()) };

        let found = ["src/a", "new", "submodule/a", "src/b"].map(|path| repository.of(path));

        assert_eq!(found, [Tracked, Untracked, Untracked, Ignored]);
        assert_eq!(
            ["", "src", "src/b", "s"].map(|path| repository.ignores_all_of(path)),
            [false, false, true, true]
        );
        assert_eq!(FileStatuses { listed: None }.of("src/b"), Untracked);
    }
}
