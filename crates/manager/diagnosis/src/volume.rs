//! Replicas that cannot reach their data, and volumes with several copies. No command of these remedies deletes data.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use engine_json::Finding;
use model::{
    Availability, Mode, Node, NodeId, NodeState, Service, Task, Timestamp, VolumeBinding, VolumeContent,
};
use problem::{Command, Detected, Kind, Object, ObjectKind, Remedy, Severity};
use store::View;

use crate::conditions::finding;
use crate::replicas::Replicas;

/// A move has two copies until it has removed the original.
const DUPLICATE_DELAY: Duration = Duration::from_secs(10);

/// A bound copy that its replica cannot use.
struct UnavailableCopy {
    volume: String,
    node: NodeId,
    is_lost: bool,
}

/// Removes the tasks that wait for their volume, and returns a problem for each node with such volumes.
pub(crate) fn extract_unavailable(
    replicas: &Replicas<'_>,
    waiting: &mut Vec<&Task>,
    now: Timestamp,
) -> Vec<Detected> {
    let mut by_node: BTreeMap<NodeId, (UnavailableCopy, Vec<&Task>)> = BTreeMap::new();
    waiting.retain(|task| {
        let Some(copy) = unavailable_copy(replicas, task) else { return true };
        by_node.entry(copy.node).or_insert((copy, Vec::new())).1.push(*task);
        false
    });
    by_node.values().map(|(copy, tasks)| problem(replicas, copy, tasks, now)).collect()
}

fn unavailable_copy(replicas: &Replicas<'_>, task: &Task) -> Option<UnavailableCopy> {
    let (view, spec) = (replicas.view, &replicas.service.spec);
    let template = view.template(task.template_id()).filter(|_| view.binds_replicas(spec))?;
    scheduler::binding_names(view, spec, template, task.slot).into_iter().find_map(|volume| {
        let binding = view.volume_binding(&volume)?;
        let own = binding.node_of(&spec.name, if spec.mode.is_job() { 0 } else { task.slot });
        // A renamed service or a new slot waits for the data of a removed node too.
        let are_all_removed = binding.copies.keys().all(|node| view.node(*node).is_none());
        let id = own.or_else(|| binding.copies.keys().next().copied().filter(|_| are_all_removed))?;
        let Some(node) = view.node(id) else {
            return Some(UnavailableCopy { volume, node: id, is_lost: true });
        };
        let is_lost = binding.copies.get(&id)?.is_lost(&volume, node);
        (is_lost || !scheduler::is_available(node)).then_some(UnavailableCopy { volume, node: id, is_lost })
    })
}

fn problem(replicas: &Replicas<'_>, copy: &UnavailableCopy, tasks: &[&Task], now: Timestamp) -> Detected {
    let (view, volume) = (replicas.view, &copy.volume);
    let node = view.node(copy.node);
    let (cause, remedy) = match node {
        Some(node) => describe_unavailable(view, copy, node, now),
        None => describe_removed(view, copy, now),
    };
    replicas
        .problem(Kind::VolumeUnavailable, replicas.severity(tasks), cause, remedy)
        .key(copy.node)
        .evidence([replicas.affected(tasks)])
        .related([Object::new(ObjectKind::Volume, volume, volume)])
        .related(node.map(|node| Object::node(node)))
}

/// Returns the cause and the remedy for a copy whose node has been removed.
fn describe_removed(view: &View, copy: &UnavailableCopy, now: Timestamp) -> (String, Remedy) {
    let UnavailableCopy { volume, node, is_lost: _ } = copy;
    let cause =
        format!("the data of {} is on node {node}, which was removed", model::describe_binding(volume));
    let takeover = takeover_advice(view, copy);
    let restore = takeover
        .clone()
        .or_else(|| crate::backup::restore_advice(view, volume, *node, now))
        .unwrap_or_else(|| format!("{}, and choose it with `volume bind`", manual_restore(volume)));
    let rejoin = match model::is_host_directory(volume) {
        true => "",
        false => "let its host join again, and the replica returns with its data. If that is lost, ",
    };
    let has_several =
        view.volume_binding(volume).is_some_and(|it| it.copies.len() > 1 || !it.displaced.is_empty());
    let flag = if has_several { format!(" --node {node}") } else { String::new() };
    let text = format!("{rejoin}{restore}. To start without that data, use `volume rm {volume}{flag}`");
    let mut remedy = Remedy::new(text, "a restored volume lacks what was written after its backup");
    if takeover.is_some() {
        remedy = with_takeover(remedy, volume);
    } else if view.newest_backup(volume, *node).is_some() {
        let from = has_several.then_some(*node);
        remedy = remedy.command(Command::RestoreVolume { name: volume.clone(), from });
    }
    (cause, remedy)
}

