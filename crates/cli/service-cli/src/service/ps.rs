//! `service ps`

use anyhow::{Result, bail};
use clap::Args;
use client::{Context, Route, combine_failures, parse_filters};
use engine_json::{Filters, Service, Task};

use super::schedule;
use crate::task;

/// Arguments of `service ps`.
#[derive(Debug, Args)]
pub struct Arguments {
    /// Names or ids of services
    #[arg(value_name = "SERVICE", required = true)]
    services: Vec<String>,
    /// List only the runs of scheduled jobs
    #[arg(long, conflicts_with_all = ["filter", "quiet"])]
    runs: bool,
    #[command(flatten)]
    options: task::Options,
}

pub(super) async fn run(context: &mut Context, mut arguments: Arguments) -> Result<()> {
    // As in docker, ids are not truncated with `--quiet`; this applies to `service ps` only.
    arguments.options.no_trunc |= arguments.options.quiet;
    let mut filters = parse_filters(&arguments.options.filter)?;
    let candidates = fetch_candidates(context, &arguments.services).await?;
    let mut missing = Vec::new();
    let mut scheduled = Vec::new();
    for name in &arguments.services {
        match resolve(&candidates, name)? {
            Some(id) => {
                scheduled.extend(
                    candidates.iter().find(|service| service.id == id && service.schedule_status.is_some()),
                );
                filters.add("service", id);
            }
            None => missing.push(format!("no such service: {name}")),
        }
    }
    let options = &arguments.options;
    if arguments.runs {
        let runs = schedule::run_listing(context, &scheduled, options).await?;
        context.console.write(&runs.render(options.format.as_deref())?)?;
    } else if filters.has("service") {
        let tasks: Vec<Task> = context.engine.get(Route::new("/tasks").with_filters(&filters)).await?;
        task::show(context, tasks, options).await?;
        // With these flags, the output is about tasks only, and may be read by a script.
        if !scheduled.is_empty() && !options.quiet && options.format.is_none() && options.filter.is_empty() {
            let runs = schedule::run_listing(context, &scheduled, options).await?.render(None)?;
            context
                .console
                .write(&format!("\n{runs}\n`drover service logs TASK` shows the output of a run.\n"))?;
        }
    }
    combine_failures(&missing)
}

/// Fetches the services whose names or ids start with one of the given names.
async fn fetch_candidates(context: &Context, names: &[String]) -> Result<Vec<Service>> {
    let (mut by_id, mut by_name) = (Filters::default(), Filters::default());
    for name in names {
        by_id.add("id", name);
        by_name.add("name", name);
    }
    let mut services: Vec<Service> = context.engine.get(Route::new("/services").with_filters(&by_id)).await?;
    services
        .extend(context.engine.get::<Vec<Service>>(Route::new("/services").with_filters(&by_name)).await?);
    Ok(services)
}

/// Returns the id of the service that matches a name: by id, by name, or by a unique prefix of the id.
fn resolve(candidates: &[Service], name: &str) -> Result<Option<String>> {
    let exact = candidates.iter().find(|service| service.id == name || service.spec.name == name);
    if let Some(service) = exact {
        return Ok(Some(service.id.clone()));
    }
    let mut ids: Vec<&str> =
        candidates.iter().map(|service| service.id.as_str()).filter(|id| id.starts_with(name)).collect();
    ids.sort_unstable();
    ids.dedup();
    match ids.as_slice() {
        [] => Ok(None),
        [id] => Ok(Some((*id).to_owned())),
        _ => bail!("multiple services found with provided prefix: {name}"),
    }
}
