//! `backup ls`

use anyhow::Result;
use clap::Args;
use client::Context;
use engine_json::{BackupEntry, BackupOverview, Time};
use format::Listing;
use serde_json::{Value, json};

use super::{overview, stack_route, target};

type Columns = &'static [(&'static str, &'static str)];

const NEWEST_COLUMNS: Columns = &[
    ("Name", "NAME"),
    ("Node", "NODE"),
    ("Age", "NEWEST BACKUP"),
    ("Size", "SIZE"),
    ("Status", "STATUS"),
    ("Details", "DETAILS"),
];
const NEWEST_EXTRA: Columns = &[
    ("ID", "ID"),
    ("Time", "TIME"),
    ("Stack", "STACK"),
    ("Mode", "MODE"),
    ("Schedule", "SCHEDULE"),
    ("Keep", "KEEP"),
];
const ALL_COLUMNS: Columns = &[
    ("ID", "ID"),
    ("Name", "NAME"),
    ("Node", "NODE"),
    ("Time", "TIME"),
    ("Age", "AGE"),
    ("Size", "SIZE"),
    ("Status", "STATUS"),
    ("Run", "RUN"),
];
const ALL_EXTRA: Columns = &[("Stack", "STACK")];

/// Arguments of `backup ls`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// Only the volumes of this stack
    #[arg(value_name = "STACK")]
    stack: Option<String>,
    /// List all backups in the target, the newest first
    #[arg(short, long)]
    all: bool,
    /// Format each row with a Go template, `table TEMPLATE` or `json`
    #[arg(long, value_name = "TEMPLATE")]
    format: Option<String>,
    /// Only display the ids of backups
    #[arg(short, long, conflicts_with = "format")]
    quiet: bool,
}

pub(super) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let stack = arguments.stack.as_deref();
    let newest = overview(context).await?;
    let (mut entries, columns, extra) = if arguments.all {
        let route = stack_route("/drover/backups/history", stack);
        (context.engine.get::<Vec<BackupEntry>>(route).await?, ALL_COLUMNS, ALL_EXTRA)
    } else if stack.is_some() {
        // The route exists, so the status 404 is about the stack.
        let route = stack_route("/drover/backups", stack);
        (context.engine.get::<BackupOverview>(route).await?.subjects, NEWEST_COLUMNS, NEWEST_EXTRA)
    } else {
        (newest.subjects, NEWEST_COLUMNS, NEWEST_EXTRA)
    };
    let mut template = arguments.format.as_deref();
    if arguments.quiet {
        let mut ids = std::collections::BTreeSet::from([String::new()]);
        entries.retain(|entry| entry.name != BackupEntry::VERIFICATION && ids.insert(entry.id.clone()));
        template = Some("{{.ID}}");
    }
    let now = context.console.now();
    let rows = entries.iter().map(|entry| row(entry, &entries, now)).collect();
    context.console.write(&Listing { columns, extra, rows }.render(template)?)?;
    target::warn_if_inactive(context, newest.target.as_ref());
    Ok(())
}

/// Returns the value of `--at` for an entry: whole seconds, unless they would select a later backup.
fn time_text(entry: &BackupEntry, entries: &[BackupEntry]) -> String {
    let Some(time) = entry.time else { return String::new() };
    let second = |time: Time| time.nanoseconds() / 1_000_000_000;
    let mut others = entries.iter().filter(|it| it.name == entry.name).filter_map(|it| it.time);
    let text = time.to_fixed_width();
    if others.any(|other| other > time && second(other) == second(time)) {
        text
    } else {
        format!("{text:.19}Z")
    }
}

fn row(entry: &BackupEntry, entries: &[BackupEntry], now: Time) -> Value {
    let age = |time: Time| format!("{} ago", format::duration::human(now.since(time)));
    let has_size = entry.time.is_some() && entry.name != BackupEntry::VERIFICATION;
    let size = i64::try_from(entry.size_bytes).ok().filter(|_| has_size);
    let mut row = json!(entry);
    row["Time"] = time_text(entry, entries).into();
    row["Age"] = entry.time.map_or_else(|| "none".to_owned(), age).into();
    row["Size"] = size.map(format::size::decimal).unwrap_or_default().into();
    row
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn time_has_a_fraction_only_before_another_backup_in_its_second() {
        let entries = ["01.2", "01.7"].map(|seconds| BackupEntry {
            time: format!("2026-03-01T00:00:{seconds}Z").parse().ok(),
            ..BackupEntry::default()
        });

        assert_eq!(time_text(&entries[0], &entries), "2026-03-01T00:00:01.200000000Z");
        assert_eq!(time_text(&entries[1], &entries), "2026-03-01T00:00:01Z");
    }
}
