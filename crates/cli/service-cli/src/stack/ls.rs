//! `stack ls`

use std::collections::BTreeMap;

use anyhow::Result;
use clap::Args;
use client::{Context, Route};
use compose::NAMESPACE_LABEL;
use engine_json::{Filters, Service};
use format::{Listing, natural};
use serde_json::json;

/// Arguments of `stack ls`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// Format each stack with a Go template, `table TEMPLATE` or `json`
    #[arg(long, value_name = "TEMPLATE")]
    format: Option<String>,
}

pub(super) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let mut filters = Filters::default();
    filters.add("label", NAMESPACE_LABEL);
    let services: Vec<Service> = context.engine.get(Route::new("/services").with_filters(&filters)).await?;
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for stack in services.iter().filter_map(|service| service.spec.labels.get(NAMESPACE_LABEL)) {
        *counts.entry(stack).or_default() += 1;
    }
    let mut stacks: Vec<(&str, usize)> = counts.into_iter().collect();
    stacks.sort_by(|(a, _), (b, _)| natural::compare(a, b));
    let listing = Listing {
        columns: &[("Name", "NAME"), ("Services", "SERVICES")],
        extra: &[],
        rows: stacks
            .iter()
            .map(|(name, count)| json!({"Name": name, "Services": count.to_string()}))
            .collect(),
    };
    let output = listing.render(arguments.format.as_deref())?;
    Ok(context.console.write(&output)?)
}
