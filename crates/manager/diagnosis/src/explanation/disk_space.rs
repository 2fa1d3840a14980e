//! Nodes whose disks are almost full.

use model::NodeState;
use store::View;

/// Returns the warning of `info` about the nodes that get no tasks for a lack of space.
pub fn disk_pressure_warning(view: &View) -> Option<String> {
    let nodes = view.nodes().filter(|node| node.status.state != NodeState::Down && node.has_disk_pressure());
    let mut names: Vec<String> = nodes.map(|node| node.name()).collect();
    names.sort();
    (!names.is_empty()).then(|| {
        format!(
            "WARNING: These nodes get no new tasks until disk space is freed on them: {}",
            names.join(", ")
        )
    })
}
