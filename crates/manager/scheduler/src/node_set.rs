//! The set of nodes during a scheduling pass.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::iter::Peekable;
use std::ops::Bound;
use std::rc::Rc;
use std::sync::Arc;

use model::{NodeId, Reservations, ServiceId, Task, TaskTemplateId};
use store::View;

use crate::candidate::{Candidate, ResourceUsage};
use crate::history::{self, ServiceHistory};
use crate::request::{ResourceRequest, SchedulingRequest};
use crate::rollback_claims;

/// The number of active tasks of a node, and its id. The number comes first, so that loads are ordered by it.
pub(crate) type Load = (u32, NodeId);

/// The set of nodes during a scheduling pass. Candidates are created lazily, so that the cost of scheduling a few
/// tasks does not depend on the number of nodes.
///
/// Groups are scheduled one after the other. Candidates that take part in the scheduling of the current group are its
/// members; the others are indexed by load.
#[derive(Debug)]
pub(crate) struct NodeSet<'a> {
    view: &'a View,
    candidates: Vec<Candidate>,
    indexes: BTreeMap<NodeId, usize>,
    by_load: BTreeSet<Load>,
    /// The nodes of the view before this load are candidates or unavailable, so that further groups need not visit them.
    first_unvisited: Load,
    members: Vec<usize>,
    /// The history of the current group's service on the nodes. These nodes are not returned by [`LoadOrder`].
    history: Rc<ServiceHistory>,
    /// The number of tasks assigned in this pass, by service and node.
    assigned: BTreeMap<(ServiceId, NodeId), u32>,
    requirements: BTreeMap<TaskTemplateId, ResourceRequest>,
    /// Selects the tasks whose resources are in use.
    uses_resources: fn(&Task) -> bool,
    has_rollback_claims: bool,
}

/// The reservations of an ended task, which its node keeps for the pending task that replaces it.
#[derive(Debug)]
pub(crate) struct Claim {
    pub(crate) task: Arc<Task>,
    index: usize,
    reservations: Reservations,
}

/// The number of recent failures and of tasks of a service on a node. Nodes with lower ranks are preferred.
pub(crate) type Rank = (u32, u32);

/// An iteration over the nodes that are not members of the current group, least loaded first.
#[derive(derive_more::Debug)]
#[debug("LoadOrder {{ last_indexed: {last_indexed:?}, .. }}")]
pub(crate) struct LoadOrder<'a> {
    new_nodes: Peekable<Box<dyn Iterator<Item = Load> + 'a>>,
    last_indexed: Option<Load>,
}

impl LoadOrder<'_> {
    /// Advances past an indexed node. Other nodes are skipped as soon as they are candidates.
    pub(crate) fn advance_past(&mut self, load: Load) {
        self.last_indexed = self.last_indexed.max(Some(load));
    }
}

impl<'a> NodeSet<'a> {
    pub(crate) fn new(view: &'a View) -> Self {
        Self {
            view,
            candidates: Vec::new(),
            indexes: BTreeMap::new(),
            by_load: BTreeSet::new(),
            first_unvisited: (0, NodeId::from_bits(0)),
            members: Vec::new(),
            history: Rc::default(),
            assigned: BTreeMap::new(),
            requirements: BTreeMap::new(),
            uses_resources: history::holds_resources,
            has_rollback_claims: false,
        }
    }

    /// Returns the nodes as they will be once the tasks that are stopping have ended.
    pub(crate) fn without_stopping_tasks(view: &'a View) -> Self {
        Self { uses_resources: history::keeps_resources, ..Self::new(view) }
    }

    /// Starts a group. Existing candidates with present or past tasks of the service become members.
    pub(crate) fn begin_group(&mut self, service: ServiceId, history: &Rc<ServiceHistory>) {
        self.history = Rc::clone(history);
        if !self.indexes.is_empty() {
            for (node, _) in history.iter() {
                if self.indexes.contains_key(&node) {
                    self.add_member(node);
                }
            }
        }
        let all = (service, NodeId::from_bits(0))..=(service, NodeId::from_bits(u128::MAX));
        let assigned_counts: Vec<_> =
            self.assigned.range(all).map(|((_, node), count)| (*node, *count)).collect();
        for (node, count) in assigned_counts {
            if let Some(index) = self.add_member(node) {
                self.candidates[index].service_tasks += count;
            }
        }
    }

