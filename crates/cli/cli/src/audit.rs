//! `audit`

use anyhow::Result;
use clap::Args;
use client::{Context, Route, parse_timestamp};
use engine_json::AuditRecord;
use format::{align_columns, json};

const COLUMN_WIDTH_MIN: usize = 10;

/// Arguments of `audit`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// Only records since a timestamp, or for a duration such as `10m`
    #[arg(long, value_name = "TIME")]
    since: Option<String>,
    /// Format each record with a Go template, or `json`
    #[arg(long, value_name = "TEMPLATE")]
    format: Option<String>,
}

pub(crate) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let mut route = Route::new("/drover/audit");
    if let Some(since) = &arguments.since {
        route = route.with("since", parse_timestamp(since, context.console.now())?);
    }
    let records: Vec<AuditRecord> = context.engine.get(route).await?;
    if let Some(format) = arguments.format.as_deref() {
        for record in &records {
            let line = match format {
                "json" => json::compact(record),
                template => format::object(&serde_json::to_value(record)?, template)?,
            };
            context.console.write_line(&line)?;
        }
        return Ok(());
    }
    let header = "TIME\tUSER\tSOURCE\tACTION\tOBJECT\tRESULT\tLOG INDEX".to_owned();
    let rows: Vec<String> = std::iter::once(header).chain(records.iter().map(row)).collect();
    Ok(context.console.write(&align_columns(&rows, COLUMN_WIDTH_MIN))?)
}

fn row(record: &AuditRecord) -> String {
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
    let object = if name.is_empty() { object.to_string() } else { format!("{object} ({name})") };
    format!("{time}\t{user}\t{source}\t{action}\t{object}\t{result}\t{log_index}")
}
