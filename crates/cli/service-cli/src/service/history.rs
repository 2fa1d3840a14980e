//! `service history`

use anyhow::Result;
use clap::Args;
use client::Context;
use format::Listing;

use crate::revision::{self, HistoryOptions, Subject};

const COLUMNS: &[(&str, &str)] = &[
    ("Revision", "REVISION"),
    ("CreatedSince", "CREATED"),
    ("User", "USER"),
    ("Action", "ACTION"),
    ("Outcome", "OUTCOME"),
    ("Image", "IMAGE"),
    ("Changes", "CHANGES"),
    ("Requests", "REQUESTS"),
];

/// Arguments of `service history`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// The service's name or id
    service: String,
    #[command(flatten)]
    options: HistoryOptions,
}

pub(super) async fn run(context: &mut Context, Arguments { service, options }: Arguments) -> Result<()> {
    let revisions = Subject::Service(&service).revisions(context).await?;
    let (mut rows, mut details) = (Vec::new(), Vec::new());
    for (before, revision) in revision::with_predecessors(&revisions) {
        let differences = revision::differences(before, &revision.spec);
        let mut changes: Vec<&str> =
            differences.iter().map(|difference| section_of(&difference.field)).collect();
        changes.dedup();
        let mut row = options.row(context, revision.number, revision, &changes);
        let image = revision.spec.image();
        row["Image"] = match image.split_once("@sha256:").filter(|_| !options.no_trunc) {
            Some((name, digest)) => format!("{name}@sha256:{}", format::short_id(digest)).into(),
            None => image.into(),
        };
        row["Requests"] = revision.verdict.as_ref().map(|it| it.summary()).unwrap_or_default().into();
        rows.push(row);
        if options.revision == Some(revision.number) {
            details = revision::details(before, &revision.spec);
        }
    }
    let columns = super::verdict::columns(COLUMNS, &revisions);
    options.print(
        context,
        Listing { columns, extra: &[("CreatedAt", "CREATED AT"), ("Requests", "REQUESTS")], rows },
    )?;
    revision::print_indented(context, details)
}

/// Returns `Env` for `TaskTemplate.ContainerSpec.Env`, and `Labels` for `Labels.tier`.
fn section_of(field: &str) -> &str {
    field.split('.').find(|part| !matches!(*part, "TaskTemplate" | "ContainerSpec")).unwrap_or(field)
}
