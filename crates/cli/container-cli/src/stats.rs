//! `stats`

mod rows;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use anyhow::Result;
use clap::Args;
use client::{Context, EngineClient, Route, percent_encode_path};
use engine_json::container::{Stats, Summary};
use format::Listing;
use futures_util::future::join_all;
use serde_json::Value;
use tokio::task::JoinSet;

use rows::{empty_row, row};

/// The interval between two redraws.
const REDRAW: Duration = Duration::from_millis(500);
/// The number of redraws after which the list of containers is updated.
const REFRESH_REDRAWS: u32 = 4;

/// Arguments of `stats`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// Names or ids of containers; all running ones by default
    #[arg(value_name = "CONTAINER")]
    containers: Vec<String>,
    /// Show all containers, not just running ones
    #[arg(short, long)]
    all: bool,
    /// Format each container with a Go template, `table TEMPLATE` or `json`
    #[arg(long, value_name = "TEMPLATE")]
    format: Option<String>,
    /// Print the statistics once
    #[arg(long)]
    no_stream: bool,
    /// Do not truncate output
    #[arg(long)]
    no_trunc: bool,
}

/// The latest statistics by container name.
type Latest = Arc<Mutex<BTreeMap<String, Option<Stats>>>>;

pub(crate) async fn run(context: &mut Context, arguments: Arguments) -> Result<()> {
    if arguments.no_stream {
        let names = names(&context.engine, &arguments).await?;
        let engine = context.engine.clone();
        let requests = names.iter().map(|name| engine.get::<Stats>(stats(name).with("stream", "0")));
        let responses = join_all(requests).await;
        let mut rows = Vec::new();
        for (name, response) in names.iter().zip(responses) {
            match response {
                Ok(stats) => rows.push(row(name, &stats, arguments.no_trunc)),
                Err(error) if arguments.containers.is_empty() && error.is_not_found() => {}
                Err(error) => return Err(error.into()),
            }
        }
        return Ok(context.console.write(&show(rows, &arguments)?)?);
    }
    watch(context, &arguments).await
}

/// Redraws the table until the command is interrupted.
async fn watch(context: &mut Context, arguments: &Arguments) -> Result<()> {
    let latest = Latest::default();
    let mut readers = BTreeMap::new();
    let mut tasks = JoinSet::new();
    if context.console.is_terminal() {
        context.console.write_bytes(b"\x1b[2J")?;
    }
    for draw in 0_u32.. {
        if draw % REFRESH_REDRAWS == 0 {
            let names = names(&context.engine, arguments).await?;
            readers.retain(|name, reader: &mut tokio::task::AbortHandle| {
                let is_listed = names.contains(name);
                if !is_listed {
                    reader.abort();
                    lock(&latest).remove(name);
                }
                is_listed
            });
            for name in names {
                readers.entry(name).or_insert_with_key(|name| {
                    lock(&latest).insert(name.clone(), None);
                    tasks.spawn(read(context.engine.clone(), name.clone(), latest.clone()))
                });
            }
        }
        tokio::time::sleep(REDRAW).await;
        while let Some(Ok(result)) = tasks.try_join_next() {
            // Containers that were given by name must exist; others may have exited.
            if !arguments.containers.is_empty() {
                result?;
            }
        }
        let rows = lock(&latest)
            .iter()
            .map(|(name, stats)| {
                stats.as_ref().map_or_else(|| empty_row(name), |stats| row(name, stats, arguments.no_trunc))
            })
            .collect();
        let output = show(rows, arguments)?;
        // The table overwrites the previous one, because clearing the screen would flicker.
        if context.console.is_terminal() {
            let lines = format::escape::lines(&output).replace('\n', "\x1b[K\n");
            context.console.write_bytes(format!("\x1b[H{lines}\x1b[J").as_bytes())?;
        } else {
            context.console.write(&output)?;
        }
    }
    Ok(())
}

/// Receives the statistics of one container.
async fn read(engine: EngineClient, name: String, latest: Latest) -> Result<()> {
    let mut lines = engine.get_stream(stats(&name).with("stream", "1")).await?;
    while let Some(stats) = lines.next_json::<Stats>().await? {
        if let Some(entry) = lock(&latest).get_mut(&name) {
            *entry = Some(stats);
        }
    }
    Ok(())
}

fn lock(latest: &Latest) -> std::sync::MutexGuard<'_, BTreeMap<String, Option<Stats>>> {
    latest.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
}

fn stats(name: &str) -> Route {
    Route::new(format!("/containers/{}/stats", percent_encode_path(name)))
}

async fn names(engine: &EngineClient, arguments: &Arguments) -> Result<Vec<String>> {
    if !arguments.containers.is_empty() {
        return Ok(arguments.containers.clone());
    }
    let route = Route::new("/containers/json").with_flag("all", arguments.all);
    let containers: Vec<Summary> = engine.get(route).await?;
    Ok(containers.iter().map(|container| format::short_id(&container.id).to_owned()).collect())
}

fn show(rows: Vec<Value>, arguments: &Arguments) -> Result<String> {
    let listing = Listing {
        columns: &[
            ("ID", "CONTAINER ID"),
            ("Name", "NAME"),
            ("CPUPerc", "CPU %"),
            ("MemUsage", "MEM USAGE / LIMIT"),
            ("MemPerc", "MEM %"),
            ("NetIO", "NET I/O"),
            ("BlockIO", "BLOCK I/O"),
            ("PIDs", "PIDS"),
        ],
        extra: &[("Container", "CONTAINER")],
        rows,
    };
    Ok(listing.render(arguments.format.as_deref())?)
}
