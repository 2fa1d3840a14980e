//! `service inspect`

use anyhow::Result;
use bytes::Bytes;
use clap::Args;
use client::{Context, Route, for_each_name, inspect, percent_encode_path};
use engine_json::Service;

use super::pretty;

/// Arguments of `service inspect`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// Names or ids of services
    #[arg(value_name = "SERVICE", required = true)]
    services: Vec<String>,
    /// Format each service with a Go template, or `json`
    #[arg(short, long, value_name = "TEMPLATE", conflicts_with = "pretty")]
    format: Option<String>,
    /// Print the information in a human-readable format
    #[arg(long)]
    pretty: bool,
}

pub(super) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    if arguments.pretty {
        return for_each_name(context, &arguments.services, async |context, name| {
            let service: Service =
                client::or_no_such(context.engine.get(route(name)).await, "service", name)?;
            let networks = pretty::network_names(context, &service).await;
            let page = pretty::page(&service, &networks, context.console.now());
            Ok(context.console.write(&page)?)
        })
        .await;
    }
    let mut results: Vec<Result<Bytes>> = Vec::new();
    for name in &arguments.services {
        results.push(
            client::or_no_such(context.engine.get_raw(route(name)).await, "service", name)
                .map_err(Into::into),
        );
    }
    inspect::show(context, results, arguments.format.as_deref())
}

fn route(name: &str) -> Route {
    Route::new(format!("/services/{}", percent_encode_path(name))).with("insertDefaults", "true")
}
