//! `drover manual`: manual pages of all commands, for packages.

use std::path::PathBuf;

use anyhow::Context;

/// Arguments of `manual`.
#[derive(Debug, clap::Args)]
pub struct Args {
    /// The directory for the pages
    directory: PathBuf,
}

pub fn run(Args { directory }: Args, program: clap::Command) -> anyhow::Result<()> {
    std::fs::create_dir_all(&directory)
        .and_then(|()| clap_mangen::generate_to(program, &directory))
        .with_context(|| format!("write the manual to {}", directory.display()))
}
