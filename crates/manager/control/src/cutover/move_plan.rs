//! The decisions of a move: its source, the volumes that go along, the users that prevent it, and its changes to the
//! bindings.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use model::{
    CopyState, CutoverAttempt, Node, NodeId, ReplacedCopy, Task, Timestamp, VolumeContent, VolumeId,
};
use safety::{node_name, replicas, task_name, tasks_using};
use store::{Change, Key, View};

use super::group::Group;
use super::record::{self, Records};
use crate::volume_bind::{find_owner, refusal};
use crate::{Error, ErrorKind, Transfer, VolumeContainer};

/// The time for which stopping tasks are waited for, in addition to their drain timeouts and grace periods.
const STOP_MARGIN: Duration = Duration::from_secs(120);

/// What a move has to do.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum MovePlan {
    /// These volumes are on the target already, but copies of unfinished moves may remain.
    CleanUp(Vec<String>),
    Cutover(Vec<String>),
}

/// Returns the node whose copy is moved. It is the target if the move has been committed already.
pub(super) fn find_source(view: &View, name: &str, from: &str, target: NodeId) -> Result<NodeId, Error> {
    if model::is_host_directory(name) {
        return Err(refusal(format!(
            "{name} is a host directory: stop its services, copy it, and run `drover volume bind {name} NODE --force`"
        )));
    }
    let binding = view.volume_binding(name);
    if !from.is_empty() {
        let source = find_owner(view, name, from)?;
        return match binding.filter(|binding| binding.obsolete.contains_key(&source)) {
            Some(binding) if binding.copies.contains_key(&target) => Ok(target),
            Some(_) => Err(refusal(format!(
                "the copy of volume {name} on node {from} is left from an unfinished move: repeat that move first"
            ))),
            None => Ok(source),
        };
    }
    let owners = || view.nodes().filter(|node| node.has_volume(name));
    let is_current = |node: &&Arc<Node>| !owners().any(|other| node.has_rejoined_as(other));
    let nodes: Vec<NodeId> = match binding.filter(|binding| !binding.copies.is_empty()) {
        Some(binding) => binding.copies.keys().copied().collect(),
        None => owners().filter(is_current).map(|node| node.id).collect(),
    };
    match nodes[..] {
        [] if view.nodes().any(|node| node.volume(name).is_some()) => Err(mount_options_error(name)),
        [] => Err(Error::new(ErrorKind::NotFound, format!("get {name}: no such volume"))),
        [node] => Ok(node),
        _ => {
            let others = nodes.iter().filter(|node| **node != target);
            let names: BTreeSet<String> = others.map(|node| node_name(view, *node)).collect();
            let names = Vec::from_iter(names).join(", ");
            Err(refusal(format!("several nodes have a volume {name}: choose one of {names} with --from")))
        }
    }
}

pub(super) fn plan(view: &View, name: &str, route: Transfer, now: Timestamp) -> Result<MovePlan, Error> {
    let Transfer { source, target } = route;
    safety::check_idle(view, name)?;
    let (group, arrived) = (Group::of(view, name, source), Group::of(view, name, target).names);
    let is_obsolete = view.volume_binding(name).is_some_and(|binding| binding.obsolete.contains_key(&source));
    let is_absent = view.node(source).is_some_and(|node| node.volume(name).is_none());
    let has_left = group.names.is_empty() && (is_obsolete || (is_absent && arrived.len() > 1));
    if source == target || (has_left && !arrived.is_empty()) {
        return Ok(MovePlan::CleanUp(arrived.into_iter().collect()));
    }
    let (directories, mut names): (Vec<String>, Vec<String>) =
        group.names.iter().cloned().partition(|name| model::is_host_directory(name));
    if names.is_empty() {
        names.push(name.to_owned());
    }
    for name in &names {
        record::check_stoppable(view, name, source)?;
        check_target(view, name, target)?;
    }
    let mut users = names.iter().flat_map(|name| scheduler::users_of_copy(view, name, source));
    // The user of a stopped service may change its constraints next.
    if !users.any(|task| task.is_live()) {
        return Ok(MovePlan::Cutover(names));
    }
    if let Some(path) = directories.first() {
        return Err(refusal(format!(
            "the replicas of volume {name} also use the host directory {path}: stop them, move the volume, copy the \
             directory, and run `drover volume bind {path} {} --force`",
            node_name(view, target)
        )));
    }
    match group.refusals(view, now).remove(&target) {
        Some(reason) => Err(refusal(reason)),
        None => Ok(MovePlan::Cutover(names)),
    }
}

