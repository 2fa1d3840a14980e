//! Volumes of which several nodes have a copy, although replicas use only one.

use std::collections::{BTreeMap, BTreeSet};

use model::{Mode, Node, NodeState, Service, VolumeBinding, VolumeContent};
use store::View;

use crate::explanation::Finding;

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
        let name = &self.name;
        format!(
            "`drover volume rm {name}` on a node deletes its copy; `drover volume bind {name} NODE` chooses one, and \
             leaves the data of the others unused"
        )
    }
}

/// Returns the volumes of services with several copies, by name. Copies that exist by design are left out: those of
/// the replicas of one service, of global services, and of services with a volume per node.
pub fn duplicate_volumes(view: &View) -> Vec<DuplicateVolume> {
    let mut names: BTreeSet<String> = view.volume_bindings().map(|binding| binding.name.clone()).collect();
    names.extend(view.services().flat_map(|service| bound_names(view, service)));
    duplicates(view, &names)
}

/// Returns a finding for each volume of the service that has several copies.
pub(crate) fn findings(view: &View, service: &Service) -> Vec<Finding> {
    let finding = |volume: DuplicateVolume| Finding {
        tasks: Vec::new(),
        state: "duplicate volume",
        since: view.volume_binding(&volume.name).map_or(service.meta, |binding| binding.meta).created_at,
        reason: volume.reason(),
        help: volume.help(),
        nodes: Vec::new(),
    };
    duplicates(view, &bound_names(view, service)).into_iter().map(finding).collect()
}

/// Returns the names of the volumes that the slots of a service use, or would use first.
fn bound_names(view: &View, service: &Service) -> BTreeSet<String> {
    let Some(spec) = view.template(service.template_id()).filter(|_| service.spec.binds_volumes()) else {
        return BTreeSet::new();
    };
    let slots: BTreeSet<u32> = view.tasks_of_service(service.id).map(|task| task.slot).chain([1]).collect();
    slots.into_iter().flat_map(|slot| scheduler::bound_volume_names(spec, slot)).collect()
}

fn duplicates(view: &View, names: &BTreeSet<String>) -> Vec<DuplicateVolume> {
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
    let is_per_node = users().any(|service| !service.spec.binds_volumes());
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
