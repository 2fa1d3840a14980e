//! `stack history`

use std::collections::BTreeMap;

use anyhow::{Result, bail};
use clap::Args;
use client::Context;
use engine_json::Revision;
use format::Listing;
use serde_json::Value;

use crate::revision::{self, HistoryOptions, Subject};

const COLUMNS: &[(&str, &str)] = &[
    ("Revision", "REVISION"),
    ("CreatedSince", "CREATED"),
    ("User", "USER"),
    ("Action", "ACTION"),
    ("Outcome", "OUTCOME"),
    ("Changes", "CHANGES"),
];
/// A revision of a stack has the first of these outcomes that one of its changes has.
const OUTCOMES: [&str; 4] = ["failed", "pending", "superseded", "succeeded"];

/// Arguments of `stack history`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// The name of the stack
    stack: String,
    #[command(flatten)]
    options: HistoryOptions,
}

pub(super) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let revisions = Subject::Stack(&arguments.stack).revisions(context).await?;
    if revisions.is_empty() {
        bail!("nothing found in stack: {}", arguments.stack);
    }
    let groups = revisions.chunk_by(|a, b| a.stack_revision == b.stack_revision);
    let rows = groups.filter_map(|changes| row(context, &arguments, changes)).collect();
    arguments
        .options
        .print(context, Listing { columns: COLUMNS, extra: &[("CreatedAt", "CREATED AT")], rows })?;
    arguments.options.revision.map_or(Ok(()), |number| print_services(context, &revisions, number))
}

fn row(context: &Context, Arguments { stack, options }: &Arguments, changes: &[Revision]) -> Option<Value> {
    let first = changes.iter().min_by_key(|change| change.created_at)?;
    let prefix = format!("{stack}_");
    let names = changes.iter().map(|change| &change.spec.name);
    let mut names: Vec<&str> = names.map(|name| name.strip_prefix(&prefix).unwrap_or(name)).collect();
    names.sort_unstable();
    let mut row = options.row(context, first.stack_revision?, first, &names);
    row["Outcome"] =
        OUTCOMES.into_iter().find(|outcome| changes.iter().any(|it| it.outcome == *outcome)).into();
    if let Some(number) = first.restored_stack_revision {
        row["Action"] = format!("rollback to {number}").into();
    } else if changes.iter().any(|change| change.action != first.action) {
        row["Action"] = "update".into();
    }
    Some(row)
}

/// Prints all services of a revision with their images, and the differences of those that it has changed.
fn print_services(context: &mut Context, revisions: &[Revision], number: u32) -> Result<()> {
    let until_then = revision::with_predecessors(revisions)
        .into_iter()
        .filter(|(_, it)| it.stack_revision <= Some(number));
    let mut services = BTreeMap::new();
    services.extend(until_then.map(|(before, revision)| (&revision.spec.name, (before, revision))));
    for (name, (before, revision)) in services {
        let is_changed = revision.stack_revision == Some(number);
        if is_changed || revision.action != "remove" {
            let action = if is_changed { revision.action.as_str() } else { "keep" };
            let Revision { number, outcome, spec, .. } = revision;
            context
                .console
                .write_line(&format!("{action:<6} service {name}: revision {number}, {outcome}"))?;
            revision::print_indented(context, revision::details(before.filter(|_| is_changed), spec))?;
        }
    }
    Ok(())
}
