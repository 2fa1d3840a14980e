//! The Git commit from which a stack is deployed.

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use tokio::process::Command;

/// The commit is only a note, which must not delay a deployment for long.
const TIMEOUT: Duration = Duration::from_secs(10);

/// Returns the abbreviated commit of a directory, with `-dirty` if tracked files differ from it. Returns `None` without
/// a repository, or without Git.
pub(super) async fn commit(dir: &Path) -> Option<String> {
    let commit = git(dir, &["rev-parse", "--short=12", "HEAD"]).await?;
    let changes = git(dir, &["status", "--porcelain", "--untracked-files=no"]).await?;
    Some(if changes.is_empty() { commit } else { format!("{commit}-dirty") })
}

async fn git(dir: &Path, arguments: &[&str]) -> Option<String> {
    let mut command = Command::new("git");
    command.args(["--no-optional-locks", "-c", "core.fsmonitor=", "-C"]).arg(dir).args(arguments);
    command.stdin(Stdio::null()).kill_on_drop(true);
    let output = tokio::time::timeout(TIMEOUT, command.output()).await.ok()?.ok()?;
    output.status.success().then(|| String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
