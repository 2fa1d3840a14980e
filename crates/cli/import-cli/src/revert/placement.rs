//! Whether Swarm can place a task on a node; pure.

use serde_json::Value;

use crate::source::{items, text};

/// Returns why a node of Swarm takes no task of a spec.
pub fn obstacle(spec: &Value, node: &Value) -> Option<String> {
    let host = text(&node["Description"]["Hostname"]);
    let (state, availability) = (text(&node["Status"]["State"]), text(&node["Spec"]["Availability"]));
    let mut constraints = items(&spec["TaskTemplate"]["Placement"]["Constraints"]).iter().map(text);
    if let Some(constraint) = constraints.find(|constraint| meets(node, constraint) == Some(false)) {
        Some(format!("{host} does not meet {constraint}"))
    } else if state != "ready" {
        Some(format!("{host} is {state}"))
    } else if availability != "active" {
        Some(format!(
            "{host} is set to {availability} (run `docker node update --availability active {host}`)"
        ))
    } else {
        None
    }
}

/// Returns `None` for a constraint that is left to Swarm, such as on an address.
fn meets(node: &Value, constraint: &str) -> Option<bool> {
    let (key, value) = constraint.split_once("==").or_else(|| constraint.split_once("!="))?;
    let (key, description) = (key.trim(), &node["Description"]);
    let actual = match key {
        "node.id" => &node["ID"],
        "node.hostname" => &description["Hostname"],
        "node.role" => &node["Spec"]["Role"],
        "node.platform.os" => &description["Platform"]["OS"],
        "node.platform.arch" => &description["Platform"]["Architecture"],
        _ => match key.strip_prefix("node.labels.") {
            Some(label) => &node["Spec"]["Labels"][label],
            None => &description["Engine"]["Labels"][key.strip_prefix("engine.labels.")?],
        },
    };
    Some(text(actual).eq_ignore_ascii_case(value.trim()) == constraint.contains("=="))
}
