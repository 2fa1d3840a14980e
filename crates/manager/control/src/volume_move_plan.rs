//! The decisions of a volume move: its source, the users that prevent it, and its changes to the binding.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use model::{CopyState, Node, NodeId, Task, TaskId, VolumeBinding, VolumeContent, VolumeId};
use store::{Change, Key, View};

use crate::volume_binding::{find_owner, node_name, refusal, replicas, task_name, tasks_using};
use crate::{Error, ErrorKind, Transfer, VolumeContainer};

/// The time for which stopping tasks are waited for, in addition to their drain timeouts and grace periods.
const STOP_MARGIN: Duration = Duration::from_secs(120);
/// The range of ids below a recorded one that belong to earlier attempts: at least 65,536 of them.
const ATTEMPT_ID_RANGE: u128 = 1 << 48;

/// Returns the node whose copy is moved. It is the target if the move has been committed already.
pub(crate) fn find_source(view: &View, name: &str, from: &str, target: NodeId) -> Result<NodeId, Error> {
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

pub(crate) fn mount_options_error(name: &str) -> Error {
    refusal(format!(
        "volume {name} has mount options, so its files are on another file system: create it on the other node \
         with the same options instead"
    ))
}

/// Refuses a target whose copy has the data of other replicas.
pub(crate) fn check_target(view: &View, name: &str, target: NodeId) -> Result<(), Error> {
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
pub(crate) struct Users {
    /// The names of tasks and containers that remain until the user stops them.
    pub active: BTreeSet<String>,
    /// The names of tasks that are being stopped.
    pub stopping: BTreeSet<String>,
    /// The ids of the containers of tasks that have ended.
    pub ended: Vec<String>,
    /// The longest time that the stopping tasks may need.
    pub stop_timeout: Duration,
}

impl Users {
    pub(crate) fn of(view: &View, name: &str, node: NodeId, containers: &[VolumeContainer]) -> Self {
        let mut users = Self { stop_timeout: STOP_MARGIN, ..Self::default() };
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
            self.stop_timeout = self.stop_timeout.max(timeout);
        }
    }

    /// Refuses the move if anything may still write to the copy.
    pub(crate) fn check(&self, view: &View, name: &str, node: NodeId) -> Result<(), Error> {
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

/// One attempt to move a copy.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Attempt<'a> {
    pub name: &'a str,
    pub route: Transfer,
    pub original: VolumeId,
}

/// What an attempt has recorded in the binding, and expects to find there when it commits.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Record {
    pub new_id: VolumeId,
    pub last_task: Option<TaskId>,
}

impl Attempt<'_> {
    /// Returns the binding with the id of the new copy, or `None` if no replica would use the source.
    pub(crate) fn begin(&self, view: &View) -> Result<Option<(VolumeBinding, Record)>, Error> {
        let Self { name, route: Transfer { source, target }, original } = *self;
        crate::cutover::check_idle(view, name)?;
        Users::of(view, name, source, &[]).check(view, name, source)?;
        let mut binding =
            view.volume_binding(name).map_or_else(|| VolumeBinding::new(name), |old| (**old).clone());
        if binding.copies.is_empty() && is_only_copy(view, name, source) {
            binding.copies.entry(source).or_default();
        }
        let Some(copy) = binding.copies.get_mut(&source) else { return Ok(None) };
        if copy.state.id().is_some_and(|bound| bound != original) {
            return Err(lost_error(view, name, source));
        }
        copy.state = CopyState::Created(Some(original));
        check_target(view, name, target)?;
        let new_id = binding.obsolete.get(&target).map_or_else(random_id, |earlier| next_id(*earlier));
        binding.obsolete.insert(target, new_id);
        let record = Record { new_id, last_task: binding.last_task };
        Ok(Some((binding, record)))
    }

    /// Returns the binding in which the replicas use the new copy.
    pub(crate) fn commit(&self, view: &View, record: Record) -> Result<VolumeBinding, Error> {
        let Self { name, route: Transfer { source, target }, original } = *self;
        let is_expected = |binding: &&Arc<VolumeBinding>| {
            binding.obsolete.get(&target) == Some(&record.new_id)
                && binding.copies.get(&source).is_some_and(|copy| copy.state.id() == Some(original))
                && !binding.copies.contains_key(&target)
                && view.node(target).is_some()
        };
        let binding = view.volume_binding(name).filter(is_expected).ok_or_else(|| {
            refusal(format!(
                "another command has changed the binding of volume {name} during the move: try again"
            ))
        })?;
        if binding.last_task != record.last_task && !mutant::is_active("move-ignores-placement") {
            return Err(self.used_error(view));
        }
        let mut binding = (**binding).clone();
        binding.rebind(source, target, CopyState::Created(Some(record.new_id)));
        binding.obsolete.insert(source, original);
        Ok(binding)
    }

    /// Returns the error for an original that was used while it was copied.
    pub(crate) fn used_error(&self, view: &View) -> Error {
        refusal(format!(
            "volume {} was used while it was copied, and stays on node {}: stop what uses it, and try again",
            self.name,
            node_name(view, self.route.source)
        ))
    }
}

/// Returns `true` if a replica without a binding would take the copy of this node.
fn is_only_copy(view: &View, name: &str, source: NodeId) -> bool {
    let Some(source) = view.node(source).filter(|node| node.has_volume(name)) else { return false };
    let others = view.nodes().filter(|node| node.id != source.id && !node.has_rejoined_as(source));
    others.filter_map(|node| node.volume(name)).all(|volume| volume.content != VolumeContent::Files)
}

/// Returns the error for a source that does not have the expected copy.
pub(crate) fn lost_error(view: &View, name: &str, node: NodeId) -> Error {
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

pub(crate) fn random_id() -> VolumeId {
    VolumeId::from_bits(rand::random())
}

/// Returns the id that replaces a recorded one. The attempt that recorded it can then no longer commit, while
/// [`is_leftover`] still recognizes its copy, which may appear at any later time.
pub(crate) fn next_id(recorded: VolumeId) -> VolumeId {
    VolumeId::from_bits(recorded.bits().wrapping_add(u128::from(rand::random::<u32>()) + 1))
}

/// Returns `true` if a copy is the one that the binding records as obsolete, or one of an earlier attempt.
pub(crate) fn is_leftover(binding: &VolumeBinding, node: NodeId, id: VolumeId) -> bool {
    let is_recorded = |recorded: &VolumeId| recorded.bits().wrapping_sub(id.bits()) < ATTEMPT_ID_RANGE;
    binding.obsolete.get(&node).is_some_and(is_recorded) && !binding.copies.contains_key(&node)
}

/// Returns the change that forgets an obsolete copy, unless another attempt has replaced the record. A binding that
/// then says no more than the nodes report is deleted.
pub(crate) fn forget(view: &View, name: &str, node: NodeId, recorded: VolumeId) -> Option<Change> {
    let binding =
        view.volume_binding(name).filter(|binding| binding.obsolete.get(&node) == Some(&recorded))?;
    let mut binding = (**binding).clone();
    binding.obsolete.remove(&node);
    let reported = view.nodes().filter_map(|node| Some((node.id, node.volume(name)?.id)));
    let bound = binding.copies.iter().map(|(node, copy)| (*node, copy.state.id()));
    let is_redundant = binding.obsolete.is_empty()
        && binding.copies.values().all(|copy| copy.replicas.is_empty())
        && reported.eq(bound);
    Some(match is_redundant {
        true => Change::Delete(Key::VolumeBinding(binding.id), binding.meta.version),
        false => Change::Put(binding.into()),
    })
}
