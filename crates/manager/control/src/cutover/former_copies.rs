//! The copies that a restore has replaced, and the return to them. Pure.

use std::collections::BTreeMap;

use model::{
    NodeId, ReplacedCopy, RestoreKind, RestoredVolume, VolumeId, VolumeRestore, describe_binding,
    is_host_directory, parse_standby_name,
};
use problem::command_line;
use store::View;

use super::{bound_replicas, random_id};
use crate::volume_binding::{node_name, refusal};
use crate::{Error, find};

/// Returns the request that activates former copies of a node. A copy has a standby name, or still that of its volume.
pub fn revert_request(view: &View, node: &str, copies: &[String]) -> Result<VolumeRestore, Error> {
    let node = find::node(view, node)?.id;
    let mut volumes: Vec<RestoredVolume> = Vec::new();
    for copy in copies {
        find_id(view, node, copy)?;
        let name = parse_standby_name(copy).map_or(copy.as_str(), |(name, _)| name);
        if volumes.iter().any(|other| other.name == name) {
            return Err(refusal(format!("name only one copy of {}", describe_binding(name))));
        }
        let replicas = bound_replicas(view, name, Some(node))?;
        volumes.push(RestoredVolume {
            name: name.to_owned(),
            source: copy.clone(),
            replicas,
            dump_service: None,
        });
    }
    Ok(VolumeRestore {
        kind: RestoreKind::Revert,
        volumes,
        node: node.to_string(),
        ..VolumeRestore::default()
    })
}

/// Returns the id of the former copy that has this name on a node.
pub(super) fn find_id(view: &View, node: NodeId, copy: &str) -> Result<VolumeId, Error> {
    // Nodes report no host directories.
    let id = if is_host_directory(copy) {
        Some(parse_standby_name(copy).map_or_else(random_id, |(_, id)| id))
    } else {
        view.node(node).and_then(|node| node.volume(copy)?.id)
    };
    let is_in_use = view.volume_binding(copy).is_some_and(|binding| binding.copies.contains_key(&node));
    id.filter(|_| !is_in_use).ok_or_else(|| {
        refusal(format!("node {} has no former copy {copy} of a restore", node_name(view, node)))
    })
}

/// Returns a line for each copy with its present name, and then one with the commands that undo the restore.
pub(super) fn describe(view: &View, copies: &[(&ReplacedCopy, String)]) -> Vec<String> {
    let (mut lines, mut commands) = (Vec::new(), Vec::new());
    let mut by_node: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for (ReplacedCopy { name, node, was_bound, .. }, present_name) in copies {
        let (subject, node) = (describe_binding(name), node_name(view, *node));
        lines.push(format!("the former copy of {subject} stays on node {node} as {present_name}"));
        if *was_bound {
            by_node.entry(node).or_default().push(present_name);
        }
    }
    for (node, copies) in by_node {
        commands
            .push(command_line(["drover", "volume", "revert", "--node", &node].into_iter().chain(copies)));
    }
    if copies.iter().any(|(copy, present_name)| is_host_directory(&copy.name) && *present_name != copy.name) {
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
