//! `commit`

use anyhow::Result;
use clap::Args;
use client::{Context, Route};
use engine_json::container::Committed;

/// Arguments of `commit`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// The container
    container: String,
    /// The name of the image
    #[arg(value_name = "NAME[:TAG]")]
    name: Option<String>,
    /// The author of the image
    #[arg(short, long, value_name = "TEXT")]
    author: Option<String>,
    /// Apply a Dockerfile instruction to the image, such as `CMD ["sh"]`
    #[arg(short, long, value_name = "STEP")]
    change: Vec<String>,
    /// The comment of the image
    #[arg(short, long, value_name = "TEXT")]
    message: Option<String>,
    /// Pause the container meanwhile
    #[arg(short, long, num_args = 0..=1, default_value_t = true, default_missing_value = "true", value_parser = format::boolean::parse, require_equals = true)]
    pause: bool,
}

pub(crate) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let mut route = Route::new("/commit").with("container", &arguments.container);
    if let Some(name) = &arguments.name {
        route = route.with("repo", name);
    }
    for (key, text) in [("author", &arguments.author), ("comment", &arguments.message)] {
        if let Some(text) = text {
            route = route.with(key, text);
        }
    }
    for change in &arguments.change {
        route = route.with("changes", change);
    }
    let route = route.with("pause", if arguments.pause { "1" } else { "0" });
    let committed: Committed = context.engine.post(route, &serde_json::json!({})).await?;
    Ok(context.console.write_line(&committed.id)?)
}
