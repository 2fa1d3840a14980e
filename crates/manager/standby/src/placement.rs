//! The node of a new standby.

use std::collections::{BTreeMap, BTreeSet};

use engine_json::container::VolumeSpace;
use model::{Availability, Node, NodeId, NodeState, Platform, Timestamp};
use store::View;

use crate::group::Group;
use crate::observation::Measurement;

/// The free space that a node needs beyond twice the size of a group: for the copy, and a round that replaces all of it.
const MARGIN_BYTES: u64 = 1_000_000_000;

/// Returns the nodes that could take over a group, those with the fewest standbys first.
pub(crate) fn candidates(view: &View, group: &Group, now: Timestamp) -> Vec<NodeId> {
    let Some(source) = view.node(group.source) else { return Vec::new() };
    let refused: BTreeSet<NodeId> = (group.replicas.iter())
        .flat_map(|(template, slot)| scheduler::destination_refusals(view, template, *slot, now))
        .map(|refusal| refusal.node)
        .collect();
    let is_eligible = |node: &Node| {
        node.id != source.id
            && node.status.state == NodeState::Ready
            && node.spec.availability == Availability::Active
            && !node.has_disk_pressure()
            && !refused.contains(&node.id)
            && architecture(node) == architecture(source)
    };
    let mut counts = BTreeMap::<NodeId, usize>::new();
    for standby in view.standbys() {
        *counts.entry(standby.node).or_default() += 1;
    }
    let mut nodes: Vec<NodeId> = view.nodes().filter(|node| is_eligible(node)).map(|node| node.id).collect();
    nodes.sort_by_key(|node| (counts.get(node).copied(), *node));
    nodes
}

/// Returns `true` if a disk has ample room for a group, and is encrypted if that of the group is.
pub(crate) fn fits(size: Measurement, space: &VolumeSpace) -> bool {
    let needed_bytes = size.size_bytes.saturating_mul(2).saturating_add(MARGIN_BYTES);
    space.free_bytes.is_some_and(|free_bytes| free_bytes >= needed_bytes)
        && (space.is_encrypted || !size.is_encrypted)
}

fn architecture(node: &Node) -> Option<String> {
    Some(Platform::canonical_architecture(&node.description.as_ref()?.platform.architecture))
}

#[cfg(test)]
mod tests {
    use testkit::notation::{NOW, name_from_id_bits};

    use super::*;
    use crate::group::wanted;
    use crate::samples::{DB, cluster};

    #[test]
    fn candidates_can_run_the_replicas() {
        for (text, standbys, expected) in [
            ("", "", "b c"),
            ("", "s b", "c b"),
            ("node b down", "", "c"),
            ("node b pause", "", "c"),
            ("node b arch=riscv64", "", "c"),
            ("node b plugin=Condition:disk-pressure", "", "c"),
            (format!("{DB} where=node.hostname!=b").as_str(), "", "c"),
        ] {
            let view = cluster(text, standbys);

            let nodes = candidates(&view, &wanted(&view)[0], NOW);

            let names = Vec::from_iter(nodes.iter().map(|node| name_from_id_bits(node.bits())));
            assert_eq!(names.join(" "), expected, "{text}");
        }
    }

    #[test]
    fn disk_needs_ample_room_and_the_encryption_of_the_source() {
        for (free_bytes, is_source_encrypted, is_encrypted, expected) in [
            (Some(3_000_000_000), false, false, true),
            (Some(2_999_999_999), false, false, false),
            (None, false, false, false),
            (Some(3_000_000_000), true, false, false),
            (Some(3_000_000_000), true, true, true),
        ] {
            let size = Measurement { size_bytes: 1_000_000_000, is_encrypted: is_source_encrypted };

            let space = VolumeSpace { free_bytes, is_encrypted, ..VolumeSpace::default() };

            assert_eq!(fits(size, &space), expected, "{space:?}");
        }
    }
}
