//! `stack config`

use anyhow::Result;
use clap::Args;
use client::Context;
use compose::{BuildMode, LoadRequest};

use super::files::{ComposeFileOptions, convert, warn};

/// The name under which a stack without a name is validated.
const STACK_NAME: &str = "stack";

/// Arguments of `stack config`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// Use the stored variables of this stack, and the files of its last deployment
    stack: Option<String>,
    #[command(flatten)]
    files: ComposeFileOptions,
    /// Do not interpolate variables, and do not validate values
    #[arg(long)]
    skip_interpolation: bool,
}

pub(super) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let (mut request, host) = arguments.files.request(context).await?;
    if let Some(name) = &arguments.stack {
        request = arguments.files.for_stack(context, name, request, &host).await?;
    }
    let request =
        LoadRequest { keeps_variables: arguments.skip_interpolation, builds: BuildMode::Show, ..request };
    let project = arguments.files.project(context, &request, &host)?;
    if arguments.skip_interpolation {
        warn(context, project.warnings());
    } else {
        let stack = convert(context, &project, arguments.stack.as_deref().unwrap_or(STACK_NAME), &host)?;
        warn(context, &stack.warnings);
    }
    Ok(context.console.write(&project.to_yaml())?)
}
