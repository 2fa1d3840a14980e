//! `stack ps`

use anyhow::{Result, bail};
use clap::Args;
use client::{Context, Route, parse_filters};
use compose::NAMESPACE_LABEL;
use engine_json::Task;

use super::restart_hint::RestartHints;
use crate::task;

/// Arguments of `stack ps`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// The stack's name
    stack: String,
    #[command(flatten)]
    options: task::Options,
}

pub(super) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let mut filters = parse_filters(&arguments.options.filter)?;
    filters.add("label", format!("{NAMESPACE_LABEL}={}", arguments.stack));
    let tasks: Vec<Task> = context.engine.get(Route::new("/tasks").with_filters(&filters)).await?;
    if tasks.is_empty() {
        bail!("nothing found in stack: {}", arguments.stack);
    }
    if !arguments.options.quiet {
        RestartHints::default().print(context, &tasks).await;
    }
    task::show(context, tasks, &arguments.options).await
}
