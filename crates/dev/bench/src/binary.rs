//! The drover binary that is measured.

use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use anyhow::{Context, Result};
use xtask::dist;

/// The value of `--drover`.
pub static SELECTED: OnceLock<PathBuf> = OnceLock::new();

/// Returns the binary of `--drover`, or builds the release binary.
pub fn path() -> Result<PathBuf> {
    selected_or_built(dist::Arguments::default())
}

/// Like [`path`], with flags for the build.
pub fn selected_or_built(build: dist::Arguments) -> Result<PathBuf> {
    SELECTED.get().map_or_else(|| dist::run(build), |path| absolute_path(path))
}

pub fn absolute_path(path: &Path) -> Result<PathBuf> {
    path.canonicalize().with_context(|| format!("find {}", path.display()))
}
