//! `stack config`

use anyhow::Result;
use clap::Args;
use client::Context;
use compose::BuildMode;

use super::files::{ComposeFileOptions, convert};

/// The name under which the stack is validated.
const STACK_NAME: &str = "stack";

/// Arguments of `stack config`.
#[derive(Debug, Args)]
pub struct Arguments {
    #[command(flatten)]
    files: ComposeFileOptions,
    /// Do not interpolate variables, and do not validate values
    #[arg(long)]
    skip_interpolation: bool,
}

pub(super) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let (project, host) =
        arguments.files.project(context, None, arguments.skip_interpolation, BuildMode::Show).await?;
    if !arguments.skip_interpolation {
        convert(context, &project, STACK_NAME, &host)?;
    }
    Ok(context.console.write(&project.to_yaml())?)
}
