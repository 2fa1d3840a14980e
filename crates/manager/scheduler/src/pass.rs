//! One pass over the pending tasks.

mod existing_files;
mod preferred_node;
mod written_directories;

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::{
    GenericResource, Mount, NodeId, ServiceId, StatusText, Task, TaskState, TaskTemplate, TaskVolume,
    Timestamp,
};
use store::{Draft, PathOwners, Priority, TaskKey, Touched, View};

use crate::disk_pressure::Replacements;
use crate::group::{TaskGroup, group_by_volumes};
use crate::named_resources::NamedResources;
use crate::node_set::{Claim, NodeSet};
use crate::request::{competes_for_room, parse_constraints};
use crate::volume::{
    Bindings, Location, Replica, awaited_cutover, bound_volume_names, is_single_replica, requirements,
};
use crate::{fencing, provisional_stop, rehearsal_wait};

/// The message of a task to which a node was assigned, as in Swarm.
const ASSIGNED_MESSAGE: &str = "scheduler assigned task to node";
/// The message of a task whose preassigned node was confirmed, as in Swarm.
const CONFIRMED_MESSAGE: &str = "scheduler confirmed task can run on preassigned node";

/// Pending tasks with the same spec and priority.
type Batch<'a> = (&'a Arc<TaskTemplate>, Vec<&'a Arc<Task>>);
type Queue<'a> = BTreeMap<Priority, Vec<Batch<'a>>>;

/// [`store::Env::find_path`].
type FindPath<'a> = &'a dyn Fn(&str) -> Option<PathOwners>;

/// The decision on a pending task.
enum Decision {
    /// Runs on the node, with these generic resources and bound volumes.
    Assign { node: NodeId, generic: Vec<GenericResource>, volumes: Vec<TaskVolume>, message: StatusText },
    /// Keeps waiting, for this reason.
    Wait(StatusText),
}

/// Assigns nodes to pending tasks and binds their volumes, or writes why they wait.
pub(crate) fn schedule(draft: &mut Draft, now: Timestamp, find_path: FindPath<'_>) {
    let view = draft.view();
    let pending = view.pending_tasks().filter(|task| task.status.state == TaskState::Pending);
    let mut pending: Vec<&Arc<Task>> = pending.collect();
    let (mut pass, mut wakeups) = (Pass::new(view, now, find_path, pending.len()), Vec::new());
    pass.wait_for_cutovers(&mut pending);
    let mut queue = Queue::new();
    for (spec, tasks) in group_by_spec(view, &pending) {
        if let Some(reason) = rehearsal_wait(view, spec) {
            pass.wait(tasks, &reason.into());
            continue;
        }
        let predecessors = fencing::predecessors(draft, spec, now);
        let mut free = Vec::with_capacity(tasks.len());
        for task in tasks {
            match fencing::last_of_slot(&predecessors, task.slot) {
                Some(predecessor) => {
                    pass.wait(&[task], &predecessor.reason.as_str().into());
                    wakeups.extend(predecessor.deadline);
                }
                // A task of this pass was created after that decision, and most tasks are such.
                None if task.meta.created_at < now && provisional_stop::awaits_decision(view, task) => {
                    pass.wait(&[task], &"waits for the report of a node that has returned".into());
                }
                None => free.push(*task),
            }
        }
        if !free.is_empty() {
            pass.enqueue(&mut queue, spec, free);
        }
    }
    pass.schedule_successors(queue.remove(&Priority::PredecessorEnded).unwrap_or_default());
    let mut last = Vec::new();
    for (priority, batches) in queue {
        for (spec, tasks) in batches {
            // An update may need the room that is kept for its own rollback.
            let is_updating =
                || view.service(spec.id.service).is_some_and(|service| service.is_rolling_out());
            match priority < Priority::Replacement || priority == Priority::Replacement && is_updating() {
                true => pass.schedule_spec(spec, &tasks),
                false => last.push((spec, tasks)),
            }
        }
    }
    pass.node_set.add_rollback_claims();
    last.iter().for_each(|(spec, tasks)| pass.schedule_spec(spec, tasks));
    pass.explain_unassigned();
    wakeups.append(&mut pass.wakeups);
    let (decisions, bindings) = (pass.decisions, pass.bindings.into_changes());
    bindings.write(draft);
    wakeups.into_iter().for_each(|time| draft.wake_at(time, Touched::empty()));
    draft.change_tasks(decisions, |task, decision| match decision {
        Decision::Assign { node, generic, volumes, message } => {
            task.node = Some(node);
            task.generic = generic.into();
            task.volumes = volumes.into();
            task.status.state.advance_to(TaskState::Assigned);
            task.status.at = now;
            task.status.message = message;
            task.status.err = StatusText::default();
        }
        Decision::Wait(reason) => task.status.err = reason,
    });
}

