//! Spreads tasks evenly over nodes, and over groups of nodes according to placement preferences.

use std::cmp::Reverse;
use std::collections::binary_heap::PeekMut;
use std::collections::{BTreeMap, BinaryHeap};

use model::{Node, NodeId};

use crate::group::{FilterState, TaskGroup};
use crate::node_set::{Load, LoadOrder, NodeSet, Rank};
use model::node_attribute;

/// The data path that a node needs to get a task.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum DataPath {
    Working,
    Any,
}

impl DataPath {
    pub(crate) fn admits(self, node: &Node) -> bool {
        self == Self::Any || !node.has_blocked_data_path()
    }
}

/// A decision tree, whose inner nodes are placement preferences and whose leaves contain cluster nodes.
#[derive(Debug)]
pub(crate) enum DecisionTree<'a> {
    /// Spreads tasks evenly over nodes.
    Leaf(RankedNodes<'a>),
    /// Spreads tasks evenly over subtrees, which differ in the value of a label.
    Split(Subtrees<'a>),
    /// Takes the first subtree that accepts a task.
    Fallback(Vec<DecisionTree<'a>>),
}

/// Nodes of which the best one gets the next task: the one with the fewest recent failures, then with the fewest
/// tasks of the service, then with the fewest tasks in total.
///
/// The first two criteria form the rank. A node that gets a task moves to a higher rank, so that each rank has to be
/// sorted only once.
#[derive(Debug, Default)]
pub(crate) struct RankedNodes<'a> {
    /// The remaining nodes of the current rank, the best one last.
    current: Vec<RankedNode>,
    later: BTreeMap<Rank, LaterRank>,
    /// The iteration over all other nodes while the current rank is the lowest one; `None` if there are no more.
    load_order: Option<LoadOrder<'a>>,
}

/// The nodes of a later rank.
#[derive(Debug, Default)]
struct LaterRank {
    candidates: Vec<(usize, FilterState)>,
    /// Nodes that are not candidates yet.
    new_nodes: Vec<NodeId>,
}

/// Subtrees of which the one with the fewest tasks gets the next task.
#[derive(Debug)]
pub(crate) struct Subtrees<'a> {
    branches: Vec<DecisionTree<'a>>,
    order: BinaryHeap<Reverse<(u64, usize)>>,
}

/// A node of the current rank, ordered by load.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct RankedNode {
    load: Load,
    index: usize,
    filter_state: FilterState,
}

impl<'a> DecisionTree<'a> {
    /// Creates the decision tree for the placement preferences. Preferences that are not labels are ignored.
    pub(crate) fn new(node_set: &mut NodeSet<'a>, preferences: &[String]) -> Self {
        let labels = spread_labels(preferences);
        if !labels.is_empty() {
            node_set.add_all_members();
            // A preference must not keep a replica on a node where it fails.
            let (working, failing): (Vec<usize>, Vec<usize>) =
                node_set.members().iter().partition(|index| node_set.candidate(**index).failures == 0);
            return Self::Fallback(vec![
                split_by_labels(node_set, working, &labels),
                Self::Leaf(RankedNodes::new(node_set, &failing)),
            ]);
        }
        let mut nodes = RankedNodes::new(node_set, node_set.members());
        for (rank, new_nodes) in node_set.ranks() {
            nodes.later.entry(rank).or_default().new_nodes = new_nodes;
        }
        nodes.load_order = node_set.load_order();
        Self::Leaf(nodes)
    }

    /// Assigns a node to one task, or returns `None` if no node accepts it.
    pub(crate) fn assign(
        &mut self,
        node_set: &mut NodeSet<'a>,
        group: &TaskGroup,
        data_path: DataPath,
    ) -> Option<NodeId> {
        match self {
            Self::Leaf(nodes) => nodes.assign(node_set, group, data_path),
            Self::Split(split) => split.assign(node_set, group, data_path),
            Self::Fallback(trees) => {
                trees.iter_mut().find_map(|tree| tree.assign(node_set, group, data_path))
            }
        }
    }
}

impl<'a> RankedNodes<'a> {
    fn new(node_set: &NodeSet<'_>, indexes: &[usize]) -> Self {
        let mut nodes = Self::default();
        indexes.iter().for_each(|index| nodes.add_to_rank(node_set, *index, FilterState::Unchecked));
        nodes
    }

