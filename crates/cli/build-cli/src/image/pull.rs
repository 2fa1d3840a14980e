//! `image pull` and `pull`

use anyhow::{Result, bail};
use clap::Args;
use client::Context;
use container_cli::progress::ProgressOutput;
use image_reference::Reference;

/// Arguments of `image pull` and `pull`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// The image, `NAME[:TAG|@DIGEST]`
    #[arg(value_name = "IMAGE")]
    name: String,
    /// Pull all tags of the repository
    #[arg(short, long)]
    all_tags: bool,
    /// Pull the variant for another platform, such as `linux/arm64`
    #[arg(long, value_name = "PLATFORM")]
    platform: Option<String>,
    /// Only display the name at the end
    #[arg(short, long)]
    quiet: bool,
}

pub async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let reference = Reference::parse_normalized(&arguments.name)?;
    if arguments.all_tags && !reference.is_name_only() {
        bail!("tag can't be used with --all-tags/-a");
    }
    if reference.is_name_only() && !arguments.all_tags && !arguments.quiet {
        context.console.write_line("Using default tag: latest")?;
    }
    let reference = if arguments.all_tags { reference } else { reference.with_default_tag() };
    let show = if arguments.quiet { ProgressOutput::Hidden } else { ProgressOutput::Stdout };
    container_cli::pull(context, &reference, arguments.platform.as_deref(), show).await?;
    Ok(context.console.write_line(&reference.to_string())?)
}
