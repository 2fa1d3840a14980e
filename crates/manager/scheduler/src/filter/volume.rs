//! The filter for named volumes, whose files are on one node.

use std::collections::BTreeSet;

use model::{Node, NodeId, NodeState, VolumeContent};
use store::View;

use super::{Filter, Reason, count_nodes};
use crate::candidate::Candidate;
use crate::request::SchedulingRequest;
use crate::volume::{Location, VolumeRequirement};

/// Refuses nodes without the data of the replica.
pub(crate) struct Volumes;

impl Filter for Volumes {
    fn is_relevant(&self, request: &SchedulingRequest) -> bool {
        request.volumes.iter().any(|volume| volume.location != Location::New)
    }

    fn check(&self, request: &SchedulingRequest, node: &Candidate) -> bool {
        request.volumes.iter().all(|volume| volume.location.allows(node.id))
    }

    fn depends_on_tasks(&self) -> bool {
        false
    }

    fn summarize(&self, nodes: usize) -> String {
        format!("missing volume on {}", count_nodes(nodes))
    }

    fn explain(&self, view: &View, request: &SchedulingRequest, node: &Candidate) -> Reason {
        let missing = request.volumes.iter().filter(|volume| !volume.location.allows(node.id));
        let (reasons, helps): (Vec<String>, Vec<String>) = missing
            .map(|volume| explain(view, volume, &node.node))
            .map(|found| (found.reason, found.help))
            .unzip();
        let mut help = helps.join("; ");
        let spec = view.service(request.service).map(|service| &service.spec);
        if spec.is_some_and(|spec| spec.keeps_one_copy() && spec.replicas() > Some(1)) {
            help += "; to share files between nodes, keep them on NFS or in object storage";
        }
        Reason::new(reasons.join(", and "), help)
    }
}

/// Returns the reason why a task can run on no node until a user decides on its data.
pub(crate) fn blocking_reason(view: &View, volumes: &[VolumeRequirement]) -> Option<String> {
    volumes.iter().find_map(|VolumeRequirement { name, location }| match location {
        Location::Lost(node) if view.node(*node).is_none() => {
            Some(format!("the node of its {} was removed", model::describe_binding(name)))
        }
        Location::Lost(node) => {
            Some(format!("its copy of volume {name} is gone from {}", names(view, &[*node].into())))
        }
        Location::Ambiguous(nodes) => {
            Some(format!("{} has several copies, on {}", model::describe_binding(name), names(view, nodes)))
        }
        Location::New
        | Location::Beside { .. }
        | Location::Apart(_)
        | Location::Copies(_)
        | Location::Mounted(_)
        | Location::Files(_) => None,
    })
}

/// Names the nodes that have the files of a host directory, if others lack them.
pub(crate) fn missing_files(view: &View, volumes: &[VolumeRequirement]) -> Option<String> {
    volumes.iter().find_map(|VolumeRequirement { name, location }| {
        let Location::Files(nodes) = location else { return None };
        let text = format!("{name} has files only on {}: copy them to another node", names(view, nodes));
        (nodes.len() < view.node_count()).then_some(text)
    })
}

fn explain(view: &View, volume: &VolumeRequirement, node: &Node) -> Reason {
    let (name, here) = (&volume.name, node.name());
    let from = source_flag(view, volume);
    let bind = format!("`volume bind --force` to {here}{from}");
    let substitute = substitute(view, name, node);
    match &volume.location {
        Location::Copies(nodes) if model::is_host_directory(name) => {
            explain_directory(view, name, nodes, node, &bind)
        }
        Location::Lost(lost) if view.node(*lost).is_none() => Reason::new(
            format!("lacks the data of {}, whose node was removed", model::describe_binding(name)),
            format!("restore that data here, or give it up with {bind}"),
        ),
        Location::Lost(lost) if *lost == node.id => Reason::new(
            format!("no longer has the copy of volume {name} that the replica used"),
            format!(
                "bring back its directory or disk, or import a backup there; {bind} gives up \
                 the former copy, and starts on {substitute}"
            ),
        ),
        Location::Lost(lost) => Reason::new(
            format!("lacks volume {name}, which was on {}", names(view, &[*lost].into())),
            format!(
                "import a backup here if you have one; {bind} gives up that data, and starts here on {substitute}"
            ),
        ),
        Location::Ambiguous(nodes) if nodes.contains(&node.id) => explain_one_of_several(view, name, node),
        Location::Mounted(nodes) => Reason::new(
            format!("lacks volume {name} with the mount options that it has on {}", names(view, nodes)),
            "create it there with the same options",
        ),
        Location::Ambiguous(nodes) => Reason::new(
            format!("lacks volume {name}, which is on {}", names(view, nodes)),
            "choose one of these",
        ),
        Location::Copies(nodes) => {
            let owners = names(view, nodes);
            let is_ready =
                |id: &NodeId| view.node(*id).is_some_and(|node| node.status.state == NodeState::Ready);
            let help = match (nodes.iter().any(is_ready), node.has_volume(name)) {
                (true, false) => format!("`volume move` to {here}{from} moves it with its data"),
                (true, true) if is_empty_and_unbound(view, name, node) => format!(
                    "`volume rm` on {here} removes its empty copy; `volume move` to {here}{from} then moves the volume with its data"
                ),
                (true, true) => {
                    format!("{bind} leaves the data on {owners} behind, and starts here on {substitute}")
                }
                (false, _) if nodes.iter().any(|id| view.newest_backup(name, *id).is_some()) => {
                    format!(
                        "wait for {owners}; if it is lost for good, use `volume restore` with --node {here}"
                    )
                }
                (false, _) => format!(
                    "wait for {owners}; if it is lost for good, first restore a backup here with `volume import`: \
                     {bind} gives up its data, and starts here on {substitute}"
                ),
            };
            let lacks = if node.has_volume(name) { "has another copy of" } else { "lacks" };
            Reason::new(format!("{lacks} volume {name}, which is on {owners}"), help)
        }
        Location::Apart(_) => Reason::new(
            format!("has the copy of volume {name} of another replica"),
            "add a node, on which this replica starts with a new copy",
        ),
        Location::Beside { volume: other, node: owner } => explain_beside(view, other, *owner),
        Location::New | Location::Files(_) => Reason::no_description(),
    }
}

