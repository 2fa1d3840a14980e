//! The copies of a volume that no replica uses. Each attempt to start a task creates one on its node.

use std::collections::{BTreeMap, BTreeSet};

use model::Mount;

use super::Locator;
use crate::template::PlaceholderIds;
use crate::{Level, Node, Risk};

/// The nodes that may have a copy of a volume.
#[derive(Default)]
pub(super) struct CopyIndex<'a> {
    by_name: BTreeMap<&'a str, Vec<&'a Node>>,
    /// The nodes whose dockerd cannot be asked.
    unreachable: Vec<&'a Node>,
}

impl<'a> CopyIndex<'a> {
    pub fn new(nodes: &'a [Node]) -> Self {
        let mut index = Self::default();
        for node in nodes {
            let Some(dockerd) = &node.dockerd else {
                index.unreachable.push(node);
                continue;
            };
            for volume in dockerd.volumes.iter().filter(|volume| node.has_files(&volume.name)) {
                index.by_name.entry(&volume.name).or_default().push(node);
            }
        }
        index
    }

    fn nodes(&self, name: &str) -> impl Iterator<Item = &'a Node> {
        self.by_name.get(name).into_iter().flatten().chain(&self.unreachable).copied()
    }
}

impl Locator<'_> {
    /// Reports the replicas that may have left their data behind.
    pub(super) fn check_other_copies(&mut self, mount: &Mount) {
        let name_on = |slot, node| self.expand(mount, slot, Some(node), PlaceholderIds::default());
        let replicas = || self.slots.last_nodes.iter().filter_map(|&(slot, node)| Some((slot, node?)));
        let used: BTreeSet<_> =
            replicas().map(|(slot, node)| (node.swarm_id.as_str(), name_on(slot, node))).collect();
        let may_have_unused = |node: &Node, name: String| {
            (node.dockerd.is_none() || node.has_files(&name))
                && !used.contains(&(node.swarm_id.as_str(), name))
        };
        // Only its expansion on each node shows the names that such a template has.
        let is_per_node = mount.source.contains("{{") && mount.source.contains("Node");
        let mut unused: BTreeMap<_, Vec<&Node>> = BTreeMap::new();
        let (mut problems, mut seen) = (Vec::new(), BTreeSet::new());
        for (slot, current) in replicas() {
            let name = name_on(slot, current);
            let others = unused.entry((name.clone(), is_per_node.then_some(slot))).or_insert_with(|| {
                if is_per_node {
                    self.plan.nodes.iter().filter(|node| may_have_unused(node, name_on(slot, node))).collect()
                } else {
                    self.copy_index.nodes(&name).filter(|node| may_have_unused(node, name.clone())).collect()
                }
            });
            let others = others.iter().filter(|other| other.dockerd.is_some() || current.has_files(&name));
            let found = others.filter_map(|other| self.describe_other_copy(slot, current, other));
            problems.extend(found.filter(|(_, problem)| seen.insert(problem.clone())));
        }
        for (level, problem) in problems {
            self.report(level, mount, &problem);
        }
    }

    /// Returns the finding for a replica, given a node that has an unused copy of its volume or cannot be asked.
    fn describe_other_copy(&self, slot: u64, current: &Node, other: &Node) -> Option<(Level, String)> {
        let (host, current, has_copy) = (&other.hostname, &current.hostname, other.dockerd.is_some());
        if has_copy && self.slots.failing.contains(&slot) {
            let problem = format!(
                "has another copy on {host}, and replica {slot} does not run: run it on the right node first, or \
                 remove the outdated copies"
            );
            return Some((Level::Refused, problem));
        }
        if self.slots.history.contains(&(slot, other.swarm_id.as_str())) {
            let problem = format!(
                "is taken from {current}, where it may have started empty, since replica {slot} has also run on \
                 {host}: check which copy has the data, and run the replica on that node"
            );
            return Some((Level::Risk(Risk::AmbiguousVolume), problem));
        }
        // Swarm keeps only the last few tasks of a slot.
        has_copy.then(|| {
            (Level::Warning, format!("has another copy on {host}, which no replica of this service gets"))
        })
    }
}
