//! The surplus tasks of a service: those that have to move for an even spread.
//!
//! A task moves between two nodes, or two values of a placement preference, whose numbers of tasks differ by at least
//! two. That lowers the sum of their squares and leaves the outer preferences as they are, so moves cannot form a cycle.

use std::collections::BTreeMap;
use std::sync::Arc;

use model::{Availability, Node, NodeId, NodeState, Service, Task, Timestamp};
use store::View;

use crate::group::TaskGroup;
use crate::node_set::NodeSet;
use crate::spread::{DataPath, group_by_label, spread_labels};

/// Returns `true` if the node is ready and active.
pub fn is_available(node: &Node) -> bool {
    node.status.state == NodeState::Ready && node.spec.availability == Availability::Active
}

/// Returns up to `limit` surplus tasks of a service without bound volumes, each with the node for its replacement.
pub fn surplus_tasks(
    view: &View,
    service: &Service,
    limit: usize,
    now: Timestamp,
) -> Vec<(Arc<Task>, NodeId)> {
    let Some(spec) = view.template(service.template_id()) else { return Vec::new() };
    let live: Vec<&Arc<Task>> = view.tasks_of_service(service.id).filter(|task| task.is_live()).collect();
    let (group, mut node_set) = (TaskGroup::new(view, spec, Vec::new(), now), NodeSet::new(view));
    // Tasks without a node fill the gaps first.
    group.assign_nodes(&mut node_set, live.iter().filter(|task| task.node.is_none()).count());
    group.begin_with_all_nodes(&mut node_set);
    let tree = Tree::new(&node_set, node_set.members(), &spread_labels(&group.request().spread));
    let movable = movable_tasks(view, service, &live);
    let has_working_node = view.nodes().any(|node| is_available(node) && !node.has_blocked_data_path());
    let data_path = if has_working_node { DataPath::Working } else { DataPath::Any };
    let mut search = Search { group, data_path, node_set, movable, departures: BTreeMap::new() };
    std::iter::from_fn(|| search.next_move(&tree)).take(limit).collect()
}

/// Returns the tasks that may move by node. Those that are not ready come last, and move first.
fn movable_tasks<'a>(
    view: &View,
    service: &Service,
    live: &[&'a Arc<Task>],
) -> BTreeMap<NodeId, Vec<&'a Arc<Task>>> {
    let mut movable: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for is_ready in [true, false] {
        for slot in live.chunk_by(|a, b| a.slot == b.slot) {
            if let [task] = slot
                && task.is_ready() == is_ready
                && task.spec_version == service.spec_version
                && let Some(node) = task.node.and_then(|node| view.node(node))
                && is_available(node)
            {
                movable.entry(node.id).or_default().push(*task);
            }
        }
    }
    movable
}

/// The indexes of candidates, grouped by the placement preferences.
enum Tree {
    Node(usize),
    Split(Vec<Tree>),
}

impl Tree {
    fn new(node_set: &NodeSet<'_>, indexes: &[usize], labels: &[&String]) -> Self {
        let Some((label, labels)) = labels.split_first() else {
            return Self::Split(indexes.iter().copied().map(Self::Node).collect());
        };
        let parts = group_by_label(node_set, indexes, label);
        Self::Split(parts.iter().map(|part| Self::new(node_set, part, labels)).collect())
    }
}

/// The spread of a service within a subtree.
struct Summary {
    tasks: u32,
    /// The best candidate to give up a task.
    source: Option<usize>,
    /// The best candidate to get one.
    target: Option<usize>,
    /// The source and the target of the best move within the subtree.
    best_move: Option<(usize, usize)>,
}

/// The nodes as they will be after the moves that were found so far.
struct Search<'a> {
    group: TaskGroup,
    data_path: DataPath,
    node_set: NodeSet<'a>,
    movable: BTreeMap<NodeId, Vec<&'a Arc<Task>>>,
    /// The number of tasks that leave each candidate. For the filters, they are still there.
    departures: BTreeMap<usize, u32>,
}

impl Search<'_> {
    fn next_move(&mut self, tree: &Tree) -> Option<(Arc<Task>, NodeId)> {
        let (source, target) = self.summarize(tree).best_move?;
        let task = self.movable.get_mut(&self.node_set.candidate(source).id)?.pop()?;
        *self.departures.entry(source).or_default() += 1;
        Some((Arc::clone(task), self.node_set.assign(target, self.group.request())))
    }

    fn summarize(&self, tree: &Tree) -> Summary {
        let parts: Vec<Summary> = match tree {
            Tree::Node(index) => return self.summarize_node(*index),
            Tree::Split(parts) => parts.iter().map(|part| self.summarize(part)).collect(),
        };
        let rank = |(tasks, index): &(u32, usize)| {
            let candidate = self.node_set.candidate(*index);
            (*tasks, candidate.active, candidate.id)
        };
        let source = parts.iter().filter_map(|part| Some((part.tasks, part.source?))).max_by_key(rank);
        let target = parts.iter().filter_map(|part| Some((part.tasks, part.target?))).min_by_key(rank);
        let across = source
            .zip(target)
            .and_then(|((most, source), (fewest, target))| (most > fewest + 1).then_some((source, target)));
        Summary {
            tasks: parts.iter().map(|part| part.tasks).sum(),
            source: source.map(|(_, index)| index),
            target: target.map(|(_, index)| index),
            best_move: across.or_else(|| parts.iter().find_map(|part| part.best_move)),
        }
    }

    fn summarize_node(&self, index: usize) -> Summary {
        let candidate = self.node_set.candidate(index);
        Summary {
            tasks: candidate.service_tasks - self.departures.get(&index).unwrap_or(&0),
            source: self.movable.get(&candidate.id).is_some_and(|tasks| !tasks.is_empty()).then_some(index),
            target: (candidate.failures == 0
                && self.data_path.admits(&candidate.node)
                && self.group.accepts(candidate))
            .then_some(index),
            best_move: None,
        }
    }
}
