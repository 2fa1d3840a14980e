//! `swarm settings`

use anyhow::Result;
use clap::Args;
use client::{Context, Route};
use engine_json::ClusterSettings;
use format::Listing;
use serde_json::{Value, json};

const COLUMNS: &[(&str, &str)] = &[("Name", "SETTING"), ("Value", "VALUE")];

/// Arguments of `swarm settings`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// Format each setting with a Go template, `table TEMPLATE` or `json`
    #[arg(long, value_name = "TEMPLATE")]
    format: Option<String>,
}

pub(super) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let route = Route::new(super::patch::PATH).with("defaults", "true");
    let settings: ClusterSettings = context.engine.get(route).await?;
    let entries = settings.entries();
    let rows = entries.iter().map(|(key, value)| json!({"Name": key, "Value": text(key, value)})).collect();
    let listing = Listing { columns: COLUMNS, extra: &[], rows };
    Ok(context.console.write(&listing.render(arguments.format.as_deref())?)?)
}

/// Writes a value as its flag takes it, on one line.
fn text(key: &str, value: &Value) -> String {
    match value {
        Value::Null => "(none)".to_owned(),
        Value::String(text) => text.replace(char::is_control, " "),
        Value::Array(items) => items.iter().map(|item| text(key, item)).collect::<Vec<_>>().join(","),
        Value::Number(number) if matches!(key, "CertExpiry" | "DispatcherHeartbeat") => {
            format::duration::go_duration(number.as_i64().unwrap_or_default())
        }
        Value::Bool(_) | Value::Number(_) | Value::Object(_) => value.to_string(),
    }
}
