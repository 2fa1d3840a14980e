//! `backup run` and `backup verify`

use anyhow::Result;
use clap::Args;
use client::{Context, ExitError, Route, operation};

use super::stack_route;

/// Arguments of `backup run` and `backup verify`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// Only the volumes of this stack
    #[arg(value_name = "STACK")]
    stack: Option<String>,
}

pub(super) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let route = stack_route("/drover/backups/run", arguments.stack.as_deref()).with("run", "1");
    service_cli::until_interrupted(context, "drover backup ls", tokio::signal::ctrl_c(), async |context| {
        follow(context, route, "Saved").await
    })
    .await
}

pub(super) async fn verify(context: &mut Context, arguments: Arguments) -> Result<()> {
    let route = stack_route("/drover/backups/verify", arguments.stack.as_deref());
    tokio::select! {
        result = follow(context, route, "Verified") => return result,
        Ok(()) = tokio::signal::ctrl_c() => {}
    }
    Err(ExitError { code: ExitError::INTERRUPTED, message: "\nThe verification is incomplete.".into() }
        .into())
}

pub(super) async fn follow(context: &mut Context, route: Route, verb: &str) -> Result<()> {
    let lines = context.engine.post_lines(route).await?;
    let subjects: Vec<String> = operation::follow(&mut context.console, lines).await?;
    for subject in subjects {
        context.console.write_line(&format!("{verb} {subject}"))?;
    }
    Ok(())
}
