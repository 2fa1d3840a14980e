//! The production preset, with which benchmarks create their clusters.

use std::path::Path;
use std::process::Command;

use anyhow::Result;
use xtask::program;

pub const FLAG: &str = "--production";
/// The settings of the preset, for a release that lacks its flag.
const SETTINGS: &[&str] =
    &["--data-path-encryption", "--refuse-risks", "--check-requests", "--proxy-subnet=10.254.0.0/16"];

/// Returns the flags of `swarm init` and `swarm update` that select the preset in a binary.
pub fn flags(drover: &Path) -> Result<&'static [&'static str]> {
    let help = program::output(Command::new(drover).args(["swarm", "init", "--help"]))?;
    Ok(if help.contains(FLAG) { &[FLAG] } else { SETTINGS })
}
