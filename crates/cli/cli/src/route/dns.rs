//! `route dns`: the names whose A and AAAA records follow the nodes.

use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use clap::{Args, Subcommand};
use client::{Context, Route, for_each_name, percent_encode};
use engine_json::{DnsNameAdded, DnsNameSummary};
use format::Listing;
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

const PATH: &str = "/drover/dns-names";
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// Longer than the timeout of a request to a provider.
const FIRST_RESULT_TIMEOUT: Duration = Duration::from_secs(90);
const COLUMNS: &[(&str, &str)] = &[
    ("Name", "NAME"),
    ("Secret", "SECRET"),
    ("Addresses", "NODE ADDRESSES"),
    ("ForeignAddresses", "OTHER ADDRESSES"),
    ("Status", "STATUS"),
];

/// Commands on DNS names.
#[derive(Debug, Subcommand)]
pub enum Command {
    /// Keep the A and AAAA records of names on the nodes that are ready and not drained
    Add(AddArguments),
    /// List the names, with their records
    #[command(visible_alias = "list")]
    Ls(ListArguments),
    /// Stop changing the records of names; they stay as they are
    #[command(visible_alias = "remove")]
    Rm(RemoveArguments),
}

/// Arguments of `route dns add`.
#[derive(Debug, Args)]
pub struct AddArguments {
    /// The names, such as `shop.example.com` or `*.example.com`
    #[arg(required = true, value_name = "NAME")]
    names: Vec<String>,
    /// Secret with the settings of the DNS provider, as for --acme-dns
    #[arg(long, value_name = "SECRET")]
    secret: String,
}

/// Arguments of `route dns ls`.
#[derive(Debug, Args)]
pub struct ListArguments {
    /// Format each name with a Go template, `table TEMPLATE` or `json`
    #[arg(long, value_name = "TEMPLATE")]
    format: Option<String>,
    /// Only display the names
    #[arg(short, long)]
    quiet: bool,
}

/// Arguments of `route dns rm`.
#[derive(Debug, Args)]
pub struct RemoveArguments {
    /// The names
    #[arg(required = true, value_name = "NAME")]
    names: Vec<String>,
}

impl Command {
    pub(super) async fn run(self, context: &mut Context) -> Result<()> {
        let known = list(context).await?;
        match self {
            Self::Add(AddArguments { names, secret }) => {
                let mut warned = Vec::new();
                for_each_name(context, &names, async |context, name| {
                    add(context, name, &secret, &mut warned).await
                })
                .await
            }
            Self::Ls(ListArguments { format, quiet }) => {
                let listing = Listing { columns: COLUMNS, extra: &[], rows: known.iter().map(row).collect() };
                Ok(context
                    .console
                    .write(&listing.render(format.as_deref().or(quiet.then_some("{{.Name}}")))?)?)
            }
            Self::Rm(RemoveArguments { names }) => {
                for_each_name(context, &names, async |context, name| {
                    context.engine.delete(route(name)).await?;
                    Ok(context.console.write_line(name)?)
                })
                .await
            }
        }
    }
}

fn route(name: &str) -> Route {
    Route::new(format!("{PATH}/{}", percent_encode(name)))
}

async fn list(context: &Context) -> Result<Vec<DnsNameSummary>, client::Error> {
    context.engine.get(Route::new(PATH)).await
}

/// Adds a name, and reports the first result. `warned` has the warnings that other names have printed.
async fn add(context: &mut Context, name: &str, secret: &str, warned: &mut Vec<String>) -> Result<()> {
    let response = context.engine.post_empty(route(name).with("secret", secret)).await?;
    let DnsNameAdded { name, warnings } = serde_json::from_slice(&response)?;
    for warning in warnings.iter().filter(|warning| !warned.contains(warning)) {
        context.console.write_error_line(&format!("WARNING: {warning}"));
    }
    *warned = warnings;
    let result = timeout(FIRST_RESULT_TIMEOUT, first_result(context, &name)).await;
    let summary =
        result.with_context(|| format!("{name} has no result yet: see `drover route dns ls`"))??;
    if summary.status == "failing" {
        bail!("{name}: {}\nThe cluster keeps trying, until `drover route dns rm '{name}'`.", summary.error);
    }
    for address in &summary.foreign_addresses {
        context.console.write_error_line(&format!(
            "WARNING: {name} also has a record for {address}, which is not the public address of a node, and stays"
        ));
    }
    Ok(context.console.write_line(&name)?)
}

async fn first_result(context: &Context, name: &str) -> Result<DnsNameSummary> {
    loop {
        let summary = list(context).await?.into_iter().find(|summary| summary.name == name);
        let summary = summary.with_context(|| format!("{name} was removed meanwhile"))?;
        if summary.status != "pending" {
            return Ok(summary);
        }
        sleep(POLL_INTERVAL).await;
    }
}

fn row(summary: &DnsNameSummary) -> Value {
    let DnsNameSummary { name, secret, status, error, addresses, foreign_addresses } = summary;
    json!({
        "Name": name,
        "Secret": secret,
        "Addresses": addresses.join(","),
        "ForeignAddresses": foreign_addresses.join(","),
        "Status": if error.is_empty() { status.clone() } else { format!("{status}: {error}") },
    })
}
