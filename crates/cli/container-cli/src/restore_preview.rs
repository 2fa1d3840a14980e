//! The list of what a restore replaces, with the ages of the backups.

use anyhow::Result;
use client::{Context, Route};
use engine_json::BackupEntry;
use format::Listing;
use serde_json::json;

const COLUMNS: &[(&str, &str)] = &[("Name", "NAME"), ("ID", "BACKUP"), ("Age", "AGE"), ("Details", "EFFECT")];

/// Prints the list as the result of `--dry-run`.
pub async fn print(context: &mut Context, route: Route) -> Result<()> {
    let (table, notes) = fetch(context, route).await?;
    context.console.write(&table)?;
    for note in notes {
        context.console.write_line(&note)?;
    }
    Ok(context.console.write_line("Nothing was changed.")?)
}

/// Prints the list before a restore, on standard error like its progress.
pub async fn announce(context: &mut Context, route: Route) -> Result<()> {
    // The restore repeats the notes at its end.
    let (table, _) = fetch(context, route).await?;
    table.lines().for_each(|line| context.console.write_error_line(line));
    Ok(())
}

/// Returns the table, which may be empty, and the notes on what is not restored.
async fn fetch(context: &mut Context, route: Route) -> Result<(String, Vec<String>)> {
    let (mut rows, mut notes, now) = (Vec::new(), Vec::new(), context.console.now());
    for entry in context.engine.get::<Vec<BackupEntry>>(route).await? {
        match entry.time {
            Some(time) => {
                let age = format!("{} ago", format::duration::human(now.since(time)));
                rows.push(json!({"Name": entry.name, "ID": entry.id, "Age": age, "Details": entry.details}));
            }
            None => notes.push(entry.details),
        }
    }
    let table = if rows.is_empty() {
        String::new()
    } else {
        Listing { columns: COLUMNS, extra: &[], rows }.render(None)?
    };
    Ok((table, notes))
}
