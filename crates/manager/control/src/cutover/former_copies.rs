//! The copies that a restore has replaced, and the return to them. Pure.

use std::collections::BTreeMap;

use model::{
    NodeId, ReplacedCopy, RestoreKind, RestoredVolume, VolumeId, VolumeRestore, describe_binding,
    inactive_name, is_host_directory, parse_inactive_name,
};
use problem::command_line;
use safety::node_name;
use store::View;

use super::{bound_replicas, random_id};
use crate::volume_bind::refusal;
use crate::{Error, find};

/// The start of the note with the commands that undo a restore.
pub const UNDO_NOTE: &str = "to undo this, run:";

/// Returns the request that activates former copies of a node. A copy has an inactive name, or still that of its volume.
pub fn revert_request(view: &View, node: &str, copies: &[String]) -> Result<VolumeRestore, Error> {
    let node = find::node(view, node)?.id;
    let mut volumes: Vec<RestoredVolume> = Vec::new();
    for copy in copies {
        find_id(view, node, copy)?;
        let name = parse_inactive_name(copy).map_or(copy.as_str(), |(name, _)| name);
        if volumes.iter().any(|other| other.name == name) {
            return Err(refusal(format!("name only one copy of {}", describe_binding(name))));
        }
        let replicas = bound_replicas(view, name, Some(node))?;
        volumes.push(RestoredVolume {
            name: name.to_owned(),
            source: copy.clone(),
            replicas,
            dump_service: None,
            adoption: None,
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
    let absent = || refusal(format!("node {} has no former copy {copy} of a restore", node_name(view, node)));
    let parsed = parse_inactive_name(copy);
    let name = parsed.map_or(copy, |(name, _)| name);
    let bound = view.volume_binding(name).and_then(|binding| binding.copies.get(&node));
    // Nodes report no host directories.
    if is_host_directory(copy) {
        return parsed.map(|(_, id)| id).or_else(|| bound.is_none().then(random_id)).ok_or_else(absent);
    }
    let id_of = |name: &str| view.node(node)?.volume(name)?.id;
    // A node that was down during the restore has not renamed its copy.
    let id = [copy, name]
        .into_iter()
        .filter_map(id_of)
        .find(|id| name == copy || inactive_name(name, *id) == copy);
    id.filter(|id| bound.is_none_or(|bound| bound.state.id() != Some(*id))).ok_or_else(absent)
}

/// Returns an id for the new copy of a volume that moves. A former copy has the start of its id in its name, by which
/// its node finds it, so that start stays.
pub(super) fn moved_id(copy: &str) -> VolumeId {
    let random = random_id();
    let Some((name, start)) = parse_inactive_name(copy) else { return random };
    // The lowest 64 bits affect only the digits that the name lacks: 36^13 is greater than 2^67.
    let id = VolumeId::from_bits(start.bits().saturating_add(random.bits() >> 64));
    debug_assert_eq!(inactive_name(name, id), copy);
    id
}

/// Returns a line for each copy with its present name, and then one with the commands that undo the restore.
pub(super) fn describe(view: &View, copies: &[(&ReplacedCopy, String)]) -> Vec<String> {
    let (mut lines, mut commands) = (Vec::new(), Vec::new());
    let mut by_node: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for (ReplacedCopy { name, node, id, was_bound, .. }, present_name) in copies {
        let (subject, node) = (describe_binding(name), node_name(view, *node));
        lines.push(format!("the former copy of {subject} stays on node {node} as {present_name}"));
        if *was_bound {
            // On a node that is down, another copy may have the name of the volume. The inactive name has the id.
            let copy = if is_host_directory(name) { present_name.clone() } else { inactive_name(name, *id) };
            by_node.entry(node).or_default().push(copy);
        }
    }
    for (node, copies) in by_node {
        commands.push(command_line(
            ["drover", "volume", "revert", "--node", &node]
                .into_iter()
                .chain(copies.iter().map(String::as_str)),
        ));
    }
    if copies.iter().any(|(copy, present_name)| is_host_directory(&copy.name) && *present_name != copy.name) {
        lines.push(
            "a shell in a replaced directory is now in the former copy: enter the path again with `cd`"
                .into(),
        );
    }
    if !commands.is_empty() {
        lines.push(format!("{UNDO_NOTE} {}", commands.join(" && ")));
    }
    lines
}

#[cfg(test)]
mod tests {
    use testkit::notation::{id_bits, parse};

    use super::*;

    #[test]
    fn former_copy_is_found_after_a_move() {
        let copy = inactive_name("data", VolumeId::from_bits(id_bits("x")));
        let mut view = parse(&format!("node a volume={copy}:y"));
        let mut node = (**view.nodes().next().unwrap()).clone();
        let (node_id, moved) = (node.id, moved_id(&copy));
        assert!(find_id(&view, node_id, &copy).is_err(), "its node could not activate it");

        node.description.as_mut().unwrap().volumes.volumes[0].id = Some(moved);
        view.apply_unchecked(&store::Change::Put(node.into()));

        assert_eq!(find_id(&view, node_id, &copy), Ok(moved));
    }

    #[test]
    fn printed_command_finds_the_former_copy_whichever_name_it_has() {
        let (node, id) = (NodeId::from_bits(id_bits("a")), VolumeId::from_bits(id_bits("x")));
        let (inactive, name) = (inactive_name("data", id), "data".to_owned());
        let copy = ReplacedCopy { name: name.clone(), node, id, generation: String::new(), was_bound: true };
        for volumes in ["volume=data:x".to_owned(), format!("volume=data:incomplete volume={inactive}:x")] {
            let view = parse(&format!("node a {volumes} | node b volume=data:y | bound data b:y=db.1"));

            let lines = describe(&view, &[(&copy, name.clone())]);

            assert_eq!(find_id(&view, node, lines[1].rsplit(' ').next().unwrap()), Ok(id), "{volumes}");
        }
    }
}
