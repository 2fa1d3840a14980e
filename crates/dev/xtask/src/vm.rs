//! `cargo xtask vm`: tests the packages on Debian with systemd, cgroup v2 and AppArmor, in QEMU. The scripts are in
//! `tests/vm`.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result};

use crate::{image, package, program, workspace};

/// Flags of the test.
#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// The Debian release
    #[arg(long, default_value = "bookworm")]
    suite: String,
    /// The memory of the machine
    #[arg(long, default_value = "3G")]
    memory: String,
    /// Test the release build instead of the unoptimized one
    #[arg(long)]
    release: bool,
    /// Files of checks; by default all in tests/vm/checks
    checks: Vec<PathBuf>,
}

pub fn run(arguments: Arguments) -> Result<()> {
    crate::demo::require_root()?;
    let packages = if arguments.release { package::build_release()? } else { package::build_quick()? };
    let busybox = image::build("busybox", false).context("build image busybox")?;
    let postgres = image::build("postgres", false).context("build image postgres")?;
    let python = image::build("python", false).context("build image python")?;
    let mut run = Command::new(workspace::root().join("tests/vm/run.sh"));
    run.arg(workspace::target_dir()?.join("vm")).arg(arguments.suite).env("MEMORY", arguments.memory);
    program::run(
        run.args([packages.debian, packages.image, busybox, postgres, python]).args(arguments.checks),
    )
}
