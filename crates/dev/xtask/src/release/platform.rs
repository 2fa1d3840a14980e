//! The platforms of a release, and the builds of their binaries.

use std::collections::BTreeSet;
use std::env::consts::ARCH;
use std::path::PathBuf;
use std::process::Command;

use anyhow::Result;

use crate::{dist, program, workspace};

#[derive(Debug, Clone, Copy, clap::ValueEnum)]
pub(super) enum Platform {
    LinuxAmd64,
    LinuxArm64,
    DarwinArm64,
}

impl Platform {
    pub(super) fn file_name(self) -> &'static str {
        match self {
            Self::LinuxAmd64 => "drover-linux-amd64",
            Self::LinuxArm64 => "drover-linux-arm64",
            Self::DarwinArm64 => "drover-darwin-arm64",
        }
    }

    pub(super) fn target(self) -> &'static str {
        match self {
            Self::LinuxAmd64 => "x86_64-unknown-linux-gnu",
            Self::LinuxArm64 => "aarch64-unknown-linux-gnu",
            Self::DarwinArm64 => "aarch64-apple-darwin",
        }
    }

    pub(super) fn debian_architecture(self) -> Option<&'static str> {
        match self {
            Self::LinuxAmd64 => Some("amd64"),
            Self::LinuxArm64 => Some("arm64"),
            Self::DarwinArm64 => None,
        }
    }

    /// Returns the flags of cargo that select the binary.
    fn selection(self) -> Vec<&'static str> {
        let package: &[&str] = match self {
            Self::LinuxAmd64 | Self::LinuxArm64 => &["--package=drover"],
            Self::DarwinArm64 => &["--package=cli", "--features=standalone"],
        };
        ["--target", self.target()].into_iter().chain(package.iter().copied()).collect()
    }

    /// Returns the crates in the binary; those of a registry have the form `NAME vVERSION`.
    pub(super) fn crates(self) -> Result<BTreeSet<String>> {
        let mut tree = workspace::cargo();
        tree.args(["tree", "--locked", "--edges=normal,no-proc-macro", "--prefix=none", "--color=never"]);
        let lines = program::output(tree.args(self.selection()))?;
        Ok(lines.lines().map(|line| line.trim_end_matches(" (*)").to_owned()).collect())
    }

    /// Builds the binary, and returns its path.
    pub(super) fn build(self, arguments: &dist::Arguments) -> Result<PathBuf> {
        let profile = if arguments.quick { dist::Profile::Test } else { dist::Profile::Dist };
        if self.target() == format!("{ARCH}-unknown-linux-gnu") {
            return dist::build_drover(profile);
        }
        let mut build = workspace::command(workspace::root().join("deploy/with-toolchain.sh"));
        build.env("CARGO_TARGET_DIR", workspace::target_dir()?).args([self.target(), "cargo"]);
        match self {
            Self::LinuxAmd64 | Self::LinuxArm64 => build.arg("build"),
            Self::DarwinArm64 => build.arg("zigbuild").envs(commit().map(|commit| ("DROVER_COMMIT", commit))),
        };
        build.args(self.selection()).args(profile.flags());
        dist::run_build(build)
    }
}

/// Returns the commit of the sources. A build script in `cli` would have that crate compiled again after each commit.
fn commit() -> Option<String> {
    let mut git = Command::new("git");
    git.current_dir(workspace::root()).args(["--git-dir=.git", "rev-parse", "--short=8", "HEAD"]);
    std::env::var("DROVER_COMMIT").ok().or_else(|| Some(program::output(&mut git).ok()?.trim().to_owned()))
}