    /// Ends a group, and indexes its members by their new load.
    pub(crate) fn end_group(&mut self, service: ServiceId) {
        for index in std::mem::take(&mut self.members) {
            let candidate = &mut self.candidates[index];
            let new_tasks = candidate.active - candidate.indexed_load;
            if new_tasks > 0 {
                *self.assigned.entry((service, candidate.id)).or_default() += new_tasks;
            }
            (candidate.is_member, candidate.service_tasks, candidate.failures) = (false, 0, 0);
            candidate.indexed_load = candidate.active;
            self.by_load.insert((candidate.active, candidate.id));
        }
    }

    pub(crate) fn members(&self) -> &[usize] {
        &self.members
    }

    pub(crate) fn candidate(&self, index: usize) -> &Candidate {
        &self.candidates[index]
    }

    /// Adds a node to the members of the current group, and returns its index, or `None` if the node does not exist.
    pub(crate) fn add_member(&mut self, id: NodeId) -> Option<usize> {
        let index = match self.indexes.get(&id) {
            Some(index) => *index,
            None => self.add_candidate(id)?,
        };
        let candidate = &mut self.candidates[index];
        if !candidate.is_member {
            let history = self.history.get(id).unwrap_or_default();
            (candidate.is_member, candidate.service_tasks, candidate.failures) =
                (true, history.active, history.failures);
            candidate.replaced_tasks = history.replaced;
            self.by_load.remove(&(candidate.indexed_load, id));
            self.members.push(index);
        }
        Some(index)
    }

    /// Adds all nodes to the members of the current group.
    pub(crate) fn add_all_members(&mut self) {
        for node in self.view.nodes() {
            self.add_member(node.id);
        }
    }

