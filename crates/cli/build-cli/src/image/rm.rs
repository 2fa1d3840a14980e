//! `image rm` and `rmi`

use anyhow::Result;
use clap::Args;
use client::{Context, Error, Route, for_each_name, percent_encode_path};
use engine_json::{DeletedImage, decode};

/// Arguments of `image rm` and `rmi`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// Names or ids of images
    #[arg(value_name = "IMAGE", required = true)]
    images: Vec<String>,
    /// Remove tags of the cluster; nodes keep their own tags and images
    #[arg(long, conflicts_with_all = ["force", "no_prune", "platform"])]
    cluster: bool,
    /// Force the removal of an image that has several tags or is used by a stopped container
    #[arg(short, long)]
    force: bool,
    /// Do not delete untagged parents
    #[arg(long)]
    no_prune: bool,
    /// Remove only an image for one of these platforms, such as `linux/arm64`
    #[arg(long, value_name = "PLATFORM", value_delimiter = ',')]
    platform: Vec<String>,
}

pub async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    for_each_name(context, &arguments.images, async |context, image| {
        let collection = if arguments.cluster { "/drover/tags" } else { "/images" };
        let mut route = Route::new(format!("{collection}/{}", percent_encode_path(image)));
        if arguments.force {
            route = route.with("force", "1");
        }
        if arguments.no_prune {
            route = route.with("noprune", "1");
        }
        let route =
            arguments.platform.iter().fold(route, |route, platform| route.with("platforms", platform));
        let response = context.engine.delete(route).await?;
        let deleted: Vec<DeletedImage> = decode(&response).map_err(Error::InvalidResponse)?;
        for DeletedImage { untagged, deleted } in deleted {
            let line = if deleted.is_empty() {
                format!("Untagged: {untagged}")
            } else {
                format!("Deleted: {deleted}")
            };
            context.console.write_line(&line)?;
        }
        Ok(())
    })
    .await
}
