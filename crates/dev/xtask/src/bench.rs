//! Builds and runs the benchmarks (the crate `bench`).

use std::os::unix::process::CommandExt;

use anyhow::{Context, Result};

use crate::workspace;

#[derive(Debug, clap::Args)]
#[command(disable_help_flag = true)]
pub struct Arguments {
    /// The benchmark and its flags; `--help` lists them
    #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
    arguments: Vec<String>,
}

/// Replaces this process, since a benchmark cleans up when the process that the user started has ended.
pub fn run(arguments: &Arguments) -> Result<()> {
    let mut cargo = workspace::cargo();
    // Paths among the arguments are relative to the working directory.
    cargo.current_dir(".").args(["run", "--quiet", "--package", "bench", "--"]).args(&arguments.arguments);
    Err(cargo.exec()).context("start cargo")
}
