//! The choice of the copy that replicas use, and the users of a copy.

use std::sync::Arc;

use model::{
    BoundCopy, CopyState, ErrorDetail, Node, NodeId, NodeState, Task, TaskVolume, VolumeBinding,
    VolumeContent,
};
use store::{Change, View};

use crate::Error;
use crate::volume_name::VolumeName;

/// Returns the changes that bind replicas to the copy of the `target`, and warnings. `from` is the node whose replicas
/// are meant; `force` lets them leave their data behind.
pub fn bind(
    view: &View,
    name: &str,
    target: &Node,
    from: Option<NodeId>,
    force: bool,
) -> Result<(Vec<Change>, Vec<String>), Error> {
    if from.is_none_or(|from| from == target.id) && waiting_tasks(view, name, target).next().is_some() {
        return accept_directory(view, name, target, force);
    }
    let volume = target.volume(name);
    let has_options = |node: &Node| node.volume(name).is_some_and(|volume| !volume.is_local());
    let is_new = volume.is_none() && view.volume_binding(name).is_none();
    if has_options(target) || is_new && view.nodes().any(|node| has_options(node)) {
        return Err(Error::Refused(format!(
            "volume {name} has mount options, so replicas are not bound to a copy of it"
        )));
    }
    // Nodes do not report host directories. The first binding of one leaves nothing behind.
    let is_first = is_new && model::is_host_directory(name);
    if !is_first
        && view.volume_binding(name).is_none()
        && view.nodes().all(|node| node.volume(name).is_none())
    {
        return Err(Error::NoSuchVolume(name.to_owned()));
    }
    let mut binding =
        view.volume_binding(name).map_or_else(|| VolumeBinding::new(name), |old| (**old).clone());
    check_idle(view, name)?;
    let source = find_bound(view, &binding, from, target)?;
    let is_lost = binding.copies.get(&target.id).is_some_and(|copy| copy.is_lost(name, target));
    if source == Some(target.id) && !is_lost {
        return Ok((Vec::new(), Vec::new()));
    }
    source.map_or(Ok(()), |source| check_unused(view, name, source))?;
    let losses = losses(view, &binding, source, target);
    let others = other_copies(view, &binding, target);
    let warnings: Vec<String> = losses.iter().cloned().chain(others).collect();
    if !losses.is_empty() && !force && !is_first {
        let (target, warnings) = (target.name(), warnings.join("; "));
        return Err(Error::Refused(format!(
            "binding volume {name} to node {target} needs --force: {warnings}"
        )));
    }
    // Not pending: the planner releases such a copy while no task is assigned to it.
    let state = CopyState::Created(volume.and_then(|volume| volume.id));
    binding.rebind(source.unwrap_or(target.id), target.id, state);
    binding.is_written |= is_first && view.format() >= model::FormatVersion::V7;
    // This cancels moves, whose leftovers may now be the only copies of their data.
    binding.obsolete.clear();
    Ok((vec![Change::Put(binding.into())], warnings))
}

/// Lets the tasks that wait for the data of a host directory start with what its node has there now.
fn accept_directory(
    view: &View,
    path: &str,
    node: &Node,
    force: bool,
) -> Result<(Vec<Change>, Vec<String>), Error> {
    let loss = format!("the data is left behind that directory {path} on node {} no longer has", node.name());
    if !force {
        return Err(Error::Refused(format!("binding directory {path} again needs --force: {loss}")));
    }
    check_idle(view, path)?;
    let mut changes = Vec::new();
    for task in waiting_tasks(view, path, node) {
        let mut task = Task::clone(task);
        // A node does not check a directory that the task lists without an id.
        let others = task.volumes.iter().filter(|volume| volume.name != path).cloned();
        task.volumes = others.chain([TaskVolume { name: path.to_owned(), id: None }]).collect();
        changes.push(Change::Put(task.into()));
    }
    if let Some(binding) = view.volume_binding(path).filter(|it| it.copies.contains_key(&node.id)) {
        let mut binding = VolumeBinding::clone(binding);
        binding.rebind(node.id, node.id, CopyState::Created(None));
        changes.push(Change::Put(binding.into()));
    }
    Ok((changes, vec![loss]))
}

