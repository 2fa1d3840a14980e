//! `stack history`

use std::collections::BTreeMap;

use anyhow::{Result, bail};
use clap::Args;
use client::Context;
use engine_json::{Release, ReleaseState, Revision, Time};
use format::Listing;
use serde_json::{Value, json};

use super::release;
use crate::revision::{self, HistoryOptions, Subject};

const COLUMNS: &[(&str, &str)] = &[
    ("Revision", "REVISION"),
    ("CreatedSince", "CREATED"),
    ("User", "USER"),
    ("Action", "ACTION"),
    ("Outcome", "OUTCOME"),
    ("Changes", "CHANGES"),
    ("Commit", "COMMIT"),
    ("Message", "MESSAGE"),
    ("Reason", "REASON"),
    ("Requests", "REQUESTS"),
];
const EXTRA_COLUMNS: &[(&str, &str)] = &[("CreatedAt", "CREATED AT"), ("ID", "ID"), ("Requests", "REQUESTS")];
const TEXT_CHARACTERS_MAX: usize = 60;
/// Without a release, a revision of a stack has the first of these outcomes that one of its changes has.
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
    let releases = release::list(context, &arguments.stack).await?.unwrap_or_default();
    let rows = rows(context, &arguments, &revisions, &releases);
    let columns = crate::service::verdict::columns(COLUMNS, &revisions);
    arguments.options.print(context, Listing { columns, extra: EXTRA_COLUMNS, rows })?;
    arguments.options.revision.map_or(Ok(()), |number| print_services(context, &revisions, number))
}

/// Returns a row for each revision, and for each release that has made none, unless it only repeats a success.
fn rows(
    context: &Context,
    arguments: &Arguments,
    revisions: &[Revision],
    releases: &[Release],
) -> Vec<Value> {
    let options = &arguments.options;
    let mut rows: Vec<(Time, Value)> = Vec::new();
    for changes in revisions.chunk_by(|a, b| a.stack_revision == b.stack_revision) {
        let Some(row) = row(context, arguments, changes) else { continue };
        let release = releases.iter().find(|release| release.revision == changes[0].stack_revision);
        let time = release.map_or(changes[0].created_at, |release| release.created_at);
        rows.push((time, with_release(row, release, changes, options)));
    }
    for (index, release) in releases.iter().enumerate() {
        let follows_success =
            releases[..index].last().is_none_or(|earlier| earlier.state == ReleaseState::Succeeded);
        let repeats_success = follows_success
            && release.state == ReleaseState::Succeeded
            && release.restored_revision.is_none();
        if release.revision.is_some() || repeats_success {
            continue;
        }
        let created_at = release.created_at;
        let position = rows.iter().take_while(|(time, _)| *time <= created_at).count();
        if position > 0 || !release.state.has_ended() {
            let action =
                release.restored_revision.map_or("update".to_owned(), |to| format!("rollback to {to}"));
            let age = format::duration::human(context.console.now().since(created_at));
            let row = json!({"Revision": "-", "CreatedAt": created_at, "CreatedSince": format!("{age} ago"),
                "User": release.user, "Action": action, "Changes": "", "Requests": ""});
            rows.insert(position, (created_at, with_release(row, Some(release), &[], options)));
        }
    }
    rows.into_iter().map(|(_, row)| row).collect()
}

/// Adds the fields of a release, of which the changes of other commands have only the reason.
fn with_release(
    mut row: Value,
    release: Option<&Release>,
    changes: &[Revision],
    options: &HistoryOptions,
) -> Value {
    if let Some(Release { state, .. }) = release {
        row["Outcome"] =
            Value::from(if *state == ReleaseState::Running { "pending" } else { state.as_str() });
    }
    let Release { id, commit, message, failed_service, reason, waits_for, .. } =
        release.cloned().unwrap_or_default();
    let reason = match (failed_service.as_str(), waits_for.as_str()) {
        ("", "") if release.is_none() => {
            let failed = changes.iter().find(|change| !change.reason.is_empty());
            failed.map(|change| format!("{}: {}", change.spec.name, change.reason)).unwrap_or_default()
        }
        ("", "") => reason,
        ("", awaited) => format!("waits for {awaited}"),
        (service, _) => format!("{service}: {reason}"),
    };
    let is_complete = options.no_trunc || options.revision.is_some();
    for (field, text) in [("ID", id), ("Commit", commit), ("Message", message), ("Reason", reason)] {
        let text = format::escape::line(&text).into_owned();
        row[field] =
            Value::from(if is_complete { text } else { format::ellipsize(&text, TEXT_CHARACTERS_MAX) });
    }
    row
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
    let verdicts = changes.iter().filter_map(|change| {
        let name = change.spec.name.strip_prefix(&prefix).unwrap_or(&change.spec.name);
        Some(format!("{name}: {}", change.verdict.as_ref()?.summary()))
    });
    row["Requests"] = verdicts.collect::<Vec<_>>().join(", ").into();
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
