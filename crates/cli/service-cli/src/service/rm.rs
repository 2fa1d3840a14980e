//! `service rm`

use anyhow::Result;
use clap::Args;
use client::{Context, Route, for_each_name, percent_encode_path};

use crate::risk::RiskOptions;

/// Arguments of `service rm`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// Names or ids of services
    #[arg(value_name = "SERVICE", required = true)]
    services: Vec<String>,
    #[command(flatten)]
    risks: RiskOptions,
}

pub(super) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let risks = arguments.risks.check_removal(context, arguments.services.clone()).await?;
    for_each_name(context, &arguments.services, async |context, service| {
        let route = Route::new(format!("/services/{}", percent_encode_path(service)));
        context.engine.delete(risks.removal_route(route)).await?;
        Ok(context.console.write_line(service)?)
    })
    .await
}
