//! Keeps bindings in step with what nodes report about their volumes.

use std::collections::BTreeMap;

use model::{CopyState, Node, NodeId, NodeState, NodeVolume, Task, TaskState, VolumeBinding};
use store::{Draft, Env, Touched, View};

use super::{adoption, bindings};

/// Records the copies that nodes have created, releases those that are gone on purpose, and binds the replicas that
/// have no binding yet. It must run before ended tasks are deleted, which show whether a volume was created.
pub fn reconcile_bindings(draft: &mut Draft, touched: &Touched, _env: &mut Env<'_>) {
    let view = draft.view();
    let mut progress = CreationProgress { view, by_node: BTreeMap::new() };
    let changed =
        view.volume_bindings().filter_map(|binding| reconcile(view, binding, touched, &mut progress));
    for binding in changed.collect::<Vec<_>>() {
        bindings::write(draft, binding);
    }
    adoption::plan(draft, touched);
}

/// Returns the binding if it changes.
fn reconcile(
    view: &View,
    binding: &VolumeBinding,
    touched: &Touched,
    progress: &mut CreationProgress<'_>,
) -> Option<VolumeBinding> {
    let mut changed: Option<VolumeBinding> = None;
    for (&node, copy) in &binding.copies {
        let depends_on_tasks = || {
            copy.state == CopyState::Pending
                || view.node(node).is_some_and(|node| was_removed(node, copy.state))
        };
        if !touched.has_any_node() && !depends_on_tasks() {
            continue;
        }
        let next = match view.node(node) {
            Some(node) => next_state(view, node, &binding.name, copy.state, progress),
            None => next_state_without_node(view, node, &binding.name, copy.state, progress),
        };
        if next != Some((node, copy.state)) {
            let changed = changed.get_or_insert_with(|| binding.clone());
            match next {
                Some((next_node, state)) => changed.rebind(node, next_node, state),
                None => _ = changed.release(node),
            }
        }
    }
    changed
}

/// Returns the node and the state of a copy, or `None` if it is released.
fn next_state(
    view: &View,
    node: &Node,
    name: &str,
    state: CopyState,
    progress: &mut CreationProgress<'_>,
) -> Option<(NodeId, CopyState)> {
    if let Some((successor, volume)) = successor(view, node, name, state) {
        return Some((successor, CopyState::Created(volume.id.or(state.id()))));
    }
    if model::is_host_directory(name)
        && node.status.state == NodeState::Down
        && let Some(successor) = view.nodes().find(|other| node.has_rejoined_as(other))
    {
        return Some((successor.id, CopyState::Created(state.id())));
    }
    let next = match (state, node.volume(name)) {
        // A volume that was restored with its id is there, whatever was removed before.
        (CopyState::Created(Some(id)), volume)
            if was_removed(node, state) && volume.is_none_or(|volume| volume.id != Some(id)) =>
        {
            // Otherwise such a task and a replica on another node would each create a copy.
            (volume.is_none() && view.tasks_on_node(node.id).any(|task| may_create(task, name)))
                .then_some(state)?
        }
        (CopyState::Created(Some(_)), _) | (CopyState::Created(None), None) => state,
        (CopyState::Pending | CopyState::Created(None), Some(volume)) => {
            volume.is_local().then_some(CopyState::Created(volume.id))?
        }
        // Without a task that may create it, there is no data to keep.
        (CopyState::Pending, None) => progress.state(node.id, name)?,
    };
    Some((node.id, next))
}

/// Like [`next_state`], for a node that has been removed. Its copy stays bound, and follows a host that brings it back.
fn next_state_without_node(
    view: &View,
    removed: NodeId,
    name: &str,
    state: CopyState,
    progress: &mut CreationProgress<'_>,
) -> Option<(NodeId, CopyState)> {
    match state {
        CopyState::Pending => Some((removed, progress.state(removed, name)?)),
        CopyState::Created(None) => Some((removed, state)),
        CopyState::Created(Some(id)) => {
            let has_copy = |node: &Node| node.volume(name).is_some_and(|volume| volume.id == Some(id));
            let owner = view.nodes().find(|node| node.status.state != NodeState::Down && has_copy(node));
            Some((owner.map_or(removed, |node| node.id), state))
        }
    }
}

fn was_removed(node: &Node, state: CopyState) -> bool {
    state
        .id()
        .zip(node.description.as_ref())
        .is_some_and(|(id, description)| description.volumes.removed.contains(&id))
}

/// Returns `true` for a task that was placed before its copy had an id, and therefore creates a missing one.
fn may_create(task: &Task, name: &str) -> bool {
    !task.status.state.is_terminal()
        && task.volumes.iter().any(|volume| volume.name == name && volume.id.is_none())
}

/// Returns the node as which the host of a copy has joined again, if it still has this copy.
fn successor<'a>(
    view: &'a View,
    node: &Node,
    name: &str,
    state: CopyState,
) -> Option<(NodeId, &'a NodeVolume)> {
    if node.status.state != NodeState::Down {
        return None;
    }
    view.nodes().filter(|other| node.has_rejoined_as(other)).find_map(|other| {
        let volume = other.volume(name).filter(|volume| volume.is_local())?;
        let is_same = match state.id() {
            Some(id) => volume.id == Some(id),
            // A copy that was bound before volumes had ids has none.
            None => volume.content != model::VolumeContent::Empty,
        };
        is_same.then_some((other.id, volume))
    })
}

/// What the tasks of nodes show about the creation of their volumes.
struct CreationProgress<'a> {
    view: &'a View,
    by_node: BTreeMap<NodeId, BTreeMap<&'a str, CopyState>>,
}

impl CreationProgress<'_> {
    /// Returns the state of a copy that its node has not reported, or `None` if no task has created it or still may.
    fn state(&mut self, node: NodeId, name: &str) -> Option<CopyState> {
        let view = self.view;
        let states = self.by_node.entry(node).or_insert_with(|| {
            let mut states = BTreeMap::new();
            for task in view.tasks_on_node(node) {
                let Some(state) = creation_state(task) else { continue };
                for volume in &task.volumes {
                    let known = states.entry(volume.name.as_str()).or_insert(state);
                    if state != CopyState::Pending {
                        *known = state;
                    }
                }
            }
            states
        });
        states.get(name).copied()
    }
}

fn creation_state(task: &Task) -> Option<CopyState> {
    // The status of a task may arrive before the report of its volume.
    if task.status.container.is_some() || task.status.state == TaskState::Orphaned {
        return Some(CopyState::Created(None));
    }
    (!task.status.state.is_terminal()).then_some(CopyState::Pending)
}
