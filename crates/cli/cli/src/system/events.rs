//! `events` and `system events`

use anyhow::Result;
use clap::Args;
use client::{Context, Route, parse_filters, parse_timestamp};
use engine_json::{Event, Time};
use format::json;
use serde_json::Value;

/// Arguments of `events` and `system events`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// Only events that match, such as `type=service`
    #[arg(short, long, value_name = "FILTER")]
    filter: Vec<String>,
    /// Format each event with a Go template, or `json`
    #[arg(long, value_name = "TEMPLATE")]
    format: Option<String>,
    /// Show events since a timestamp, or for a duration such as `10m`
    #[arg(long, value_name = "TIME")]
    since: Option<String>,
    /// Stop at this timestamp
    #[arg(long, value_name = "TIME")]
    until: Option<String>,
}

pub(crate) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    let mut route = Route::new("/events").with_filters(&parse_filters(&arguments.filter)?);
    let now = context.console.now();
    for (key, text) in [("since", &arguments.since), ("until", &arguments.until)] {
        if let Some(text) = text {
            route = route.with(key, parse_timestamp(text, now)?);
        }
    }
    let (headers, mut lines) = context.engine.download(route).await?;
    // Such as `299 drover "TEXT"`, for a filter that the daemon ignores.
    let warnings =
        headers.get_all("warning").into_iter().filter_map(|value| value.to_str().ok()?.split_once('"'));
    for (_, text) in warnings {
        context.console.write_error_line(&format!("WARNING: {}", text.trim_end_matches('"')));
    }
    while let Some(raw) = lines.next_json::<Value>().await? {
        let line = match arguments.format.as_deref() {
            None => format_event(&serde_json::from_value(raw)?),
            Some("json") => json::compact(&serde_json::from_value::<Event>(raw)?),
            Some(format) => format::object(&raw, format)?,
        };
        context.console.write_line(&line)?;
    }
    Ok(())
}

fn format_event(event: &Event) -> String {
    let time = Time::from_nanoseconds(event.time_nano).to_string();
    let (seconds, fraction) =
        time.trim_end_matches('Z').split_once('.').unwrap_or((time.trim_end_matches('Z'), ""));
    let mut line = format!("{seconds}.{fraction:0<9}Z {} {} {}", event.kind, event.action, event.actor.id);
    if !event.actor.attributes.is_empty() {
        let attributes: Vec<String> =
            event.actor.attributes.iter().map(|(key, value)| format!("{key}={value}")).collect();
        line.push_str(&format!(" ({})", attributes.join(", ")));
    }
    format::escape::line(&line).into_owned()
}
