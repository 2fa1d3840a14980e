//! `image push` and `push`

use anyhow::{Result, bail};
use clap::Args;
use client::{Context, Route, credentials, percent_encode_path};
use container_cli::progress::{self, ProgressOutput};
use image_reference::Reference;

/// Arguments of `image push` and `push`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// The image, `NAME[:TAG]`
    #[arg(value_name = "IMAGE")]
    name: String,
    /// Push all tags of the image
    #[arg(short, long)]
    all_tags: bool,
    /// Has no effect: images are verified by their digests
    #[arg(long, hide = true, num_args = 0..=1, require_equals = true, default_missing_value = "true", value_parser = format::boolean::parse)]
    disable_content_trust: Option<bool>,
    /// Only the variant for this platform, such as `linux/arm64`
    #[arg(long, value_name = "PLATFORM")]
    platform: Option<String>,
    /// Only display the name at the end
    #[arg(short, long)]
    quiet: bool,
}

pub async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let reference = Reference::parse_normalized(&arguments.name)?;
    if reference.digest().is_some() {
        bail!("cannot push a digest reference");
    }
    let tag = match (reference.tag(), arguments.all_tags) {
        (Some(_), true) => bail!("tag can't be used with --all-tags/-a"),
        (None, true) => None,
        (Some(tag), false) => Some(tag),
        (None, false) => {
            if !arguments.quiet {
                context.console.write_line("Using default tag: latest")?;
            }
            Some("latest")
        }
    };
    let mut route = Route::new(format!("/images/{}/push", percent_encode_path(&reference.familiar_name())));
    if let Some(tag) = tag {
        route = route.with("tag", tag);
    }
    if let Some(platform) = &arguments.platform {
        route = route.with("platform", platform);
    }
    let lines = context
        .engine
        .post_lines(route.with_registry_auth(credentials::auth_header(&arguments.name)))
        .await?;
    let show = if arguments.quiet { ProgressOutput::Hidden } else { ProgressOutput::Stdout };
    progress::show_progress(&mut context.console, lines, show).await?;
    if arguments.quiet {
        let tag = tag.map(|tag| format!(":{tag}")).unwrap_or_default();
        context.console.write_line(&format!("{}{tag}", reference.familiar_name()))?;
    }
    Ok(())
}
