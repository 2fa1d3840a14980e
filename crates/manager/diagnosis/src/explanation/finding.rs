//! Reasons why tasks are not in their desired state.

use model::{NodeId, TaskTemplateId, Timestamp};
use store::View;

/// A reason why some tasks, or a whole service, are not in their desired state.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    /// The names of the tasks; empty if the whole service is affected.
    pub tasks: Vec<String>,
    pub state: &'static str,
    /// The start of the state; the earliest one if several tasks are affected.
    pub since: Timestamp,
    pub reason: String,
    /// A possible remedy; empty if waiting is sufficient.
    pub help: String,
    /// The nodes that cannot run the tasks, or publish their ports.
    pub nodes: Vec<NodeFinding>,
}

/// The reason why a node cannot run a task, or publish a port.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NodeFinding {
    pub node: NodeId,
    /// The name to display.
    pub name: String,
    /// A phrase that follows the name of the node.
    pub reason: String,
    /// A possible remedy.
    pub help: String,
}

/// Returns the nodes that refuse a task of a spec in a slot.
pub(crate) fn refusals(view: &View, spec: TaskTemplateId, slot: u32, now: Timestamp) -> Vec<NodeFinding> {
    let found = |scheduler::NodeRefusal { node, reason, help }| {
        let name = view.node(node).map(|node| node.name()).unwrap_or_default();
        NodeFinding { node, name, reason, help }
    };
    scheduler::refusals(view, spec, slot, now).into_iter().map(found).collect()
}

/// Adds a finding, or merges its tasks into an equal one.
pub(crate) fn merge(findings: &mut Vec<Finding>, found: Finding) {
    let is_same = |other: &&mut Finding| {
        !other.tasks.is_empty()
            && (other.state, &other.reason, &other.help, &other.nodes)
                == (found.state, &found.reason, &found.help, &found.nodes)
    };
    match findings.iter_mut().find(is_same) {
        Some(existing) => {
            existing.since = existing.since.min(found.since);
            existing.tasks.extend(found.tasks);
        }
        None => findings.push(found),
    }
}
