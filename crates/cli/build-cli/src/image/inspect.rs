//! `image inspect`

use anyhow::Result;
use bytes::Bytes;
use clap::Args;
use client::{Context, Route, inspect, percent_encode_path};

/// Arguments of `image inspect`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// Names or ids of images
    #[arg(value_name = "IMAGE", required = true)]
    images: Vec<String>,
    /// Format each image with a Go template, or `json`
    #[arg(short, long, value_name = "TEMPLATE")]
    format: Option<String>,
    /// Fail unless the image is for this platform, such as `linux/arm64`
    #[arg(long, value_name = "PLATFORM")]
    platform: Option<String>,
}

pub(super) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let mut results: Vec<Result<Bytes>> = Vec::new();
    for image in &arguments.images {
        let route = Route::new(format!("/images/{}/json", percent_encode_path(image)));
        let route = arguments.platform.iter().fold(route, |route, platform| route.with("platform", platform));
        results.push(context.engine.get_raw(route).await.map_err(Into::into));
    }
    inspect::show(context, results, arguments.format.as_deref())
}
