//! `service rm`

use anyhow::Result;
use clap::Args;
use client::{Context, Route, for_each_name, percent_encode_path};

/// Arguments of `service rm`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// Names or ids of services
    #[arg(value_name = "SERVICE", required = true)]
    services: Vec<String>,
}

pub(super) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    for_each_name(context, &arguments.services, async |context, service| {
        context.engine.delete(Route::new(format!("/services/{}", percent_encode_path(service)))).await?;
        Ok(context.console.write_line(service)?)
    })
    .await
}
