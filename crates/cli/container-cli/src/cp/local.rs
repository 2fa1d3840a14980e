//! The local side of a copy.

use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result, bail};

use super::copy_target::{Source, Target, archive_name, resolve_link};

/// The maximum number of symbolic links that are followed.
const LINKS_MAX: usize = 40;

/// Returns an error if the parent directory of a destination does not exist, or if the destination is neither a file
/// nor a directory.
pub(super) fn check_output(path: &Path) -> Result<()> {
    let directory = path.parent().filter(|directory| !directory.as_os_str().is_empty());
    if let Some(directory) = directory.filter(|directory| !directory.exists()) {
        bail!("invalid output path: directory \"{}\" does not exist", directory.display());
    }
    if std::fs::metadata(path).is_ok_and(|metadata| !metadata.is_dir() && !metadata.is_file()) {
        bail!("invalid output path: \"{}\" must be a directory or a regular file", path.display());
    }
    Ok(())
}

/// Returns the state of a local destination. Symbolic links are followed, including dangling ones.
pub(super) fn target(path: &str) -> Result<Target> {
    let mut path = path.to_owned();
    for _ in 0..LINKS_MAX {
        let Ok(link) = std::fs::read_link(path.trim_end_matches('/')) else { break };
        path = resolve_link(&path, &link.to_string_lossy());
    }
    let metadata = std::fs::metadata(&path).ok();
    let is_directory = metadata.as_ref().is_some_and(std::fs::Metadata::is_dir);
    Ok(Target { path, exists: metadata.is_some(), is_directory })
}

/// Returns the absolute path and the description of a local source.
pub(super) fn source(path: &str, follows: bool) -> Result<(PathBuf, Source)> {
    let absolute = std::path::absolute(path)?;
    // `absolute` removes a trailing `/` and `/.`, which decide what is copied.
    let suffix = if path.ends_with("/.") || path == "." {
        "/."
    } else if path.ends_with('/') {
        "/"
    } else {
        ""
    };
    let text = format!("{}{suffix}", absolute.to_string_lossy().trim_end_matches("/."));
    let text = if text.is_empty() { "/".to_owned() } else { text };
    let lstat = || format!("lstat {}", absolute.display());
    let metadata =
        if suffix.is_empty() { std::fs::symlink_metadata(&text) } else { std::fs::metadata(&text) };
    let metadata = metadata.with_context(lstat)?;
    if follows && metadata.is_symlink() {
        let resolved = std::fs::canonicalize(&text).with_context(lstat)?;
        let is_directory = resolved.is_dir();
        let name = archive_name(&resolved.to_string_lossy());
        return Ok((resolved, Source { name, new_name: archive_name(&text), is_directory }));
    }
    let source = Source { name: archive_name(&text), new_name: None, is_directory: metadata.is_dir() };
    Ok((text.into(), source))
}

/// Returns the user and the group of this process.
pub(super) fn owner() -> (u32, u32) {
    (rustix::process::geteuid().as_raw(), rustix::process::getegid().as_raw())
}
