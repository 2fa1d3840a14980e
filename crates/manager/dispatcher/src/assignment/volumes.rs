//! The volumes that a node must not take for unused.

use std::collections::{BTreeMap, BTreeSet};

use model::{Labels, Node};
use store::View;

/// Returns the volumes of a node that existing services use or would use, with the names of these.
pub(super) fn bound_on(view: &View, node: &Node) -> Labels {
    let volumes = node.description.iter().flat_map(|description| description.volumes.local());
    let mut users: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for volume in volumes {
        let replicas = match view.volume_binding(&volume.name).map(|binding| binding.copies.get(&node.id)) {
            // Replicas use another copy.
            Some(None) => continue,
            copy => copy.flatten().into_iter().flat_map(|copy| copy.replicas.keys()),
        };
        let exists =
            |name: &&str| view.service_by_name(name).is_some_and(|service| service.spec.binds_volumes());
        users.insert(&volume.name, replicas.map(String::as_str).filter(exists).collect());
    }
    // A service is among the replicas of a binding only after its first task.
    let has_volumes = !users.is_empty();
    for spec in view
        .services()
        .take_while(|_| has_volumes)
        .map(|service| &service.spec)
        .filter(|spec| spec.binds_volumes())
    {
        for mount in spec.task.container.mounts.iter().filter(|mount| mount.is_local_volume()) {
            if let Some(services) = users.get_mut(mount.source.as_str()) {
                services.insert(&spec.name);
            }
        }
    }
    let used = users.into_iter().filter(|(_, services)| !services.is_empty());
    used.map(|(volume, services)| (volume.to_owned(), Vec::from_iter(services).join(", "))).collect()
}
