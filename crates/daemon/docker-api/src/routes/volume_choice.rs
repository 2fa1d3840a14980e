//! Which copy of a volume an export reads, and the warnings for a copy that replicas do not use, or write to.

use model::{Node, NodeId, TaskState};
use store::View;

use crate::{ApiError, Status};

/// Returns the node to export from, for a manager that lacks the volume: that of the bound copy, or of the only one.
pub(super) fn locate<'a>(view: &'a View, name: &str, own: NodeId) -> Result<Option<&'a Node>, ApiError> {
    let owners = || view.nodes().map(|node| &**node).filter(|node| node.id != own && node.has_volume(name));
    let is_current = |node: &&Node| !owners().any(|other| node.has_rejoined_as(other));
    let copies: Vec<&Node> = owners().filter(is_current).collect();
    let binding = view.volume_binding(name).filter(|binding| !binding.copies.is_empty());
    let is_candidate = |node: &&Node| {
        binding
            .is_none_or(|binding| binding.copies.get(&node.id).is_some_and(|copy| !copy.is_lost(name, node)))
    };
    let candidates: Vec<&Node> = copies.iter().copied().filter(is_candidate).collect();
    let (cause, nodes) = match candidates.as_slice() {
        [] if copies.is_empty() => return Ok(None),
        [node] if binding.is_none_or(|binding| binding.copies.len() == 1) => return Ok(Some(node)),
        [] => ("the copy that replicas use is missing", copies),
        [..] => ("it has several copies", candidates),
    };
    let message = format!("export {name}: {cause}: choose one of the nodes {} with --node", names(nodes));
    Err(ApiError::new(Status::Conflict, message))
}

/// Returns a warning if replicas use another copy than that of this node.
pub(super) fn export_warning(view: &View, name: &str, own: NodeId) -> Option<String> {
    let node = view.node(own)?;
    let subject = format!("exporting the copy of volume {name} on node {}", node.name());
    Some(match bound_elsewhere(view, name, node)? {
        nodes if nodes.is_empty() => format!("{subject}, which is not the lost one that replicas have used"),
        nodes => format!("{subject}, but replicas use the copy on {}; --node exports that one", names(nodes)),
    })
}

/// Returns a warning if a running task can write to the copy on a node.
pub(super) fn writer_warning(view: &View, name: &str, node: NodeId) -> Option<String> {
    let mut started = view
        .tasks_on_node(node)
        .filter(|task| matches!(task.status.state, TaskState::Starting | TaskState::Running));
    started.find_map(|task| {
        let spec = view.template(task.template_id())?;
        let is_bound = task.volumes.iter().any(|volume| volume.name == name);
        let mut writable = spec.mounts().filter(|mount| mount.named_volume().is_some() && !mount.read_only);
        let can_write =
            writable.any(|mount| mount.source == name || (is_bound && mount.source.contains("{{")));
        can_write.then(|| {
            format!(
                "service {} is running and can write to volume {name}, so the archive may be inconsistent: \
                 stop the service first, or use its own backup tool",
                spec.service_name
            )
        })
    })
}

/// Returns a warning if replicas will not use what is imported on a node.
pub(super) fn import_warning(view: &View, name: &str, node: &Node) -> Option<String> {
    let consequence = match bound_elsewhere(view, name, node)? {
        nodes if nodes.is_empty() => format!("replicas keep waiting for the lost copy of volume {name}"),
        nodes => {
            let nodes: Vec<String> = nodes.into_iter().map(|node| view.describe_node(node)).collect();
            format!("replicas keep using the copy of volume {name} on {}", nodes.join(", "))
        }
    };
    Some(format!("{consequence}; `drover volume bind {name} {}` changes that", node.name()))
}

/// Returns the other nodes with bound copies, unless the volume has no binding or the copy of this node is bound.
fn bound_elsewhere<'a>(view: &'a View, name: &str, node: &Node) -> Option<Vec<&'a Node>> {
    let binding = view.volume_binding(name).filter(|binding| !binding.copies.is_empty())?;
    match binding.copies.get(&node.id) {
        Some(copy) if !copy.is_lost(name, node) => None,
        Some(_) => Some(Vec::new()),
        None => Some(binding.copies.keys().filter_map(|id| view.node(*id)).map(|node| &**node).collect()),
    }
}

fn names(nodes: Vec<&Node>) -> String {
    let mut names: Vec<String> = nodes.into_iter().map(Node::name).collect();
    names.sort();
    names.join(", ")
}

#[cfg(test)]
mod tests {
    use testkit::notation;

    use super::*;

    #[test]
    fn export_warns_of_a_running_writer_of_its_copy() {
        for (service, is_writer) in [
            ("volume=data : 1→a running", true),
            ("volume=data : 1→b running", false),
            ("volume=data : 1→a failed", false),
            ("volume-ro=data volume=other : 1→a running", false),
        ] {
            let view = notation::parse(&format!("node a | node b | db {service}"));

            assert_eq!(
                writer_warning(&view, "data", notation::node("a").id).is_some(),
                is_writer,
                "{service}"
            );
        }
    }
}