/// Names the standby that can replace a copy which is lost, or whose node is down.
fn takeover_advice(view: &View, copy: &UnavailableCopy) -> Option<String> {
    let is_down = view.node(copy.node).is_some_and(|node| node.status.state == NodeState::Down);
    let standby = view.usable_standby(&copy.volume, copy.node).filter(|_| copy.is_lost || is_down)?;
    Some(format!("`volume restore` switches to its standby on {}", view.node(standby.node)?.name()))
}

fn with_takeover(remedy: Remedy, volume: &str) -> Remedy {
    let risk = "the standby lacks the last writes, and a server that is only cut off keeps writing: power it off first";
    Remedy::new(remedy.text, risk).command(Command::RestoreVolume { name: volume.to_owned(), from: None })
}

fn manual_restore(volume: &str) -> &'static str {
    match model::is_host_directory(volume) {
        true => "restore the directory on another node",
        false => "restore a backup with `volume import`",
    }
}

/// Returns the cause and the remedy for a copy that its node has lost, or whose node takes no tasks.
fn describe_unavailable(
    view: &View,
    copy: &UnavailableCopy,
    node: &Node,
    now: Timestamp,
) -> (String, Remedy) {
    let (UnavailableCopy { volume, node: _, is_lost }, name) = (copy, node.name());
    let (cause, mut remedy) = match restore_node(node).filter(|_| !is_lost) {
        Some(remedy) => (
            format!(
                "the data of {} is on {name}, which is {}",
                model::describe_binding(volume),
                unavailability(node)
            ),
            remedy,
        ),
        None => (
            format!("its copy of volume {volume} is gone from {name}"),
            Remedy::advice(format!("bring back its directory or disk on {name}")),
        ),
    };
    remedy.text += "; the replica then returns with its data";
    if node.status.state == NodeState::Ready && !is_lost && !model::is_host_directory(volume) {
        remedy.text += &format!(". If {name} leaves for good, `node retire {name}` moves its volumes");
    }
    // A node that is only drained or paused still has the data.
    let may_be_lost = *is_lost || node.status.state != NodeState::Ready;
    if let Some(advice) = takeover_advice(view, copy) {
        remedy.text += &format!(". If that is lost, {advice}");
        remedy = with_takeover(remedy, volume);
    } else if let Some(advice) =
        crate::backup::restore_advice(view, volume, node.id, now).filter(|_| may_be_lost)
    {
        remedy.text += &format!(". If that is lost, {advice}");
        remedy.risk = Some("a restored volume lacks what was written after its backup".to_owned());
    } else if remedy.proposal.is_none() {
        let restore = manual_restore(volume);
        remedy.text += &format!(". If that is lost, {restore}, and choose it with `volume bind`");
        let risk = "without a backup, binding the volume by force would start the replica without its data";
        remedy.risk = Some(risk.to_owned());
    }
    (cause, remedy)
}

pub(crate) fn unavailability(node: &Node) -> &'static str {
    match (node.status.state == NodeState::Ready, node.spec.availability == Availability::Drain) {
        (false, _) => node.status.state.as_str(),
        (true, true) => "drained",
        (true, false) => "paused",
    }
}

/// Returns the remedy for a node that takes no tasks.
pub(crate) fn restore_node(node: &Node) -> Option<Remedy> {
    let name = node.name();
    if node.status.state != NodeState::Ready {
        let activation =
            if node.spec.availability == Availability::Active { "" } else { ", and make it active" };
        return Some(Remedy::advice(format!(
            "start {name}, or restore its connection to the managers{activation}"
        )));
    }
    (node.spec.availability != Availability::Active).then(|| {
        Remedy::new(
            format!("make {name} active"),
            format!("{name} also gets other tasks: finish its maintenance first"),
        )
        .command(Command::ActivateNode(node.id))
    })
}

/// Returns a problem for each volume that exists on several nodes by accident.
pub(crate) fn duplicates(view: &View) -> Vec<Detected> {
    let problem = |volume: DuplicateVolume| {
        let object = Object::new(ObjectKind::Volume, &volume.name, &volume.name);
        let remedy = Remedy::new(volume.help(), "the files of a removed copy are lost: export it first");
        Detected::new(Kind::DuplicateVolume, Severity::Warning, object, volume.reason(), remedy)
            .delay(DUPLICATE_DELAY)
    };
    duplicate_volumes(view).into_iter().map(problem).collect()
}

/// A volume of a service that exists on several nodes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DuplicateVolume {
    pub name: String,
    /// Each node with the use of its copy, such as `w1 (used by db.1)`.
    copies: Vec<String>,
}

impl DuplicateVolume {
    /// Returns a warning for operators.
    pub fn warning(&self) -> String {
        format!("WARNING: {}. {}.", self.reason(), self.help())
    }

