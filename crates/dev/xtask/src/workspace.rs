//! Paths of the repository, and the command line of cargo.

use std::ffi::OsStr;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context, Result};
use serde_json::Value;

use crate::program;

/// Returns the root directory of the repository.
pub fn root() -> PathBuf {
    // The variable at run time has priority: in a target directory that two clones share, this program may come from
    // the other clone.
    let manifest_dir =
        std::env::var_os("CARGO_MANIFEST_DIR").unwrap_or_else(|| env!("CARGO_MANIFEST_DIR").into());
    Path::new(&manifest_dir)
        .ancestors()
        .nth(3)
        .expect("this crate is three directories below the root")
        .to_owned()
}

/// Returns cargo's target directory.
pub fn target_dir() -> Result<PathBuf> {
    let mut cargo = cargo();
    cargo.args(["metadata", "--format-version=1", "--no-deps", "--offline"]);
    let metadata: Value =
        serde_json::from_str(&program::output(&mut cargo)?).context("read what `cargo metadata` printed")?;
    let dir = metadata["target_directory"].as_str().context("`cargo metadata` names no target directory")?;
    Ok(dir.into())
}

/// Returns a command of the cargo that runs this program, with the repository as working directory.
pub fn cargo() -> Command {
    command(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()))
}

/// Like [`cargo`], for a program that runs cargo.
pub fn command(program: impl AsRef<OsStr>) -> Command {
    let mut cargo = Command::new(program);
    cargo.current_dir(root());
    // Variables about this package are removed: build scripts that depend on them would run again, with everything
    // that depends on those, whenever the repository is at another path.
    let variables = std::env::vars_os().map(|(name, _)| name);
    for name in variables.filter(|name| {
        let name = name.to_string_lossy();
        name.starts_with("CARGO_MANIFEST_") || name.starts_with("CARGO_PKG_")
    }) {
        cargo.env_remove(name);
    }
    cargo
}
