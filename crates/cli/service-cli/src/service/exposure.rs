//! `service exposure`: who can reach which port and path of a service.

use anyhow::Result;
use client::{Context, Route, percent_encode_path};
use engine_json::EntryPoint;
use format::Listing;
use serde_json::{Value, json};

const COLUMNS: &[(&str, &str)] = &[
    ("Address", "ENTRY POINT"),
    ("Kind", "KIND"),
    ("Target", "TARGET"),
    ("Restrictions", "RESTRICTIONS"),
    ("BoundSets", "BOUND SETS"),
    ("SharedWith", "SHARED WITH"),
];

/// Arguments of `service exposure`.
#[derive(Debug, clap::Args)]
pub struct Arguments {
    /// The name or id of the service
    #[arg(value_name = "SERVICE")]
    service: String,
    /// Format each entry point with a Go template, `table TEMPLATE` or `json`
    #[arg(long, value_name = "TEMPLATE")]
    format: Option<String>,
}

pub(super) async fn run(context: &mut Context, Arguments { service, format }: Arguments) -> Result<()> {
    let route = Route::new(format!("/drover/services/{}/exposure", percent_encode_path(&service)));
    let entry_points: Vec<EntryPoint> = context.engine.get(route).await?;
    let rows = entry_points.iter().map(row).collect();
    Ok(context.console.write(&Listing { columns: COLUMNS, extra: &[], rows }.render(format.as_deref())?)?)
}

fn row(entry: &EntryPoint) -> Value {
    let EntryPoint { address, kind, target_port, target_path, restrictions, bound_sets, shared_with } = entry;
    let restrictions = if restrictions.is_empty() { "none".to_owned() } else { restrictions.join(" ") };
    let target = if *target_port == 0 { "*".to_owned() } else { format!("{target_port}{target_path}") };
    json!({
        "Address": address,
        "Kind": kind,
        "Target": target,
        "Restrictions": restrictions,
        "BoundSets": bound_sets.join(","),
        "SharedWith": shared_with.join(","),
    })
}
