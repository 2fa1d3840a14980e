//! Groups of tasks with the same service and spec version, which are scheduled together.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

use model::{Mount, NodeId, Task, TaskTemplate, Timestamp};
use store::View;

use crate::candidate::Candidate;
use crate::filter::{FILTERS, Filter, Reason, blocking_reason, missing_files};
use crate::history::ServiceHistory;
use crate::node_set::NodeSet;
use crate::refusal::NodeRefusal;
use crate::request::SchedulingRequest;
use crate::spread::{DataPath, DecisionTree};
use crate::volume::{self, Bindings, VolumeRequirement};

/// The reason why a preassigned node does not accept its task.
#[derive(Debug, thiserror::Error)]
pub(crate) enum UnsuitableNode {
    #[error("no suitable node (its node was removed)")]
    Removed,
    #[error("no suitable node ({reason})")]
    Filtered { reason: String },
}

/// Tasks with the same service, spec version and volumes, which are scheduled together.
pub(crate) struct TaskGroup {
    request: SchedulingRequest,
    filters: Vec<&'static dyn Filter>,
    history: Rc<ServiceHistory>,
}

impl TaskGroup {
    pub(crate) fn new(
        view: &View,
        spec: &Arc<TaskTemplate>,
        volumes: Vec<VolumeRequirement>,
        now: Timestamp,
    ) -> Self {
        let request = SchedulingRequest::new(view, spec, volumes);
        let filters = FILTERS.iter().copied().filter(|filter| filter.is_relevant(&request)).collect();
        let history = Rc::new(ServiceHistory::new(view, spec.id, now));
        Self { request, filters, history }
    }

    pub(crate) fn tolerating_disk_pressure(mut self) -> Self {
        self.request.tolerates_disk_pressure = true;
        self
    }

    pub(crate) fn request(&self) -> &SchedulingRequest {
        &self.request
    }

    /// Starts the group with all nodes as its members, and computes their usage.
    pub(crate) fn begin_with_all_nodes(&self, node_set: &mut NodeSet<'_>) {
        node_set.begin_group(self.request.service, &self.history);
        node_set.add_all_members();
        for at in 0..node_set.members().len() {
            node_set.load_usage(node_set.members()[at], &self.request);
        }
    }

    pub(crate) fn volumes(&self) -> &[VolumeRequirement] {
        &self.request.volumes
    }

    /// Returns nodes for as many of the tasks as possible. Nodes with a blocked data path get those that no other accepts.
    pub(crate) fn assign_nodes(&self, node_set: &mut NodeSet<'_>, count: usize) -> Vec<NodeId> {
        let mut nodes = Vec::with_capacity(count);
        for data_path in [DataPath::Working, DataPath::Any] {
            node_set.begin_group(self.request.service, &self.history);
            let mut branch = DecisionTree::new(node_set, &self.request.spread);
            while nodes.len() < count
                && let Some(node) = branch.assign(node_set, self, data_path)
            {
                nodes.push(node);
            }
            let is_done = nodes.len() == count
                || node_set.members().iter().all(|index| data_path.admits(&node_set.candidate(*index).node));
            node_set.end_group(self.request.service);
            if is_done {
                break;
            }
        }
        nodes
    }

    /// Checks preassigned nodes. Returns each node if it accepts its task, or the reason why it does not.
    pub(crate) fn confirm(
        &self,
        node_set: &mut NodeSet<'_>,
        nodes: &[NodeId],
    ) -> Vec<Result<NodeId, UnsuitableNode>> {
        node_set.begin_group(self.request.service, &self.history);
        let results = nodes.iter().map(|node| self.confirm_node(node_set, *node)).collect();
        node_set.end_group(self.request.service);
        results
    }

    fn confirm_node(&self, node_set: &mut NodeSet<'_>, node: NodeId) -> Result<NodeId, UnsuitableNode> {
        let index = node_set.add_member(node).ok_or(UnsuitableNode::Removed)?;
        if let Some(assigned) = self.try_assign(node_set, index, FilterState::Unchecked) {
            return Ok(assigned);
        }
        let candidate = node_set.candidate(index);
        let rejecting_filter = self.filters.iter().find(|filter| !filter.check(&self.request, candidate));
        let reason = rejecting_filter.map(|filter| filter.summarize(1)).unwrap_or_default();
        Err(UnsuitableNode::Filtered { reason })
    }

