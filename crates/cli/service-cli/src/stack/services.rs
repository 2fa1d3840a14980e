//! `stack services`

use anyhow::Result;
use clap::Args;
use client::Context;
use compose::NAMESPACE_LABEL;

use crate::service::ls;

/// Arguments of `stack services`.
#[derive(Debug, Args)]
#[group(id = "stack-services")]
pub struct Arguments {
    /// The stack's name
    stack: String,
    #[command(flatten)]
    options: ls::Arguments,
}

pub(super) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let Arguments { stack, options } = arguments;
    let services = ls::fetch(context, &options, Some(format!("{NAMESPACE_LABEL}={stack}"))).await?;
    if services.is_empty() {
        context.console.write_error_line(&format!("Nothing found in stack: {stack}"));
        return Ok(());
    }
    ls::show(context, services, &options)
}