    /// Starts an iteration over the nodes without a history of the current group's service; `None` if there are no
    /// such nodes.
    pub(crate) fn load_order(&mut self) -> Option<LoadOrder<'a>> {
        if self.history.contains_all(self.view.node_ids()) {
            return None;
        }
        for load @ (_, id) in self.view.nodes_by_load_from(self.first_unvisited) {
            self.first_unvisited = load;
            if !self.indexes.contains_key(&id) && self.is_available(id) {
                break;
            }
        }
        let nodes: Box<dyn Iterator<Item = Load> + 'a> =
            Box::new(self.view.nodes_by_load_from(self.first_unvisited));
        Some(LoadOrder { new_nodes: nodes.peekable(), last_indexed: None })
    }

    /// Returns the nodes with a history of the current group's service that are not candidates yet, by rank.
    pub(crate) fn ranks(&self) -> BTreeMap<Rank, Vec<NodeId>> {
        let mut ranks: BTreeMap<Rank, Vec<NodeId>> = BTreeMap::new();
        for (node, history) in self.history.iter().filter(|(node, _)| !self.indexes.contains_key(node)) {
            ranks
                .entry((history.failures, history.active.saturating_sub(history.replaced)))
                .or_default()
                .push(node);
        }
        ranks
    }

    /// Returns the least loaded node that is not a member and was not passed by the iteration.
    pub(crate) fn least_loaded(&self, load_order: &mut LoadOrder<'a>) -> Option<Load> {
        let is_other = |node: &NodeId| {
            self.indexes.contains_key(node) || self.history.get(*node).is_some() || !self.is_available(*node)
        };
        while load_order.new_nodes.next_if(|(_, node)| is_other(node)).is_some() {}
        let unindexed = load_order.new_nodes.peek().copied();
        let from = load_order.last_indexed.map_or(Bound::Unbounded, Bound::Excluded);
        let indexed = self.by_load.range((from, Bound::Unbounded)).next().copied();
        match (unindexed, indexed) {
            (Some(unindexed), Some(indexed)) => Some(unindexed.min(indexed)),
            (one, other) => one.or(other),
        }
    }

    /// Computes the resources used on a candidate, if the request needs any.
    pub(crate) fn load_usage(&mut self, index: usize, request: &SchedulingRequest) {
        if !request.resources.is_empty() {
            self.usage(index);
        }
    }

    fn usage(&mut self, index: usize) -> &mut ResourceUsage {
        let Self { view, candidates, requirements, uses_resources, has_rollback_claims, .. } = self;
        let Candidate { node, usage, .. } = &mut candidates[index];
        usage.get_or_insert_with(|| {
            let (mut usage, mut claims) = (ResourceUsage::default(), Vec::new());
            for task in view.tasks_on_node(node.id) {
                let request = requirements_of(requirements, view, task.template_id());
                if uses_resources(task) {
                    usage.add(request);
                    usage.add_names(&task.generic);
                } else if request.has_reservation()
                    && task.has_released_place()
                    && let Some(successor) = view.pending_successor(task)
                {
                    claims.push((task.meta.updated_at, successor.id, request.reservations.clone()));
                }
            }
            // A task that has ended long before it got a successor may have lost its place.
            claims.sort_by_key(|(ended_at, ..)| Reverse(*ended_at));
            claims.into_iter().for_each(|(_, task, reservations)| usage.add_claim(node, task, reservations));
            if *has_rollback_claims {
                rollback_claims::add(view, node, &mut usage);
            }
            usage
        })
    }

    /// Counts the room that rollbacks would need as used, for all further groups.
    pub(crate) fn add_rollback_claims(&mut self) {
        self.has_rollback_claims = true;
        for Candidate { node, usage, .. } in &mut self.candidates {
            usage.iter_mut().for_each(|usage| rollback_claims::add(self.view, node, usage));
        }
    }

    /// Returns `true` if a pending task can get the place of its predecessor. Call it between groups.
    pub(crate) fn passes_on(&mut self, pending: &Task, old: &Task) -> bool {
        let Some(index) = old.node.and_then(|node| self.available_candidate(node)) else { return false };
        !old.has_released_place()
            || !requirements_of(&mut self.requirements, self.view, old.template_id()).has_reservation()
            || self.usage(index).claims.contains_key(&pending.id)
    }

    /// Frees the reservations that are kept for a pending task, so that it can get them. Call it between groups.
    pub(crate) fn take_claim(&mut self, pending: &Arc<Task>) -> Option<Claim> {
        let index = self.available_candidate(self.view.predecessor(pending)?.node?)?;
        let reservations = self.usage(index).claims.remove(&pending.id)?;
        Some(Claim { task: Arc::clone(pending), index, reservations })
    }

    /// Keeps the reservations of a task that has got no node.
    pub(crate) fn restore_claim(&mut self, Claim { task, index, reservations }: Claim) {
        let node = Arc::clone(&self.candidates[index].node);
        self.usage(index).add_claim(&node, task.id, reservations);
    }

    fn available_candidate(&mut self, id: NodeId) -> Option<usize> {
        if !self.is_available(id) {
            return None;
        }
        self.indexes.get(&id).copied().or_else(|| {
            self.by_load.insert((self.view.load_of(id), id));
            self.add_candidate(id)
        })
    }

    /// Assigns a task to a candidate.
    pub(crate) fn assign(&mut self, index: usize, request: &SchedulingRequest) -> NodeId {
        self.candidates[index].add_task(&request.resources);
        self.candidates[index].id
    }

    /// Records the named resources of a task that was assigned to a node.
    pub(crate) fn add_names(&mut self, node: NodeId, assigned: &[model::GenericResource]) {
        if !assigned.is_empty()
            && let Some(usage) =
                self.indexes.get(&node).and_then(|index| self.candidates[*index].usage.as_mut())
        {
            usage.add_names(assigned);
        }
    }

    fn is_available(&self, id: NodeId) -> bool {
        self.view.node(id).is_some_and(|node| crate::is_available(node))
    }

    fn add_candidate(&mut self, id: NodeId) -> Option<usize> {
        let node = Arc::clone(self.view.node(id)?);
        let index = self.candidates.len();
        self.candidates.push(Candidate::new(node, self.view.load_of(id)));
        self.indexes.insert(id, index);
        Some(index)
    }
}

fn requirements_of<'n>(
    requirements: &'n mut BTreeMap<TaskTemplateId, ResourceRequest>,
    view: &View,
    id: TaskTemplateId,
) -> &'n ResourceRequest {
    requirements
        .entry(id)
        .or_insert_with(|| view.template(id).map(|spec| ResourceRequest::of(spec)).unwrap_or_default())
}
