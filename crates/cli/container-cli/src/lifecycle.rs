//! `stop`, `restart`, `kill`, `pause`, `unpause` and `wait`

use anyhow::Result;
use clap::Args;
use client::{Context, Route, for_each_name, percent_encode_path};
use engine_json::container::WaitResponse;

/// Arguments of commands that only take containers.
#[derive(Debug, Args)]
pub struct ContainerNames {
    /// Names or ids of containers
    #[arg(value_name = "CONTAINER", required = true)]
    containers: Vec<String>,
}

/// Arguments of `stop` and `restart`.
#[derive(Debug, Args)]
pub struct Stop {
    #[command(flatten)]
    names: ContainerNames,
    /// Signal to send to the container
    #[arg(short, long, value_name = "SIGNAL")]
    signal: Option<String>,
    /// Seconds to wait before killing the container; -1 waits indefinitely
    #[arg(short, long, visible_alias = "timeout", value_name = "SECONDS", allow_negative_numbers = true)]
    time: Option<i64>,
}

/// Arguments of `kill`.
#[derive(Debug, Args)]
pub struct Kill {
    #[command(flatten)]
    names: ContainerNames,
    /// Signal to send to the container
    #[arg(short, long, value_name = "SIGNAL")]
    signal: Option<String>,
}

/// Returns the API route of an action on a container.
pub(crate) fn route(container: &str, verb: &str) -> Route {
    Route::new(format!("/containers/{}/{verb}", percent_encode_path(container)))
}

/// Performs an action on each container.
pub(crate) async fn post_action(context: &mut Context, arguments: ContainerNames, verb: &str) -> Result<()> {
    for_each_name(context, &arguments.containers, async |context, name| {
        context.engine.post_empty(route(name, verb)).await?;
        Ok(context.console.write_line(name)?)
    })
    .await
}

/// Stops or restarts each container.
pub(crate) async fn stop(context: &mut Context, arguments: Stop, verb: &str) -> Result<()> {
    for_each_name(context, &arguments.names.containers, async |context, name| {
        let mut route = route(name, verb);
        if let Some(signal) = &arguments.signal {
            route = route.with("signal", signal);
        }
        if let Some(time) = arguments.time {
            route = route.with("t", time.to_string());
        }
        context.engine.post_empty(route).await?;
        Ok(context.console.write_line(name)?)
    })
    .await
}

/// Sends a signal to each container.
pub(crate) async fn kill(context: &mut Context, arguments: Kill) -> Result<()> {
    for_each_name(context, &arguments.names.containers, async |context, name| {
        let route = route(name, "kill");
        let route = arguments.signal.iter().fold(route, |route, signal| route.with("signal", signal));
        context.engine.post_empty(route).await?;
        Ok(context.console.write_line(name)?)
    })
    .await
}

/// Waits until each container exits, and prints the exit codes.
pub(crate) async fn wait(context: &mut Context, arguments: ContainerNames) -> Result<()> {
    for_each_name(context, &arguments.containers, async |context, name| {
        let mut lines = context.engine.post_lines(route(name, "wait")).await?;
        let response: WaitResponse = lines.next_json().await?.unwrap_or_default();
        match response.error {
            Some(error) if !error.message.is_empty() => anyhow::bail!("{}", error.message),
            _ => Ok(context.console.write_line(&response.status_code.to_string())?),
        }
    })
    .await
}