/// Records the cutover, and the new copies as obsolete. Notes in the attempt which originals are bound.
pub(super) fn begin(view: &View, attempt: &mut CutoverAttempt, now: Timestamp) -> Result<Vec<Change>, Error> {
    let (target, names) = (attempt.destination, Vec::from_iter(attempt.new_ids.keys().cloned()));
    let (mut changes, mut originals) = (Vec::new(), attempt.replaced.clone());
    for ReplacedCopy { name, node: source, id, was_bound, .. } in &mut originals {
        if plan(view, name, Transfer { source: *source, target }, now)? != MovePlan::Cutover(names.clone()) {
            return Err(record::changed_error(name));
        }
        let mut binding = Records(attempt).begin(view, name, *source, now)?;
        // A new replica must not choose between the two copies that exist for a moment.
        if binding.copies.is_empty() && is_only_copy(view, name, *source) {
            binding.copies.entry(*source).or_default();
        }
        *was_bound = binding.copies.contains_key(source);
        if let Some(copy) = binding.copies.get_mut(source) {
            if copy.state.id().is_some_and(|bound| bound != *id) {
                return Err(lost_error(view, name, *source));
            }
            copy.state = CopyState::Created(Some(*id));
            if binding.obsolete.insert(target, attempt.new_ids[name]).is_some() {
                return Err(record::changed_error(name));
            }
        }
        changes.push(Change::Put(binding.into()));
    }
    attempt.replaced = originals;
    Ok(changes)
}

/// Binds the replicas to the new copies, and records the originals as obsolete.
pub(super) fn commit(view: &View, attempt: &CutoverAttempt) -> Result<Vec<Change>, Error> {
    let (records, target, mut changes) = (Records(attempt), attempt.destination, Vec::new());
    records.check_stopped(view)?;
    for ReplacedCopy { name, node: source, id, was_bound, .. } in &attempt.replaced {
        let (mut binding, new_id) = (records.get(view, name)?.0, attempt.new_ids[name]);
        let is_expected = match binding.copies.get(source) {
            Some(copy) => copy.state.id() == Some(*id) && binding.obsolete.get(&target) == Some(&new_id),
            None => !was_bound,
        };
        if !is_expected || binding.copies.contains_key(&target) {
            return Err(record::changed_error(name));
        }
        if *was_bound {
            binding.rebind(*source, target, CopyState::Created(Some(new_id)));
            binding.obsolete.insert(*source, *id);
        }
        changes.push(record::write(binding, None));
    }
    Ok(changes)
}

/// Returns the reason why a node cannot receive volumes of this size. Unknown free space is no reason.
pub(crate) fn lack_of_room(
    view: &View,
    node: NodeId,
    needed_bytes: u64,
    free_bytes: Option<u64>,
) -> Option<String> {
    let size = |bytes: u64| format::size::decimal(i64::try_from(bytes).unwrap_or(i64::MAX));
    let free_bytes = free_bytes.filter(|free_bytes| *free_bytes < needed_bytes)?;
    let (node, free, needed) = (node_name(view, node), size(free_bytes), size(needed_bytes));
    Some(format!("node {node} has room for {free}, and the move needs {needed}"))
}

pub(super) fn mount_options_error(name: &str) -> Error {
    refusal(format!(
        "volume {name} has mount options, so its files are on another file system: create it on the other node \
         with the same options instead"
    ))
}

/// Refuses a target whose copy has the data of other replicas.
pub(super) fn check_target(view: &View, name: &str, target: NodeId) -> Result<(), Error> {
    let Some(copy) = view.volume_binding(name).and_then(|binding| binding.copies.get(&target)) else {
        return Ok(());
    };
    let (target, replicas) = (node_name(view, target), replicas(copy));
    Err(refusal(format!(
        "other replicas are bound to a copy of volume {name} on node {target} ({replicas}): choose another node"
    )))
}

