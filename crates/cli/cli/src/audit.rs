//! `audit`

use anyhow::Result;
use clap::Args;
use client::{Context, Route, parse_timestamp};
use engine_json::AuditRecord;
use format::{Listing, json};
use serde_json::{Value, json};

const COLUMNS: &[(&str, &str)] = &[
    ("Time", "TIME"),
    ("User", "USER"),
    ("Source", "SOURCE"),
    ("Action", "ACTION"),
    ("Target", "OBJECT"),
    ("Result", "RESULT"),
    ("LogIndex", "LOG INDEX"),
];
const EXTRA: &[(&str, &str)] =
    &[("Object", "OBJECT"), ("Name", "NAME"), ("Status", "STATUS"), ("Error", "ERROR")];

/// Arguments of `audit`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// Only records since a timestamp, or for a duration such as `10m`
    #[arg(long, value_name = "TIME")]
    since: Option<String>,
    /// Format each record with a Go template, `table TEMPLATE` or `json`
    #[arg(long, value_name = "TEMPLATE")]
    format: Option<String>,
}

pub(crate) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let mut route = Route::new("/drover/audit");
    if let Some(since) = &arguments.since {
        route = route.with("since", parse_timestamp(since, context.console.now())?);
    }
    let records: Vec<AuditRecord> = context.engine.get(route).await?;
    match arguments.format.as_deref() {
        // Outside of tables, records keep the fields of the API.
        Some(format) if !format.trim_start().starts_with("table") => {
            for record in &records {
                let line = match format {
                    "json" => json::compact(record),
                    template => format::object(&serde_json::to_value(record)?, template)?,
                };
                context.console.write_line(&line)?;
            }
            Ok(())
        }
        table => {
            let listing = Listing { columns: COLUMNS, extra: EXTRA, rows: records.iter().map(row).collect() };
            Ok(context.console.write(&listing.render(table)?)?)
        }
    }
}

fn row(record: &AuditRecord) -> Value {
    let AuditRecord { time, user, source, action, object, name, status, error, log_index } = record;
    let result = match status {
        0 => "interrupted".to_owned(),
        101 | 200..=399 if error.is_empty() => "ok".to_owned(),
        200 => format!("failed: {}", error.replace(['\t', '\n'], " ")),
        _ => format!("{status} {}", error.replace(['\t', '\n'], " ")),
    };
    let log_index = log_index.map(|index| index.to_string()).unwrap_or_default();
    // Names are short, but a client may send any text.
    let object = object.replace(['\t', '\n'], " ");
    let target = if name.is_empty() { object.clone() } else { format!("{object} ({name})") };
    json!({
        "Time": time, "User": user, "Source": source, "Action": action, "Target": target, "Result": result,
        "LogIndex": log_index, "Object": object, "Name": name, "Status": status, "Error": error,
    })
}
