//! `audit`

use anyhow::Result;
use clap::Args;
use client::{Context, Route, parse_timestamp};
use engine_json::{AuditRecord, Info};
use format::{Listing, json};
use serde_json::{Value, json};

/// The size at which a result is cut off, since the longest one pads all rows. `.Error` has the whole text.
const RESULT_BYTES_MAX: usize = 100;
const COLUMNS: &[(&str, &str)] = &[
    ("Time", "TIME"),
    ("User", "USER"),
    ("Source", "SOURCE"),
    ("Action", "ACTION"),
    ("Target", "OBJECT"),
    ("Result", "RESULT"),
    ("LogIndex", "LOG INDEX"),
    ("Node", "NODE"),
    ("Details", "DETAILS"),
];
const EXTRA: &[(&str, &str)] =
    &[("Object", "OBJECT"), ("Name", "NAME"), ("Status", "STATUS"), ("Error", "ERROR")];

/// Arguments of `audit`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// Only records since a timestamp, or for a duration such as `10m`
    #[arg(long, value_name = "TIME")]
    since: Option<String>,
    /// Only the records of this host, instead of those of all managers
    #[arg(long)]
    local: bool,
    /// Format each record with a Go template, `table TEMPLATE` or `json`
    #[arg(long, value_name = "TEMPLATE")]
    format: Option<String>,
}

pub(crate) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let mut route = Route::new("/drover/audit").with_flag("managers", !arguments.local);
    if let Some(since) = &arguments.since {
        route = route.with("since", parse_timestamp(since, context.console.now())?);
    }
    let records =
        if arguments.local { context.engine.get(route).await? } else { of_managers(context, route).await? };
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

/// Returns the records of all managers, and says which are missing.
async fn of_managers(context: &mut Context, route: Route) -> Result<Vec<AuditRecord>> {
    let (headers, mut stream) = context.engine.download(route).await?;
    let mut body = Vec::new();
    while let Some(chunk) = stream.next_chunk().await? {
        body.extend_from_slice(&chunk);
    }
    let records: Vec<AuditRecord> = serde_json::from_slice(&body)?;
    if headers.contains_key(AuditRecord::MERGED_HEADER) {
        for (_, text) in
            headers.get_all("warning").into_iter().filter_map(|value| value.to_str().ok()?.split_once('"'))
        {
            context.console.write_error_line(&format!("WARNING: {}", text.trim_end_matches('"')));
        }
        return Ok(records);
    }
    let Info { swarm, .. } = context.engine.get(Route::new("/info")).await?;
    for manager in swarm.remote_managers.iter().flatten().filter(|manager| manager.node_id != swarm.node_id) {
        context.console.write_error_line(&format!(
            "WARNING: this daemon does not collect the records of the manager at {}: run the command there",
            manager.addr
        ));
    }
    Ok(records)
}

fn row(record: &AuditRecord) -> Value {
    let AuditRecord { time, user, source, action, object, name, details, node, status, error, log_index } =
        record;
    let result = match status {
        0 => "interrupted".to_owned(),
        101 | 200..=399 if error.is_empty() => "ok".to_owned(),
        200 => format!("failed: {}", error.replace(['\t', '\n'], " ")),
        _ => format!("{status} {}", error.replace(['\t', '\n'], " ")),
    };
    let (start, rest) = result.split_at(result.floor_char_boundary(RESULT_BYTES_MAX));
    let result = format!("{start}{}", if rest.is_empty() { "" } else { "…" });
    let log_index = log_index.map(|index| index.to_string()).unwrap_or_default();
    // Names are short, but a client may send any text.
    let object = object.replace(['\t', '\n'], " ");
    let target = if name.is_empty() { object.clone() } else { format!("{object} ({name})") };
    json!({
        "Time": time, "User": user, "Source": source, "Action": action, "Target": target, "Result": result,
        "LogIndex": log_index, "Object": object, "Name": name, "Status": status, "Error": error,
        "Node": node, "Details": details.replace(char::is_control, " "),
    })
}
