//! Expansion of placeholders such as `{{.Task.Slot}}` in container specs, secrets and configs.
//!
//! * [`TaskContext`]: the task, service and node whose properties placeholders refer to.
//! * [`Placeholders`]: expands placeholders in the host name, environment variables and mounts of a container, and in
//!   secrets and configs.
//! * [`check_service`]: validates the placeholders of a service.
//! * [`VolumePattern`]: the volumes that a mount stands for in all slots.
//!
//! It is pure, so that managers can validate the placeholders that nodes will expand. Names and functions are
//! Swarm's.
//!
//! Each expansion has a budget, so that a spec or config that was stored without validation fails its task, and not
//! the daemon.

mod container;
mod secret;
mod service;
mod volume_pattern;

use std::cell::Cell;
use std::fmt::Display;

use format::Budget;
use model::{Labels, NodeDescription, NodeId, Platform, ServiceId, Task, TaskId, TaskTemplate};
use serde_json::{Value, json};

pub use service::{check_service, escape_invalid_variables};
pub use volume_pattern::VolumePattern;

/// The budget of one task: its container spec, and all its secrets and configs, each of which has up to 1 MB.
const TASK_BYTES_MAX: usize = 16 << 20;
const TASK_STEPS_MAX: usize = 1_000_000;
/// The budget of the host name and all mount sources of one task. It is small, because managers expand these whenever
/// they plan or assign the task. `{{.Service.Name}}-{{.Task.Slot}}` takes 11 steps.
const NAMES_BYTES_MAX: usize = 256 << 10;
const NAMES_STEPS_MAX: usize = 5000;
/// The maximum length of an expanded host name or mount source, which is that of a path.
const NAME_BYTES_MAX: usize = 4096;

/// The properties to which placeholders refer.
#[derive(Debug, Clone, Copy)]
pub struct TaskContext<'a> {
    pub service: ServiceId,
    pub service_name: &'a str,
    pub service_labels: &'a Labels,
    pub task: TaskId,
    /// The name of the task's container.
    pub task_name: &'a str,
    /// The slot number; 0 if the service has no slots.
    pub slot: u32,
    pub node: NodeId,
    pub hostname: &'a str,
    pub platform: &'a Platform,
}

impl<'a> TaskContext<'a> {
    /// Creates the context of a task on its node.
    pub fn new(
        task: &Task,
        task_name: &'a str,
        spec: &'a TaskTemplate,
        (node, description): (NodeId, &'a NodeDescription),
    ) -> Self {
        Self {
            service: spec.source_service(),
            service_name: &spec.service_name,
            service_labels: &spec.service_labels,
            task: task.id,
            task_name,
            slot: task.slot,
            node,
            hostname: &description.hostname,
            platform: &description.platform,
        }
    }
}

/// Expands the placeholders of one task. All expansions share its budgets.
#[derive(Debug)]
pub struct Placeholders {
    properties: Value,
    task_budget: Budget,
    names_budget: Budget,
    /// The size of the secrets and configs that have been expanded.
    file_bytes: Cell<usize>,
}

/// An error returned when a placeholder cannot be expanded, with its location and the reason.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("expanding {what} failed: {why}")]
pub struct Error {
    what: String,
    why: String,
}

impl Error {
    fn of(what: impl Into<String>) -> impl FnOnce(format::Error) -> Self {
        let what = what.into();
        move |error| Self { what, why: error.to_string() }
    }
}

impl Placeholders {
    /// Creates the placeholders of a task.
    pub fn new(context: TaskContext<'_>) -> Self {
        let TaskContext {
            service,
            service_name,
            service_labels,
            task,
            task_name,
            slot,
            node,
            hostname,
            platform,
        } = context;
        let text = |id: &dyn Display| id.to_string();
        // If a service has no slots, the node id is used, as in Swarm.
        let slot = if slot == 0 { text(&node) } else { text(&slot) };
        let properties = json!({
            "Service": {"ID": text(&service), "Name": service_name, "Labels": service_labels},
            "Node": {"ID": text(&node), "Hostname": hostname,
                "Platform": {"Architecture": platform.architecture, "OS": platform.os}},
            "Task": {"ID": text(&task), "Name": task_name, "Slot": slot},
        });
        Self {
            properties,
            task_budget: Budget::new(TASK_BYTES_MAX, TASK_STEPS_MAX),
            names_budget: Budget::new(NAMES_BYTES_MAX, NAMES_STEPS_MAX),
            file_bytes: Cell::new(0),
        }
    }

    fn expand(
        &self,
        text: &str,
        functions: format::Functions<'_>,
        budget: &Budget,
    ) -> Result<String, format::Error> {
        // A fast path for texts without placeholders.
        if !text.contains("{{") {
            return Ok(text.to_owned());
        }
        let functions = |name: &str, arguments: &[&Value]| {
            functions(name, arguments).or_else(|| common_functions(name, arguments, budget))
        };
        format::expand(text, &self.properties, &functions, budget)
    }

    /// Expands a host name or the source of a mount.
    fn expand_name(&self, text: &str, what: &str) -> Result<String, Error> {
        let name = self.expand(text, &|_, _| None, &self.names_budget).map_err(Error::of(what))?;
        if name.len() > NAME_BYTES_MAX {
            let why = format!("it has {} bytes, and may have {NAME_BYTES_MAX}", name.len());
            return Err(Error { what: what.to_owned(), why });
        }
        Ok(name)
    }
}

/// The functions available in all placeholders, as far as they differ from those of `--format` in Go.
fn common_functions(
    name: &str,
    arguments: &[&Value],
    budget: &Budget,
) -> Option<Result<Value, format::Error>> {
    match (name, arguments) {
        ("join", [Value::String(separator), texts @ ..]) => Some(join(separator, texts, budget)),
        // A missing label is empty.
        ("index", [Value::Object(map), Value::String(key)]) => {
            Some(Ok(map.get(key).cloned().unwrap_or_else(|| "".into())))
        }
        _ => None,
    }
}

fn join(separator: &str, texts: &[&Value], budget: &Budget) -> Result<Value, format::Error> {
    budget.deduct_bytes(texts.len().saturating_mul(separator.len()))?;
    let texts: Option<Vec<&str>> = texts.iter().map(|text| text.as_str()).collect();
    let texts = texts.ok_or_else(|| format::Error::Invalid("join takes texts".into()))?;
    Ok(texts.join(separator).into())
}

#[cfg(test)]
mod tests;