    fn assign(
        &mut self,
        node_set: &mut NodeSet<'a>,
        group: &TaskGroup,
        data_path: DataPath,
    ) -> Option<NodeId> {
        loop {
            self.add_least_loaded(node_set);
            if self.current.is_empty() {
                self.advance_rank(node_set)?;
                continue;
            }
            let RankedNode { load: _, index, filter_state } = self.current.pop()?;
            if filter_state == FilterState::Unchecked && !data_path.admits(&node_set.candidate(index).node) {
                continue;
            }
            if let Some(node) = group.try_assign(node_set, index, filter_state) {
                self.add_to_rank(node_set, index, FilterState::Passed);
                return Some(node);
            }
        }
    }

    /// Adds a node to its rank, which is later than the current one.
    fn add_to_rank(&mut self, node_set: &NodeSet<'_>, index: usize, filter_state: FilterState) {
        let candidate = node_set.candidate(index);
        let rank = (candidate.failures, candidate.staying_tasks());
        self.later.entry(rank).or_default().candidates.push((index, filter_state));
    }

    /// Moves the next node of the iteration to the current rank if it is better than the others. Such nodes have no
    /// history of the service.
    fn add_least_loaded(&mut self, node_set: &mut NodeSet<'a>) {
        if self.load_order.is_some() && self.later.first_key_value().is_some_and(|(rank, _)| *rank == (0, 0))
        {
            self.advance_rank(node_set);
        }
        let Some(load_order) = &mut self.load_order else { return };
        let Some(load) = node_set.least_loaded(load_order) else {
            self.load_order = None;
            return;
        };
        if self.current.last().is_some_and(|next_node| next_node.load < load) {
            return;
        }
        load_order.advance_past(load);
        if let Some(index) = node_set.add_member(load.1) {
            self.current.push(RankedNode { load, index, filter_state: FilterState::Unchecked });
        }
    }

    /// Makes the next rank the current one, or returns `None` if there is none.
    fn advance_rank(&mut self, node_set: &mut NodeSet<'a>) -> Option<()> {
        let (_, LaterRank { mut candidates, new_nodes }) = self.later.pop_first()?;
        candidates.extend(
            new_nodes
                .into_iter()
                .filter_map(|node| Some((node_set.add_member(node)?, FilterState::Unchecked))),
        );
        self.current.extend(candidates.into_iter().map(|(index, filter_state)| {
            let candidate = node_set.candidate(index);
            RankedNode { load: (candidate.active, candidate.id), index, filter_state }
        }));
        self.current.sort_unstable_by(|a, b| b.cmp(a));
        Some(())
    }
}

impl<'a> Subtrees<'a> {
    fn assign(
        &mut self,
        node_set: &mut NodeSet<'a>,
        group: &TaskGroup,
        data_path: DataPath,
    ) -> Option<NodeId> {
        while let Some(mut fewest) = self.order.peek_mut() {
            let (tasks, branch) = fewest.0;
            match self.branches[branch].assign(node_set, group, data_path) {
                Some(node) => {
                    fewest.0 = (tasks + 1, branch);
                    return Some(node);
                }
                None => drop(PeekMut::pop(fewest)),
            }
        }
        None
    }
}

/// Returns the preferences that are labels.
pub(crate) fn spread_labels(preferences: &[String]) -> Vec<&String> {
    let is_label = |label: &&String| {
        let label_name = label.to_ascii_lowercase();
        label_name.starts_with("node.labels.") || label_name.starts_with("engine.labels.")
    };
    preferences.iter().filter(is_label).collect()
}

/// Groups candidates by their value of a label, in the order of the values.
pub(crate) fn group_by_label(node_set: &NodeSet<'_>, indexes: &[usize], label: &str) -> Vec<Vec<usize>> {
    let mut parts: BTreeMap<String, Vec<usize>> = BTreeMap::new();
    for &index in indexes {
        let value = node_attribute::label_value(label, &node_set.candidate(index).node).unwrap_or_default();
        parts.entry(value.to_owned()).or_default().push(index);
    }
    parts.into_values().collect()
}

/// Splits nodes by their values of the first label, and each part by the remaining labels.
fn split_by_labels<'a>(node_set: &NodeSet<'_>, indexes: Vec<usize>, labels: &[&String]) -> DecisionTree<'a> {
    let Some((label, labels)) = labels.split_first() else {
        return DecisionTree::Leaf(RankedNodes::new(node_set, &indexes));
    };
    let mut subtrees = Subtrees { branches: Vec::new(), order: BinaryHeap::new() };
    for part in group_by_label(node_set, &indexes, label) {
        let tasks = part.iter().map(|index| u64::from(node_set.candidate(*index).staying_tasks())).sum();
        subtrees.order.push(Reverse((tasks, subtrees.branches.len())));
        subtrees.branches.push(split_by_labels(node_set, part, labels));
    }
    DecisionTree::Split(subtrees)
}
