//! `why silence`. It is no subcommand, since `why silence` alone shows the problems of a service with that name.

use std::time::Duration;

use anyhow::{Result, bail};
use clap::Args;
use client::{Context, EngineClient, Route};
use format::{Listing, escape};
use problem::SilenceEntry;
use serde_json::json;

use super::fetch;
use super::text::end_time;

const PATH: &str = "/drover/problems/silences";
const COLUMNS: &[(&str, &str)] = &[
    ("ID", "ID"),
    ("Object", "OBJECT"),
    ("Severity", "SEVERITY"),
    ("Until", "UNTIL"),
    ("Comment", "COMMENT"),
];
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// They cover the longest pause between two checks of the leader.
const POLLS_MAX: usize = 40;

/// Arguments of `why silence`.
#[derive(Debug, Args)]
pub(super) struct SilenceArguments {
    /// After `silence`: the ID of a problem to silence, `ls` to list the silences, or `rm ID` to end one
    #[arg(value_name = "ARG")]
    pub words: Vec<String>,
    /// The duration of a silence, such as 2h or 7d
    #[arg(long = "for", value_name = "DURATION", requires = "words")]
    duration: Option<String>,
    /// The reason for a silence, which every role can read
    #[arg(long, value_name = "TEXT", requires = "duration")]
    comment: Option<String>,
}

pub(super) async fn run(
    context: &mut Context,
    arguments: SilenceArguments,
    severity: Option<&str>,
    template: Option<&str>,
) -> Result<()> {
    let silences = context.engine.get::<Vec<SilenceEntry>>(Route::new(PATH)).await?;
    let words: Vec<&str> = arguments.words.iter().map(String::as_str).collect();
    let output = match (words.as_slice(), &arguments.duration) {
        (["ls" | "list"], None) => {
            let row = |it: &SilenceEntry| {
                json!({
                    "ID": it.id, "Object": it.object, "Severity": it.severity,
                    "Until": end_time(it.until), "Comment": it.comment,
                })
            };
            Listing { columns: COLUMNS, extra: &[], rows: silences.iter().map(row).collect() }
                .render(template)?
        }
        (["rm" | "remove", id], None) => {
            context.engine.delete(Route::new(PATH).with("id", id)).await?;
            wait_until_listed(&context.engine, id, None).await;
            format!("{}\n", escape::line(id))
        }
        ([id], Some(duration)) => {
            let comment = arguments.comment.as_deref().unwrap_or_default();
            let route = Route::new(PATH).with("id", id).with("for", duration).with("comment", comment);
            let route = route.with("severity", severity.unwrap_or_default());
            let body = match context.engine.post_empty(route).await {
                Err(error) if error.is_forbidden() => {
                    bail!("{error}; the role deploy can set `deploy.x-drover-silence` in a stack file")
                }
                body => body?,
            };
            let entry: SilenceEntry = serde_json::from_slice(&body)?;
            wait_until_listed(&context.engine, &entry.id, Some(entry.until)).await;
            let limit =
                if entry.severity == problem::Severity::Warning { ", unless it is critical" } else { "" };
            format!("{} is silenced until {}{limit}.\n", escape::line(id), end_time(entry.until))
        }
        _ => bail!("use `drover why silence` with `ID --for DURATION`, `ls` or `rm ID`"),
    };
    context.console.write(&output)?;
    Ok(())
}

/// Waits briefly until the list has the change, so that a `why` that follows shows it.
async fn wait_until_listed(engine: &EngineClient, id: &str, until: Option<i64>) {
    for _ in 0..POLLS_MAX {
        let Ok(Some(list)) = fetch(engine, None).await else { return };
        let listed = list.silenced.iter().find(|it| it.problem.id == id).and_then(|it| it.until);
        if listed == until || !list.all().any(|it| it.id == id) {
            return;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
