//! Replicas that cannot reach their data. No command of these remedies gives up data.

use std::collections::BTreeMap;
use std::time::Duration;

use model::{Availability, Node, NodeId, NodeState, Task};
use problem::{Detected, Kind, Object, ObjectKind, Remedy, Severity};
use store::View;

use crate::replicas::Replicas;

/// A move has two copies until it has removed the original.
const DUPLICATE_DELAY: Duration = Duration::from_secs(10);

/// A bound copy that its replica cannot use.
struct UnavailableCopy<'a> {
    volume: String,
    node: &'a Node,
    is_lost: bool,
}

/// Removes the tasks that wait for their volume, and returns a problem for each node with such volumes.
pub(crate) fn extract_unavailable(replicas: &Replicas<'_>, waiting: &mut Vec<&Task>) -> Vec<Detected> {
    let mut by_node: BTreeMap<NodeId, (UnavailableCopy<'_>, Vec<&Task>)> = BTreeMap::new();
    waiting.retain(|task| {
        let Some(copy) = unavailable_copy(replicas, task) else { return true };
        by_node.entry(copy.node.id).or_insert((copy, Vec::new())).1.push(*task);
        false
    });
    by_node.values().map(|(copy, tasks)| problem(replicas, copy, tasks)).collect()
}

fn unavailable_copy<'a>(replicas: &Replicas<'a>, task: &Task) -> Option<UnavailableCopy<'a>> {
    let (view, spec) = (replicas.view, &replicas.service.spec);
    let template = view.template(task.template_id()).filter(|_| spec.binds_volumes())?;
    scheduler::binding_names(spec, template, task.slot).into_iter().find_map(|volume| {
        let binding = view.volume_binding(&volume)?;
        let node = view.node(binding.node_of(&spec.name, if spec.mode.is_job() { 0 } else { task.slot })?)?;
        let is_lost = binding.copies.get(&node.id)?.is_lost(&volume, node);
        (is_lost || !scheduler::is_available(node)).then_some(UnavailableCopy { volume, node, is_lost })
    })
}

fn problem(replicas: &Replicas<'_>, copy: &UnavailableCopy<'_>, tasks: &[&Task]) -> Detected {
    let (UnavailableCopy { volume, node, is_lost }, name) = (copy, copy.node.name());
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
            Remedy::advice(format!("bring back its directory or disk on {name}, and restart that daemon")),
        ),
    };
    remedy.text += "; the replica then returns with its data";
    if remedy.command.is_none() {
        remedy.text +=
            &format!(". If that is lost, `drover service why {}` shows how to continue", replicas.name());
        let risk =
            "none; removing the node or binding the volume by force would start the replica without its data";
        remedy.risk = Some(risk.to_owned());
    }
    replicas
        .problem(Kind::VolumeUnavailable, replicas.severity(tasks), cause, remedy)
        .key(node.id)
        .evidence([replicas.affected(tasks)])
        .related([Object::new(ObjectKind::Volume, volume, volume), Object::node(node)])
}

fn unavailability(node: &Node) -> &'static str {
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
    // Several nodes can have one name.
    (node.spec.availability != Availability::Active).then(|| {
        Remedy::new(
            format!("make {name} active"),
            format!("{name} also gets other tasks: finish its maintenance first"),
        )
        .command(["drover", "node", "update", "--availability", "active", &node.id.to_string()])
    })
}

/// Returns a problem for each volume that exists on several nodes by accident.
pub(crate) fn duplicates(view: &View) -> Vec<Detected> {
    let problem = |volume: crate::explanation::DuplicateVolume| {
        let object = Object::new(ObjectKind::Volume, &volume.name, &volume.name);
        let remedy = Remedy::new(volume.help(), "the files of a removed copy are lost: export it first");
        Detected::new(Kind::DuplicateVolume, Severity::Warning, object, volume.reason(), remedy)
            .delay(DUPLICATE_DELAY)
    };
    crate::explanation::duplicate_volumes(view).into_iter().map(problem).collect()
}