    /// Returns the nodes of the copies, and their use.
    pub fn reason(&self) -> String {
        format!("volume {} has separate copies on {}", self.name, self.copies.join(", "))
    }

    /// Returns the commands that leave one copy.
    pub fn help(&self) -> String {
        "`volume rm` on a node deletes its copy; `volume bind` chooses one, and leaves the data of the others unused".to_owned()
    }
}

/// Returns the volumes of services with several copies, by name. Copies that exist by design are left out: those of
/// the replicas of one service, of global services, and of services with a volume per node.
pub fn duplicate_volumes(view: &View) -> Vec<DuplicateVolume> {
    let mut names: BTreeSet<String> = view.volume_bindings().map(|binding| binding.name.clone()).collect();
    names.extend(view.services().flat_map(|service| bound_names(view, service)));
    duplicates_among(view, &names)
}

/// Returns a finding for each volume of the service that has several copies.
pub(crate) fn duplicates_of(view: &View, service: &Service) -> Vec<Finding> {
    let describe = |volume: DuplicateVolume| {
        let meta = view.volume_binding(&volume.name).map_or(service.meta, |binding| binding.meta);
        finding("duplicate volume", meta.created_at, &volume.reason(), &volume.help())
    };
    duplicates_among(view, &bound_names(view, service)).into_iter().map(describe).collect()
}

/// Returns the names of the volumes that the slots of a service use, or would use first.
fn bound_names(view: &View, service: &Service) -> BTreeSet<String> {
    let Some(spec) = view.template(service.template_id()).filter(|_| view.binds_replicas(&service.spec))
    else {
        return BTreeSet::new();
    };
    let slots: BTreeSet<u32> = view.tasks_of_service(service.id).map(|task| task.slot).chain([1]).collect();
    slots.into_iter().flat_map(|slot| scheduler::bound_volume_names(spec, slot)).collect()
}

fn duplicates_among(view: &View, names: &BTreeSet<String>) -> Vec<DuplicateVolume> {
    let mut owners: BTreeMap<&str, Vec<&Node>> = BTreeMap::new();
    for node in view.nodes().take_while(|_| !names.is_empty()) {
        let volumes = node.description.iter().flat_map(|description| description.volumes.local());
        for volume in volumes.filter(|volume| names.contains(&volume.name)) {
            owners.entry(&volume.name).or_default().push(node);
        }
    }
    owners
        .into_iter()
        .filter(|(_, nodes)| nodes.len() > 1)
        .filter_map(|(name, nodes)| duplicate(view, name, &nodes))
        .collect()
}

fn duplicate(view: &View, name: &str, owners: &[&Node]) -> Option<DuplicateVolume> {
    let binding = view.volume_binding(name).map(|binding| &**binding);
    let is_bound = |node: &Node| binding.is_some_and(|binding| binding.copies.contains_key(&node.id));
    let has_rejoined = |node: &Node| {
        node.status.state == NodeState::Down && owners.iter().any(|other| node.has_rejoined_as(other))
    };
    let mounts =
        |service: &Service| service.spec.task.container.mounts.iter().any(|mount| mount.source == name);
    let users = || view.services().filter(|service| mounts(service));
    let is_per_node = users().any(|service| !view.binds_replicas(&service.spec));
    let is_spread = match binding {
        Some(binding) => binding.is_spread(),
        None => users().any(|service| matches!(service.spec.mode, Mode::Replicated { replicas: 2.. })),
    };
    let nodes: Vec<&Node> =
        owners.iter().copied().filter(|node| is_bound(node) || !is_per_node && !has_rejoined(node)).collect();
    let is_by_design = is_spread && (binding.is_none() || nodes.iter().all(|node| is_bound(node)));
    let copies = || {
        nodes
            .iter()
            .map(|node| format!("{} ({})", view.describe_node(node), usage(name, binding, node)))
            .collect()
    };
    (nodes.len() > 1 && !is_by_design).then(|| DuplicateVolume { name: name.to_owned(), copies: copies() })
}

fn usage(name: &str, binding: Option<&VolumeBinding>, node: &Node) -> String {
    /// The number of replicas that are named for a copy.
    const REPLICAS_MAX: usize = 5;
    let is_empty = node.volume(name).is_some_and(|volume| volume.content == VolumeContent::Empty);
    match binding.and_then(|binding| binding.copies.get(&node.id)) {
        Some(copy) if copy.is_lost(name, node) => "in place of the lost one".to_owned(),
        Some(copy) if copy.replicas.is_empty() => "bound".to_owned(),
        Some(copy) => {
            format!("used by {}", copy.replica_names().take(REPLICAS_MAX).collect::<Vec<_>>().join(" "))
        }
        None if is_empty => "unused, empty".to_owned(),
        None => "unused".to_owned(),
    }
}