fn waiting_tasks<'a>(view: &'a View, name: &'a str, node: &Node) -> impl Iterator<Item = &'a Arc<Task>> {
    view.tasks_on_node(node.id).filter(move |task| {
        let detail = task.status.err.detail();
        task.is_live() && matches!(detail, Some(ErrorDetail::MissingDirectoryData { path }) if path == name)
    })
}

/// Returns the node of the bound copy whose replicas are meant, if there is one.
fn find_bound(
    view: &View,
    binding: &VolumeBinding,
    from: Option<NodeId>,
    target: &Node,
) -> Result<Option<NodeId>, Error> {
    let name = &binding.name;
    if let Some(source) = from {
        if !binding.copies.contains_key(&source) {
            let from = node_name(view, source);
            return Err(Error::Refused(format!(
                "no replica is bound to a copy of volume {name} on node {from}"
            )));
        }
        return Ok(Some(source));
    }
    if binding.copies.get(&target.id).is_some_and(|copy| copy.is_lost(name, target)) {
        return Ok(Some(target.id));
    }
    if binding.copies.len() <= 1 {
        return Ok(binding.copies.keys().next().copied());
    }
    let describe = |(node, copy): (&NodeId, _)| format!("{} ({})", node_name(view, *node), replicas(copy));
    let copies: Vec<String> = binding.copies.iter().map(describe).collect();
    Err(Error::Refused(format!(
        "several copies of volume {name} are bound: choose one of {} with --from",
        copies.join(", ")
    )))
}

/// Refuses a volume that takes part in a cutover.
pub fn check_idle(view: &View, name: &str) -> Result<(), Error> {
    if view.volume_binding(name).is_none_or(|binding| binding.cutover.is_none()) {
        return Ok(());
    }
    Err(Error::Refused(format!("volume {name} is being moved or restored: try again when that has ended")))
}

/// Refuses to leave a copy that a task goes on using. The tasks of a node that is down are replaced.
pub fn check_unused(view: &View, name: &str, node: NodeId) -> Result<(), Error> {
    let live = tasks_using(view, name, node).filter(|task| task.is_live());
    let names: Vec<String> = live.map(|task| task_name(view, task)).collect();
    if names.is_empty() || view.node(node).is_none_or(|node| node.status.state == NodeState::Down) {
        return Ok(());
    }
    Err(Error::Refused(format!(
        "volume {name} is in use on node {} by {}: stop these first; `service scale NAME=0` stops a service",
        node_name(view, node),
        names.join(", ")
    )))
}

/// Describes the consequences that need `--force`.
fn losses(view: &View, binding: &VolumeBinding, source: Option<NodeId>, target: &Node) -> Vec<String> {
    let (name, target_name) = (&binding.name, target.name());
    let volume = target.volume(name);
    let mut losses = Vec::new();
    let left =
        source.filter(|source| *source != target.id).and_then(|source| binding.copies.get_key_value(&source));
    // A host that has joined again has the same copy as its former entry.
    let is_same =
        |copy: &BoundCopy| volume.is_some_and(|volume| volume.id.is_some() && volume.id == copy.state.id());
    if let Some((source, copy)) = left.filter(|(_, copy)| !is_same(copy)) {
        let (source, replicas) = (node_name(view, *source), replicas(copy));
        losses.push(format!(
            "the data of {replicas} in {} on node {source} is left behind",
            model::describe_binding(name)
        ));
    }
    if let Some(copy) = binding.copies.get(&target.id).filter(|copy| copy.is_lost(name, target)) {
        losses.push(format!(
            "the data of {} is left behind: node {target_name} no longer has the copy of volume {name} that was bound",
            replicas(copy)
        ));
    }
    let shared = binding.copies.get(&target.id).filter(|copy| left.is_some() && !copy.replicas.is_empty());
    losses.extend(shared.map(|copy| {
        format!(
            "the replicas become further writers of the copy of {}, which corrupts a database",
            replicas(copy)
        )
    }));
    match volume.map(|volume| volume.content) {
        None if model::is_host_directory(name) => {
            losses.push(format!(
                "nothing is copied, and the files that node {target_name} has there are used instead"
            ));
        }
        None => losses.push(format!("node {target_name} has no volume {name}, so an empty one is created")),
        Some(_) if losses.is_empty() => {}
        Some(VolumeContent::Empty) => losses.push(format!("the copy on node {target_name} is empty")),
        Some(VolumeContent::Files | VolumeContent::Mounted) => {
            losses.push(format!("the files that node {target_name} has now are used instead"));
        }
    }
    losses
}