/// What uses a copy.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Users {
    /// The names of tasks and containers that remain until the user stops them.
    pub active: BTreeSet<String>,
    /// The names of tasks that are being stopped.
    pub stopping: BTreeSet<String>,
    /// The ids of the containers of tasks that have ended.
    pub ended: Vec<String>,
    /// The different times that tasks may need to stop.
    stop_timeouts: BTreeSet<Duration>,
}

impl Users {
    pub(super) fn of(view: &View, name: &str, node: NodeId, containers: &[VolumeContainer]) -> Self {
        let mut users = Self::default();
        tasks_using(view, name, node).for_each(|task| users.add_task(view, task));
        for container in containers {
            match container.task.map(|task| view.task(task)) {
                None => drop(users.active.insert(container.name.clone())),
                Some(Some(task)) if container.is_running || task.is_live() => users.add_task(view, task),
                Some(None) if container.is_running => drop(users.stopping.insert(container.name.clone())),
                Some(_) => users.ended.push(container.id.clone()),
            }
        }
        users
    }

    fn add_task(&mut self, view: &View, task: &Task) {
        let names = if task.is_live() { &mut self.active } else { &mut self.stopping };
        names.insert(task_name(view, task));
        if let Some(spec) = view.template(task.template_id()) {
            let grace_period = spec.task.container.stop_grace_period.unwrap_or_default();
            let timeout =
                grace_period.saturating_add(spec.service_labels.extensions().drain_timeout + STOP_MARGIN);
            self.stop_timeouts.insert(timeout);
        }
    }

    /// Returns the longest time until all tasks have stopped. Those with different grace periods stop in turn.
    pub(super) fn stop_timeout(&self) -> Duration {
        self.stop_timeouts.iter().copied().fold(Duration::ZERO, Duration::saturating_add).max(STOP_MARGIN)
    }

    /// Refuses the move if anything may still write to the copy.
    pub(super) fn check(&self, view: &View, name: &str, node: NodeId) -> Result<(), Error> {
        let names: Vec<&str> = self.active.union(&self.stopping).map(String::as_str).collect();
        if names.is_empty() {
            return Ok(());
        }
        Err(refusal(format!(
            "volume {name} is in use on node {} by {}: stop these first; `service scale NAME=0` stops a service",
            node_name(view, node),
            names.join(", ")
        )))
    }
}

/// Returns `true` if a replica without a binding would take the copy of this node.
fn is_only_copy(view: &View, name: &str, source: NodeId) -> bool {
    let Some(source) = view.node(source).filter(|node| node.has_volume(name)) else { return false };
    let others = view.nodes().filter(|node| node.id != source.id && !node.has_rejoined_as(source));
    others.filter_map(|node| node.volume(name)).all(|volume| volume.content != VolumeContent::Files)
}

/// Returns the error for a source that does not have the expected copy.
pub(super) fn lost_error(view: &View, name: &str, node: NodeId) -> Error {
    let is_bound = view.volume_binding(name).is_some_and(|binding| binding.copies.contains_key(&node));
    let node = node_name(view, node);
    if !is_bound {
        return Error::new(ErrorKind::NotFound, format!("get {name}: no such volume on node {node}"));
    }
    refusal(format!(
        "node {node} does not have the copy of volume {name} that is bound: `drover volume bind {name} NODE` \
         chooses another one"
    ))
}

/// Returns the change that forgets an obsolete copy. A binding that then says no more than the nodes report is deleted.
pub(super) fn forget(view: &View, name: &str, node: NodeId, id: VolumeId) -> Option<Change> {
    let stored = view.volume_binding(name)?;
    let mut binding = (**stored).clone();
    binding.obsolete.retain(|other_node, other_id| (*other_node, *other_id) != (node, id));
    let reported = view.nodes().filter_map(|node| Some((node.id, node.volume(name)?.id)));
    let bound = binding.copies.iter().map(|(node, copy)| (*node, copy.state.id()));
    let is_redundant = binding.obsolete.is_empty()
        && binding.cutover.is_none()
        && binding.copies.values().all(|copy| copy.replicas.is_empty())
        && reported.eq(bound);
    if is_redundant {
        return Some(Change::Delete(Key::VolumeBinding(binding.id), binding.meta.version));
    }
    (binding != **stored).then(|| Change::Put(binding.into()))
}