fn explain_beside(view: &View, other: &str, owner: NodeId) -> Reason {
    let (other, owner) = (model::describe_binding(other), names(view, &[owner].into()));
    Reason::new(
        format!("lacks {other}, which the stack needs on one node with the new volumes of this service"),
        format!("let the task run on {owner}, or move that data first"),
    )
}

fn explain_directory(view: &View, path: &str, bound: &BTreeSet<NodeId>, node: &Node, bind: &str) -> Reason {
    let (here, owners) = (node.name(), names(view, bound));
    Reason::new(
        format!("lacks the data of directory {path}, which is on {owners}"),
        format!("keep the replica on {owners}, or stop it, copy the directory to {here}, and use {bind}"),
    )
}

fn explain_one_of_several(view: &View, name: &str, node: &Node) -> Reason {
    let here = node.name();
    if view.volume_binding(name).is_some() {
        // `volume bind` would also take the other copies from the replicas that are bound to them.
        Reason::new(
            format!("has one of several bound copies of volume {name}"),
            format!(
                "`--constraint-add node.hostname=={here}` chooses it, and leaves the data of the others unused"
            ),
        )
    } else if node.has_volume(name) {
        Reason::new(
            format!("has one of several copies of volume {name}"),
            format!("`volume bind` to {here} chooses it, and leaves the data of the others unused"),
        )
    } else {
        Reason::new(
            format!(
                "mounts volume {name} from another file system, while other nodes have local files in it"
            ),
            "add a constraint that excludes those nodes, which leaves their files unused",
        )
    }
}

fn is_empty_and_unbound(view: &View, name: &str, node: &Node) -> bool {
    node.volume(name).is_some_and(|volume| volume.content == VolumeContent::Empty)
        && view.volume_binding(name).is_none_or(|binding| !binding.copies.contains_key(&node.id))
}

/// Returns the flag that commands need to choose the copy of the replica among several bound ones.
fn source_flag(view: &View, volume: &VolumeRequirement) -> String {
    let own = match &volume.location {
        Location::Lost(node) => Some(*node),
        Location::Copies(nodes) => nodes.first().copied().filter(|_| nodes.len() == 1),
        Location::New
        | Location::Beside { .. }
        | Location::Apart(_)
        | Location::Mounted(_)
        | Location::Files(_)
        | Location::Ambiguous(_) => None,
    };
    let has_several = view.volume_binding(&volume.name).is_some_and(|binding| binding.copies.len() > 1);
    let own = own
        .filter(|_| has_several)
        .map(|id| view.node(id).map_or_else(|| id.to_string(), |node| node.name()));
    own.map(|node| format!(" with --from {node}")).unwrap_or_default()
}

/// Describes what a replica finds on a node to which it is bound by force.
fn substitute(view: &View, name: &str, node: &Node) -> String {
    let copy = view.volume_binding(name).and_then(|binding| binding.copies.get(&node.id));
    let user = copy.filter(|copy| !copy.is_lost(name, node)).and_then(|copy| copy.replica_names().next());
    let is_filled = |mount: &model::Mount| mount.source == name && mount.initial_archive().is_some();
    match (user, node.volume(name).map(|volume| volume.content)) {
        (Some(user), _) => format!("the copy of {user}, as a second writer"),
        (None, Some(VolumeContent::Files | VolumeContent::Mounted)) => "the files that it has now".to_owned(),
        (None, None) if view.services().any(|service| service.spec.mounts().any(is_filled)) => {
            "a new volume with the project files of its first deployment".to_owned()
        }
        (None, Some(VolumeContent::Empty) | None) => "an empty volume".to_owned(),
    }
}

fn names(view: &View, nodes: &BTreeSet<NodeId>) -> String {
    let names: Vec<String> =
        nodes.iter().filter_map(|id| view.node(*id)).map(|node| view.describe_node(node)).collect();
    names.join(", ")
}