/// Describes the copies with files that are not bound.
fn other_copies(view: &View, binding: &VolumeBinding, target: &Node) -> Vec<String> {
    let name = &binding.name;
    let others = nodes_with_files(view, name).filter(|node| node.id != target.id);
    let unbound = others.filter(|node| !binding.copies.contains_key(&node.id));
    unbound
        .map(|node| format!("the copy of volume {name} on node {} has files, and is not used", node.name()))
        .collect()
}

/// Returns the nodes whose copy of a volume is not empty.
pub(crate) fn nodes_with_files<'a>(view: &'a View, name: &'a str) -> impl Iterator<Item = &'a Arc<Node>> {
    let owners = move || view.nodes().filter(move |node| node.volume(name).is_some());
    // As for the scheduler, the former entry of a host does not count beside its successor.
    let has_rejoined = move |node: &Node| {
        node.status.state == NodeState::Down && owners().any(|other| node.has_rejoined_as(other))
    };
    owners().filter(move |node| {
        node.volume(name).is_some_and(|volume| volume.content == VolumeContent::Files) && !has_rejoined(node)
    })
}

/// Returns the tasks that are assigned to a bound copy and have not ended.
pub fn tasks_using<'a>(view: &'a View, name: &'a str, node: NodeId) -> impl Iterator<Item = &'a Arc<Task>> {
    // A task that started before it was bound does not list the volume.
    let was_adopted = move |task: &Task| {
        let (binding, service, node) =
            (view.volume_binding(name)?, view.service(task.service)?, view.node(node)?);
        let slot = if service.spec.mode.is_job() { 0 } else { task.slot };
        let is_bound = binding.node_of(&service.spec.name, slot) == Some(node.id);
        let is_mounted = view.is_bound_to_directory(&service.spec, name)
            || VolumeName::all(view, &service.spec).any(|volume| volume.matches(node, name));
        Some(is_bound && is_mounted)
    };
    let tasks = view.tasks_on_node(node).filter(|task| !task.status.state.is_terminal());
    tasks.filter(move |task| {
        task.volumes.iter().any(|volume| volume.name == name) || was_adopted(task) == Some(true)
    })
}

/// Returns the replicas of a copy, for a message.
pub fn replicas(copy: &BoundCopy) -> String {
    let names: Vec<String> = copy.replica_names().collect();
    if names.is_empty() { "future replicas".to_owned() } else { names.join(", ") }
}

/// Returns the name of a task, which is also that of its container.
pub fn task_name(view: &View, task: &Task) -> String {
    let Some(spec) = view.template(task.template_id()) else { return task.id.to_string() };
    match task.node.filter(|_| task.slot == 0) {
        Some(node) => format!("{}.{node}.{}", spec.service_name, task.id),
        None => format!("{}.{}.{}", spec.service_name, task.slot, task.id),
    }
}

/// Returns the name of a node, or the id of a removed one.
pub fn node_name(view: &View, node: NodeId) -> String {
    view.node(node).map_or_else(|| node.to_string(), |node| node.name())
}
