//! `service rebalance`

use std::time::Duration;

use anyhow::{Result, bail};
use clap::Args;
use client::{Context, Route, for_each_name, percent_encode_path};
use engine_json::{Rebalance, TaskMove};

use super::ConvergeOptions;
use super::converge::{poll, until_interrupted};

const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Arguments of `service rebalance`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// Names or ids of services
    #[arg(value_name = "SERVICE", required = true)]
    services: Vec<String>,
    #[command(flatten)]
    waiting: ConvergeOptions,
}

pub(super) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let status_command = format!("drover service ps {}", arguments.services.join(" "));
    until_interrupted(context, &status_command, tokio::signal::ctrl_c(), async |context| {
        rebalance_each(context, &arguments).await
    })
    .await
}

async fn rebalance_each(context: &mut Context, arguments: &Arguments) -> Result<()> {
    for_each_name(context, &arguments.services, async |context, name| {
        context.engine.post_empty(route(name)).await?;
        match arguments.waiting.is_detached() {
            true => Ok(context.console.write_line(name)?),
            false => wait(context, name, &arguments.waiting).await,
        }
    })
    .await
}

fn route(name: &str) -> Route {
    Route::new(format!("/drover/services/{}/rebalance", percent_encode_path(name)))
}

async fn wait(context: &mut Context, name: &str, options: &ConvergeOptions) -> Result<()> {
    let mut shown = None;
    loop {
        let rebalance: Rebalance = poll::retry(|| context.engine.get(route(name))).await?;
        if !options.quiet {
            for line in progress(name, shown.as_ref(), &rebalance) {
                context.console.write_line(&format::escape::line(&line))?;
            }
        }
        let moved = match rebalance.moved_count {
            0 => "no task".to_owned(),
            1 => "1 task".to_owned(),
            count => format!("{count} tasks"),
        };
        let summary = format!("{name}: moved {moved}; {}", format::escape::line(&rebalance.message));
        match rebalance.state.as_str() {
            "running" => shown = Some(rebalance),
            "completed" => return Ok(context.console.write_line(&summary)?),
            _ => bail!(summary),
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// Returns a line for each change since the progress that was `shown`.
fn progress(name: &str, shown: Option<&Rebalance>, current: &Rebalance) -> Vec<String> {
    let shown = shown.filter(|shown| shown.started_at == current.started_at);
    let line = |verb, TaskMove { task, from, to }: &TaskMove| format!("{task}: {verb} from {from} to {to}");
    let moved = current.moved.iter().filter(|item| shown.is_none_or(|shown| !shown.moved.contains(item)));
    let moving = current.moving.iter().filter(|item| shown.is_none_or(|shown| !shown.moving.contains(item)));
    let is_waiting = current.state == "running" && !current.message.is_empty();
    let waiting = (is_waiting && shown.is_none_or(|shown| shown.message != current.message))
        .then(|| format!("{name}: {}", current.message));
    moved
        .map(|item| line("moved", item))
        .chain(moving.map(|item| line("moving", item)))
        .chain(waiting)
        .collect()
}
