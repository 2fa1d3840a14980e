//! The copies that a restore has replaced, and the commands that return to them.

use std::collections::BTreeMap;

use model::{NodeId, describe_binding, is_host_directory};
use problem::command_line;
use store::View;

use crate::volume_binding::node_name;

/// A former copy of a volume or a host directory.
pub(super) struct KeptCopy {
    pub name: String,
    pub node: NodeId,
    /// Its standby name, or `name` if it was not renamed.
    pub kept_as: String,
    /// Whether the replicas have used it.
    pub was_bound: bool,
}

/// Returns a line for each copy, and then one with the commands that undo the restore.
pub(super) fn describe(view: &View, copies: &[KeptCopy]) -> Vec<String> {
    let (mut lines, mut commands) = (Vec::new(), Vec::new());
    let mut by_node: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for KeptCopy { name, node, kept_as, was_bound } in copies {
        let node = node_name(view, *node);
        lines
            .push(format!("the former copy of {} stays on node {node} as {kept_as}", describe_binding(name)));
        if *was_bound {
            by_node.entry(node).or_default().push(kept_as);
        }
    }
    for (node, copies) in by_node {
        commands
            .push(command_line(["drover", "volume", "revert", "--node", &node].into_iter().chain(copies)));
    }
    if copies.iter().any(|copy| is_host_directory(&copy.name) && copy.kept_as != copy.name) {
        lines.push(
            "a shell in a replaced directory is now in the former copy: enter the path again with `cd`"
                .into(),
        );
    }
    if !commands.is_empty() {
        lines.push(format!("to undo this, run: {}", commands.join(" && ")));
    }
    lines
}
