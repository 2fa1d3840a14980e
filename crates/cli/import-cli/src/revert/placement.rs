//! Whether Swarm can place a task on a node; pure.

use serde_json::Value;
use swarm_import::Volume;
use swarm_import::view::{View, text};

use crate::response::ClusterNode;

/// Returns why a node of Swarm takes no task of a spec.
pub fn obstacle(spec: &Value, node: &ClusterNode) -> Option<String> {
    let host = node.description.hostname.as_str();
    let (state, availability) = (node.status.state.as_str(), node.spec.availability.as_str());
    if let Some(constraint) = unmet_constraint(spec, node) {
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

/// Returns a warning if the constraints of a service allow a node without one of its bound volumes.
/// Availability does not count, since it may change at any time.
pub fn unconstrained_volume(spec: &Value, volumes: &[Volume], nodes: &[ClusterNode]) -> Option<String> {
    volumes.iter().filter(|volume| !volume.replicas.is_empty()).find_map(|volume| {
        let has_copy = |node: &ClusterNode| volumes.iter().any(|it| it.name == volume.name && node.id == it.node);
        let own = nodes.iter().find(|node| node.id == volume.node)?;
        let other = nodes.iter().find(|node| !has_copy(node) && unmet_constraint(spec, node).is_none())?;
        let [own, other] = [own, other].map(|node| node.description.hostname.as_str());
        Some(format!(
            "no constraint keeps {} with volume {} on {own}: after the revert, Swarm may replace a task on {other}, \
             without its data",
            spec.spec_view().name(),
            volume.name
        ))
    })
}

fn unmet_constraint<'a>(spec: &'a Value, node: &ClusterNode) -> Option<&'a str> {
    let mut constraints = spec.spec_view().task_template().placement().constraints().iter().map(text);
    constraints.find(|constraint| meets(node, constraint) == Some(false))
}

/// Returns `None` for a constraint that is left to Swarm, such as on an address.
fn meets(node: &ClusterNode, constraint: &str) -> Option<bool> {
    let (key, value) = constraint.split_once("==").or_else(|| constraint.split_once("!="))?;
    let (key, description) = (key.trim(), &node.description);
    // Swarm ignores the case of a key, except in the name of a label.
    let label = key.splitn(3, '.').last()?;
    let actual: &str = match key.to_ascii_lowercase().as_str() {
        "node.id" => &node.id,
        "node.hostname" => &description.hostname,
        "node.role" => &node.spec.role,
        "node.platform.os" => &description.platform.os,
        "node.platform.arch" => &description.platform.architecture,
        key if key.starts_with("node.labels.") => node.spec.labels.get(label).map_or("", String::as_str),
        key if key.starts_with("engine.labels.") => {
            description.engine.labels.get(label).map_or("", String::as_str)
        }
        _ => return None,
    };
    Some(actual.eq_ignore_ascii_case(value.trim()) == constraint.contains("=="))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::response::decode;

    #[test]
    fn case_matters_only_in_the_name_of_a_label() {
        let node: ClusterNode =
            decode(serde_json::json!({"Spec": {"Role": "worker", "Labels": {"a.Zone": "x"}}}));
        for (constraint, expected) in [
            ("Node.Role==manager", Some(false)),
            ("Node.Labels.a.Zone == X", Some(true)),
            ("node.labels.a.zone==x", Some(false)),
            ("Engine.Labels.a!=x", Some(true)),
            ("node.ip==10.0.0.1", None),
        ] {
            assert_eq!(meets(&node, constraint), expected, "{constraint}");
        }
    }
}
