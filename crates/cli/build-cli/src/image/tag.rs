//! `image tag` and `tag`

use anyhow::{Result, bail};
use clap::Args;
use client::{Context, Route, percent_encode_path};
use image_reference::Reference;

/// Arguments of `image tag` and `tag`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// The image
    source: String,
    /// The new name, `NAME[:TAG]`
    target: String,
}

impl Arguments {
    /// Returns `true` if any manager can assign the tag. Managers refuse a superseded source only if it is of a stack.
    pub fn is_cluster_wide(&self) -> bool {
        crate::placement::are_stack_images(&[&self.source, &self.target])
    }
}

pub async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let target: Reference = arguments.target.parse()?;
    if target.digest().is_some() {
        bail!("refusing to create a tag with a digest reference");
    }
    let route = Route::new(format!("/images/{}/tag", percent_encode_path(&arguments.source)))
        .with("repo", target.familiar_name())
        .with("tag", target.tag().unwrap_or_default());
    context.engine.post_raw(route, &serde_json::json!({})).await?;
    Ok(())
}