/// Returns the tasks to schedule by their specs, oldest first. The first user of a volume chooses its node, and that
/// must not depend on how many new services one pass sees.
fn group_by_spec<'v, 't>(
    view: &'v View,
    tasks: &'t [&'v Arc<Task>],
) -> Vec<(&'v Arc<TaskTemplate>, &'t [&'v Arc<Task>])> {
    let chunks = tasks.chunk_by(|a, b| a.template_id() == b.template_id());
    let groups = chunks.filter_map(|tasks| Some((view.template(tasks[0].template_id())?, tasks)));
    let mut groups: Vec<_> = groups.filter(|(spec, _)| !must_wait(view, spec)).collect();
    groups.sort_by_key(|(spec, _)| spec.meta.version);
    groups
}

/// Returns `true` if the tasks must not be scheduled yet: their service waits for dependencies, and its reservations
/// could prevent these from running.
fn must_wait(view: &View, spec: &TaskTemplate) -> bool {
    spec.task.reservations().is_some()
        && view.service(spec.id.service).is_some_and(|service| service.is_awaiting_dependencies())
}

/// The state of a pass, in which each decision sees the previous ones.
struct Pass<'a> {
    view: &'a View,
    now: Timestamp,
    find_path: FindPath<'a>,
    wakeups: Vec<Timestamp>,
    node_set: NodeSet<'a>,
    nodes_with_disk_pressure: OnceCell<BTreeSet<NodeId>>,
    named_resources: NamedResources,
    bindings: Bindings<'a>,
    decisions: Vec<(TaskKey, Decision)>,
    /// The node to which this pass has last assigned a task, for each service with a mount that can bind it.
    last_nodes: BTreeMap<ServiceId, NodeId>,
    unassigned: Vec<(TaskGroup, Vec<&'a Arc<Task>>)>,
    assigned_message: StatusText,
    confirmed_message: StatusText,
}

impl<'a> Pass<'a> {
    fn new(view: &'a View, now: Timestamp, find_path: FindPath<'a>, task_count: usize) -> Self {
        Self {
            view,
            now,
            find_path,
            wakeups: Vec::new(),
            node_set: NodeSet::new(view),
            nodes_with_disk_pressure: OnceCell::new(),
            named_resources: NamedResources::default(),
            bindings: Bindings::new(view),
            decisions: Vec::with_capacity(task_count),
            last_nodes: BTreeMap::new(),
            unassigned: Vec::new(),
            assigned_message: ASSIGNED_MESSAGE.into(),
            confirmed_message: CONFIRMED_MESSAGE.into(),
        }
    }

    /// Takes the tasks that wait for a cutover.
    fn wait_for_cutovers(&mut self, tasks: &mut Vec<&Arc<Task>>) {
        let mut bindings = self.view.volume_bindings();
        if tasks.is_empty() || bindings.all(|binding| binding.cutover.is_none() && binding.adoption.is_none())
        {
            return;
        }
        tasks.retain(|task| {
            let Some(name) = awaited_cutover(self.view, task) else { return true };
            self.wait(&[*task], &format!("waits while volume {name} is moved or restored").into());
            false
        });
    }

    fn enqueue(&mut self, queue: &mut Queue<'a>, spec: &'a Arc<TaskTemplate>, tasks: Vec<&'a Arc<Task>>) {
        if !competes_for_room(spec) {
            // With this priority, all new services get their first nodes in the order of their creation.
            queue.entry(Priority::FirstReplica).or_default().push((spec, tasks));
            return;
        }
        let priorities = self.view.priorities(&tasks, |task, old| self.node_set.passes_on(task, old));
        let mut batches: BTreeMap<Priority, Vec<&Arc<Task>>> = BTreeMap::new();
        for (priority, task) in priorities.into_iter().zip(tasks) {
            batches.entry(priority).or_default().push(task);
        }
        for (priority, tasks) in batches {
            queue.entry(priority).or_default().push((spec, tasks));
        }
    }

    /// Offers each batch the places of its predecessors. Those whose constraints exclude these nodes share their places,
    /// so that two services can exchange their nodes.
    fn schedule_successors(&mut self, batches: Vec<Batch<'a>>) {
        let view = self.view;
        let (moving, staying): (Vec<_>, Vec<_>) = batches.into_iter().partition(|(spec, tasks)| {
            let constraints = parse_constraints(spec);
            let mut nodes = tasks.iter().filter_map(|task| view.node(view.predecessor(task)?.node?));
            nodes.all(|node| !constraints.iter().all(|constraint| constraint.matches(node)))
        });
        staying.chunks(1).for_each(|batch| self.schedule_with_claims(batch));
        self.schedule_with_claims(&moving);
    }

    /// Schedules tasks with the reservations that are kept for them.
    fn schedule_with_claims(&mut self, batches: &[Batch<'a>]) {
        let tasks = batches.iter().flat_map(|(_, tasks)| tasks);
        let claims: Vec<Claim> = tasks.filter_map(|task| self.node_set.take_claim(task)).collect();
        let start = self.decisions.len();
        batches.iter().for_each(|(spec, tasks)| self.schedule_spec(spec, tasks));
        let assigned = self.decisions[start..]
            .iter()
            .filter(|(_, decision)| matches!(decision, Decision::Assign { .. }));
        let assigned: BTreeSet<TaskKey> = assigned.map(|(task, _)| *task).collect();
        for claim in claims.into_iter().filter(|claim| !assigned.contains(&TaskKey::of(&claim.task))) {
            self.node_set.restore_claim(claim);
        }
    }

    fn schedule_spec(&mut self, spec: &Arc<TaskTemplate>, tasks: &[&'a Arc<Task>]) {
        let service = self.view.service(spec.id.service);
        // Tasks are placed one by one if they have to share the copy of the first, or must not take the place of another.
        let has_limit = spec.task.placement.as_ref().is_some_and(|placement| placement.max_replicas > 1)
            && bound_volume_names(spec, tasks[0].slot).iter().any(|name| self.bindings.get(name).is_some());
        let is_sequential = service.is_some_and(|service| {
            self.view.binds_replicas(&service.spec) && (is_single_replica(service) || has_limit)
        });
        // One name is one copy: the first task creates it, and the others follow.
        let creates_only_copy = service.is_some_and(|service| service.spec.keeps_one_copy())
            && requirements(&self.bindings, spec, tasks[0].slot)
                .iter()
                .any(|it| self.bindings.is_unused(&it.name));
        let (first, others) = tasks.split_at(usize::from(creates_only_copy));
        for batch in first.chunks(1).chain(others.chunks(if is_sequential { 1 } else { tasks.len() })) {
            for (volumes, tasks) in group_by_volumes(&self.bindings, spec, batch) {
                self.schedule_group(TaskGroup::new(self.view, spec, volumes, self.now), spec, &tasks);
            }
        }
    }

    fn schedule_group(&mut self, group: TaskGroup, spec: &Arc<TaskTemplate>, tasks: &[&'a Arc<Task>]) {
        let mut tasks = self.assign_to_preferred_nodes(&group, spec, tasks);
        let Some(group) = self.follow_existing_files(group, spec, &mut tasks) else { return };
        self.follow_other_services(&group, spec, &mut tasks);
        let (mut preassigned, tasks): (Vec<_>, Vec<_>) =
            tasks.into_iter().partition(|task| task.node.is_some());
        if let Some((tolerant, replacements)) = self.take_replacements(&group, spec, &mut preassigned) {
            self.confirm(&tolerant, spec, &replacements);
        }
        self.confirm(&group, spec, &preassigned);
        let mut unassigned = self.assign(&group, spec, tasks);
        if let Some((tolerant, replacements)) = self.take_replacements(&group, spec, &mut unassigned) {
            unassigned.extend(self.assign(&tolerant, spec, replacements));
        }
        self.assign_without_written_directories(&group, spec, &mut unassigned);
        if !unassigned.is_empty() {
            self.unassigned.push((group, unassigned));
        }
    }

    /// Takes the tasks that replace one on a node with disk pressure, and returns them with a group that accepts such nodes.
    fn take_replacements(
        &self,
        group: &TaskGroup,
        spec: &Arc<TaskTemplate>,
        tasks: &mut Vec<&'a Arc<Task>>,
    ) -> Option<(TaskGroup, Vec<&'a Arc<Task>>)> {
        if tasks.is_empty() {
            return None;
        }
        let nodes = self.nodes_with_disk_pressure.get_or_init(|| {
            self.view.nodes().filter(|node| node.has_disk_pressure()).map(|node| node.id).collect()
        });
        let replacements = Replacements::find(self.view, spec.id.service, nodes)?;
        let group = TaskGroup::new(self.view, spec, group.volumes().to_vec(), self.now);
        Some((
            group.tolerating_disk_pressure(),
            tasks.extract_if(.., |task| replacements.contains(task)).collect(),
        ))
    }

    /// Assigns nodes to as many tasks as possible, and returns the others.
    fn assign(
        &mut self,
        group: &TaskGroup,
        spec: &TaskTemplate,
        tasks: Vec<&'a Arc<Task>>,
    ) -> Vec<&'a Arc<Task>> {
        let nodes = group.assign_nodes(&mut self.node_set, tasks.len());
        let unassigned = tasks[nodes.len()..].to_vec();
        for (task, node) in tasks.into_iter().zip(nodes) {
            self.assign_to(group, spec, task, node);
        }
        unassigned
    }

    fn assign_to(&mut self, group: &TaskGroup, spec: &TaskTemplate, task: &Task, node: NodeId) {
        let has_volumes = spec.mounts().any(Mount::can_bind_replica);
        let mut volumes = if has_volumes { self.bind(group, spec, task, node) } else { Vec::new() };
        self.add_directories_of_predecessor(spec, task, node, &mut volumes);
        self.last_nodes.extend(has_volumes.then_some((task.service, node)));
        let generic = self.named_resources.assign(self.view, node, spec);
        self.node_set.add_names(node, &generic);
        let message = self.assigned_message.clone();
        self.decisions.push((TaskKey::of(task), Decision::Assign { node, generic, volumes, message }));
    }

    /// Checks whether the preassigned nodes of global services and of moves accept their tasks.
    fn confirm(&mut self, group: &TaskGroup, spec: &TaskTemplate, tasks: &[&'a Arc<Task>]) {
        if tasks.is_empty() {
            return;
        }
        let nodes: Vec<NodeId> = tasks.iter().filter_map(|task| task.node).collect();
        for (task, result) in tasks.iter().zip(group.confirm(&mut self.node_set, &nodes)) {
            match result {
                Ok(node) => {
                    let generic = self.named_resources.assign(self.view, node, spec);
                    self.node_set.add_names(node, &generic);
                    let message = self.confirmed_message.clone();
                    // The tasks of global services have no slots, and so no bindings.
                    let mut volumes =
                        if task.slot == 0 { Vec::new() } else { self.bind(group, spec, task, node) };
                    self.add_directories_of_predecessor(spec, task, node, &mut volumes);
                    let decision = Decision::Assign { node, generic, volumes, message };
                    self.decisions.push((TaskKey::of(task), decision));
                }
                Err(reason) => self.wait(&[task], &reason.to_string().into()),
            }
        }
    }

    /// Updates the bindings for the placement of a task, and returns its bound volumes.
    fn bind(&mut self, group: &TaskGroup, spec: &TaskTemplate, task: &Task, node: NodeId) -> Vec<TaskVolume> {
        let Some(service) = self.view.service(spec.source_service()) else { return Vec::new() };
        let replica = Replica::of(service, task.slot);
        if service.spec.labels.extensions().has_volumes_per_node && spec.one_off.is_none() {
            for name in bound_volume_names(spec, task.slot) {
                self.bindings.unbind_unless_on(&name, replica, node);
            }
        }
        if spec.one_off.is_none() {
            self.bindings.unbind_directories_unless_on(&spec.task.container.mounts, replica, node);
        }
        let bound = group
            .volumes()
            .iter()
            .filter(|volume| !matches!(volume.location, Location::Mounted(_) | Location::Files(_)));
        let place = if spec.one_off.is_some() { Bindings::place_one_off } else { Bindings::place };
        bound.map(|volume| place(&mut self.bindings, &volume.name, replica, node, task.id)).collect()
    }

    /// Writes the reasons last, so that they include the tasks assigned in this pass.
    fn explain_unassigned(&mut self) {
        for (group, tasks) in std::mem::take(&mut self.unassigned) {
            let reason = group.summarize(self.view, &mut self.node_set);
            self.wait(&tasks, &reason.into());
        }
    }

    fn wait(&mut self, tasks: &[&Arc<Task>], reason: &StatusText) {
        let changed = tasks.iter().filter(|task| task.status.err != *reason);
        self.decisions.extend(changed.map(|task| (TaskKey::of(task), Decision::Wait(reason.clone()))));
    }
}
