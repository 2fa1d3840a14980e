//! The task lists of `service ps`, `node ps` and `stack ps`.

use std::collections::{BTreeMap, BTreeSet};

use anyhow::Result;
use clap::Args;
use client::{Context, Route};
use engine_json::{Node, PortConfig, Service, Task, Time};
use format::{Listing, capitalized, duration, ellipsize, natural, short_id};
use image_reference::without_digest;
use serde_json::{Value, json};

/// The maximum length of an error in a table.
const ERROR_CHARACTERS_MAX: usize = 30;

/// Flags for lists of tasks.
#[derive(Debug, Args)]
pub struct Options {
    /// Only tasks that match, such as `desired-state=running`
    #[arg(short, long, value_name = "FILTER")]
    pub filter: Vec<String>,
    /// Format each task with a Go template, or `json`
    #[arg(long, value_name = "TEMPLATE")]
    pub format: Option<String>,
    /// Do not map ids to names
    #[arg(long)]
    no_resolve: bool,
    /// Do not truncate output
    #[arg(long)]
    pub no_trunc: bool,
    /// Only display ids
    #[arg(short, long)]
    pub quiet: bool,
}

impl Options {
    /// Returns a task's id, truncated unless `--no-trunc` is given.
    fn id<'t>(&self, task: &'t Task) -> &'t str {
        if self.no_trunc { &task.id } else { short_id(&task.id) }
    }
}

/// Prints tasks sorted by name, the newest of each name first.
pub async fn show(context: &mut Context, tasks: Vec<Task>, options: &Options) -> Result<()> {
    let names = NameCache::for_tasks(context, &tasks, options.no_resolve).await;
    let mut tasks: Vec<(String, Task)> = tasks.into_iter().map(|task| (names.task(&task), task)).collect();
    tasks.sort_by(|(a, x), (b, y)| natural::compare(a, b).then(y.created_at.cmp(&x.created_at)));
    if options.quiet {
        let ids: String = tasks.iter().map(|(_, task)| format!("{}\n", options.id(task))).collect();
        return Ok(context.console.write(&ids)?);
    }
    let is_table = options.format.as_deref().is_none_or(|format| format.starts_with("table"));
    let now = context.console.now();
    let mut rows: Vec<Value> = Vec::new();
    let mut previous_name = None;
    for (name, task) in &tasks {
        let display_name =
            if previous_name == Some(name) && is_table { format!(" \\_ {name}") } else { name.clone() };
        rows.push(row(task, display_name, names.node(&task.node_id), options, now));
        previous_name = Some(name);
    }
    let listing = Listing {
        columns: &[
            ("ID", "ID"),
            ("Name", "NAME"),
            ("Image", "IMAGE"),
            ("Node", "NODE"),
            ("DesiredState", "DESIRED STATE"),
            ("CurrentState", "CURRENT STATE"),
            ("Error", "ERROR"),
            ("Ports", "PORTS"),
        ],
        extra: &[],
        rows,
    };
    let output = listing.render(options.format.as_deref())?;
    Ok(context.console.write(&output)?)
}

fn row(task: &Task, name: String, node: String, options: &Options, now: Time) -> Value {
    let image = task.spec.container_spec.as_ref().map(|spec| spec.image.as_str()).unwrap_or_default();
    json!({
        "ID": options.id(task),
        "Name": name,
        "Image": if options.no_trunc { image.to_owned() } else { without_digest(image) },
        "Node": node,
        "DesiredState": capitalized(&task.desired_state),
        "CurrentState": format!(
            "{} {} ago",
            capitalized(&task.status.state),
            duration::human(now.since(task.status.timestamp)).to_lowercase()
        ),
        "Error": error(task.status.problem(), options.no_trunc),
        "Ports": ports(&task.status.port_status.ports),
    })
}

fn error(text: &str, no_trunc: bool) -> String {
    match text {
        "" => String::new(),
        text if no_trunc => format!("\"{text}\""),
        text => format!("\"{}\"", ellipsize(text, ERROR_CHARACTERS_MAX)),
    }
}

fn ports(ports: &[PortConfig]) -> String {
    let formatted: Vec<String> = ports
        .iter()
        .flat_map(|port| port.hosts().into_iter().map(move |host| (host, port)))
        .map(|(host, port)| format!("{host}:{}->{}/{}", port.published_port, port.target_port, port.protocol))
        .collect();
    formatted.join(",")
}

/// A cache of the names of services and nodes.
#[derive(Default)]
pub struct NameCache {
    services: BTreeMap<String, String>,
    /// Jobs, whose slots are counted from 0.
    jobs: BTreeSet<String>,
    nodes: BTreeMap<String, String>,
}

impl NameCache {
    /// Fetches the names of the services and nodes of tasks; removed ones are shown by their ids.
    pub async fn for_tasks(context: &Context, tasks: &[Task], keep_ids: bool) -> Self {
        let mut names = Self::default();
        if keep_ids {
            return names;
        }
        for task in tasks {
            names.fetch(context, &task.service_id, &task.node_id).await;
        }
        names
    }

    /// Fetches the names of one service and one node, unless they are cached.
    pub async fn fetch(&mut self, context: &Context, service: &str, node: &str) {
        if !service.is_empty() && !self.services.contains_key(service) {
            let route = Route::new(format!("/services/{service}")).with("insertDefaults", "false");
            let response = context.engine.get::<Service>(route).await.ok();
            if response.as_ref().is_some_and(|details| details.spec.mode.replicated_job.is_some()) {
                self.jobs.insert(service.to_owned());
            }
            let name = response.map_or_else(|| service.to_owned(), |details| details.spec.name);
            self.services.insert(service.to_owned(), name);
        }
        if !node.is_empty() && !self.nodes.contains_key(node) {
            let response = context.engine.get::<Node>(Route::new(format!("/nodes/{node}"))).await;
            let name = response.map(|node| match node.spec.name.as_str() {
                "" => node.description.hostname,
                name => name.to_owned(),
            });
            self.nodes.insert(
                node.to_owned(),
                name.ok().filter(|name| !name.is_empty()).unwrap_or_else(|| node.to_owned()),
            );
        }
    }

    /// Returns a task's name: the service and the slot, or the service and the node if there are no slots.
    pub fn task(&self, task: &Task) -> String {
        let service = self.service(&task.service_id);
        match task.slot {
            0 if !self.jobs.contains(&task.service_id) => format!("{service}.{}", task.node_id),
            slot => format!("{service}.{slot}"),
        }
    }

    /// Returns a service's name, or its id if the name is unknown.
    pub fn service(&self, id: &str) -> String {
        self.services.get(id).cloned().unwrap_or_else(|| id.to_owned())
    }

    /// Returns a node's name, or its id if the name is unknown.
    pub fn node(&self, id: &str) -> String {
        self.nodes.get(id).cloned().unwrap_or_else(|| id.to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_errors_are_truncated_at_character_boundaries() {
        assert_eq!(error("", false), "");
        assert_eq!(error("short", false), "\"short\"");
        assert_eq!(error(&"é".repeat(31), false), format!("\"{}…\"", "é".repeat(29)));
        assert_eq!(error(&"x".repeat(31), true), format!("\"{}\"", "x".repeat(31)));
    }
}
