//! Builds and runs the deterministic simulation (the crate `simulation`).

use std::process::Command;

use anyhow::{Context, Result, ensure};

use crate::dist::{self, Profile};

#[derive(Debug, clap::Args)]
#[command(disable_help_flag = true)]
pub struct Arguments {
    /// Build with optimization, for long runs; it must come first
    #[arg(long)]
    release: bool,
    /// The arguments of the simulation; `--help` lists them
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    arguments: Vec<String>,
}

pub fn run(arguments: &Arguments) -> Result<()> {
    let profile = if arguments.release { Profile::Release } else { Profile::Simulation };
    let path = dist::build(profile, &["--package", "simulation", "--bin", "simulation"])?;
    let status = Command::new(&path).args(&arguments.arguments).status();
    ensure!(
        status.with_context(|| format!("start {}", path.display()))?.success(),
        "the simulation has failed"
    );
    Ok(())
}
