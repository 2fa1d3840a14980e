//! Requests about the dockerd of a node.

use anyhow::{Result, bail};
use client::{Context, EngineClient, Error, ResponseStream, Route, percent_encode};
use engine_json::Progress;
use engine_json::import::{DONE, Dockerd};
use format::escape;

pub async fn dockerd(engine: &EngineClient, node: &str, with_volumes: bool) -> Result<Dockerd, Error> {
    engine.get(Route::new(format!("/drover/nodes/{node}/dockerd")).with_flag("volumes", with_volumes)).await
}

/// Returns a description with the disk space for copying volumes.
pub async fn measure(engine: &EngineClient, node: &str, volumes: &[&str]) -> Result<Dockerd, Error> {
    engine.get(Route::new(format!("/drover/nodes/{node}/dockerd")).with("measure", volumes.join(","))).await
}

pub fn volume_route(node: &str, name: &str, verb: &str) -> Route {
    Route::new(format!("/drover/nodes/{node}/dockerd/volumes/{}/{verb}", percent_encode(name)))
}

/// Starts an operation of a node, and prints its progress until it has ended.
pub async fn follow(context: &mut Context, route: Route) -> Result<()> {
    let messages = context.engine.post_lines(route).await?;
    print_progress(context, messages).await
}

/// Prints the progress of an operation until it has ended.
pub async fn print_progress(context: &mut Context, mut messages: ResponseStream) -> Result<()> {
    let mut last_status = String::new();
    while let Some(message) = messages.next_json::<Progress>().await? {
        match (message.error.as_str(), message.status.as_str()) {
            ("", DONE) => return Ok(()),
            ("", status) if status == last_status => {}
            ("", status) => {
                context.console.write_error_line(&format!("  {}", escape::line(status)));
                status.clone_into(&mut last_status);
            }
            (error, _) => bail!("{error}"),
        }
    }
    bail!("the connection to the node was closed")
}
