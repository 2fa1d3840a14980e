//! Which copy of a volume an export reads, and the warnings for a copy that replicas do not use.

use model::{Node, NodeId};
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
