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

mod container;
mod secret;
mod service;
mod volume_pattern;

use std::fmt::Display;

use model::{Labels, NodeDescription, NodeId, Platform, ServiceId, Spec, Task, TaskId};
use serde_json::{Value, json};

pub use service::check_service;
pub use volume_pattern::VolumePattern;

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
        spec: &'a Spec,
        (node, description): (NodeId, &'a NodeDescription),
    ) -> Self {
        Self {
            service: task.service,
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

/// Expands placeholders in texts.
#[derive(Debug, Clone)]
pub struct Placeholders(Value);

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
        Self(json!({
            "Service": {"ID": text(&service), "Name": service_name, "Labels": service_labels},
            "Node": {"ID": text(&node), "Hostname": hostname,
                "Platform": {"Architecture": platform.architecture, "OS": platform.os}},
            "Task": {"ID": text(&task), "Name": task_name, "Slot": slot},
        }))
    }

    fn expand(&self, text: &str, functions: format::Functions<'_>) -> Result<String, format::Error> {
        // A fast path for texts without placeholders.
        if !text.contains("{{") {
            return Ok(text.to_owned());
        }
        format::expand(text, &self.0, &|name, arguments| match functions(name, arguments) {
            None => common_functions(name, arguments),
            result => result,
        })
    }
}

/// The functions available in all placeholders, as far as they differ from those of `--format` in Go.
fn common_functions(name: &str, arguments: &[Value]) -> Option<Result<Value, String>> {
    match (name, arguments) {
        ("join", [Value::String(separator), texts @ ..]) => {
            let texts: Option<Vec<&str>> = texts.iter().map(Value::as_str).collect();
            Some(texts.map(|texts| texts.join(separator).into()).ok_or_else(|| "join takes texts".to_owned()))
        }
        // A missing label is empty.
        ("index", [Value::Object(map), Value::String(key)]) => {
            Some(Ok(map.get(key).cloned().unwrap_or_else(|| "".into())))
        }
        _ => None,
    }
}

#[cfg(test)]
mod tests;