    /// Returns a summary of the reasons why no node accepts another task, the most frequent one first.
    pub(crate) fn summarize(&self, view: &View, node_set: &mut NodeSet<'_>) -> String {
        if let Some(reason) = blocking_reason(view, &self.request.volumes) {
            return format!("no suitable node ({reason})");
        }
        self.begin_with_all_nodes(node_set);
        let mut refused = vec![0usize; self.filters.len()];
        for at in 0..node_set.members().len() {
            let index = node_set.members()[at];
            let candidate = node_set.candidate(index);
            if let Some(first) =
                self.filters.iter().position(|filter| !filter.check(&self.request, candidate))
            {
                refused[first] += 1;
            }
        }
        node_set.end_group(self.request.service);
        let mut reasons: Vec<(usize, &dyn Filter)> =
            refused.into_iter().zip(self.filters.iter().copied()).filter(|(nodes, _)| *nodes > 0).collect();
        reasons.sort_by_key(|(nodes, _)| std::cmp::Reverse(*nodes));
        let mut reasons: Vec<String> =
            reasons.into_iter().map(|(nodes, filter)| filter.summarize(nodes)).collect();
        reasons.extend(missing_files(view, &self.request.volumes));
        match reasons.is_empty() {
            true => "no suitable node".into(),
            false => format!("no suitable node ({})", reasons.join("; ")),
        }
    }

    /// Returns the nodes that refuse another task, with their reasons.
    pub(crate) fn refusals(&self, view: &View, node_set: &mut NodeSet<'_>) -> Vec<NodeRefusal> {
        self.begin_with_all_nodes(node_set);
        let mut refusals = Vec::new();
        for at in 0..node_set.members().len() {
            let index = node_set.members()[at];
            let candidate = node_set.candidate(index);
            let rejecting_filter = self.filters.iter().find(|filter| !filter.check(&self.request, candidate));
            if let Some(filter) = rejecting_filter {
                let Reason { reason, help } = filter.explain(view, &self.request, candidate);
                refusals.push(NodeRefusal { node: candidate.node.id, reason, help });
            }
        }
        node_set.end_group(self.request.service);
        refusals
    }

    /// Returns `true` if a candidate, whose usage is known, passes all filters.
    pub(crate) fn accepts(&self, candidate: &Candidate) -> bool {
        self.filters.iter().all(|filter| filter.check(&self.request, candidate))
    }

    /// Assigns a task to a candidate if it passes the filters. For a candidate that has passed before, only filters
    /// whose result can change are evaluated.
    pub(crate) fn try_assign(
        &self,
        node_set: &mut NodeSet<'_>,
        index: usize,
        filter_state: FilterState,
    ) -> Option<NodeId> {
        node_set.load_usage(index, &self.request);
        let candidate = node_set.candidate(index);
        let mut filters = self
            .filters
            .iter()
            .filter(|filter| filter_state == FilterState::Unchecked || filter.depends_on_tasks());
        filters
            .all(|filter| filter.check(&self.request, candidate))
            .then(|| node_set.assign(index, &self.request))
    }
}

/// Splits tasks of one spec into those that have the same requirements of volumes.
pub(crate) fn group_by_volumes<'a>(
    bindings: &Bindings<'_>,
    spec: &TaskTemplate,
    tasks: &[&'a Arc<Task>],
) -> BTreeMap<Vec<VolumeRequirement>, Vec<&'a Arc<Task>>> {
    if !spec.mounts().any(Mount::can_bind_replica) {
        return [(Vec::new(), tasks.to_vec())].into();
    }
    let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for task in tasks {
        groups.entry(volume::requirements(bindings, spec, task.slot)).or_default().push(*task);
    }
    groups
}

/// Records whether a candidate has passed the filters of the current group.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum FilterState {
    /// The filters were not evaluated.
    Unchecked,
    /// The node has passed and got a task.
    Passed,
}
