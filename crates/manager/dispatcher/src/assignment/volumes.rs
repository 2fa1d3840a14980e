//! The volumes that a node must not take for unused.

use model::{Labels, NodeId};
use store::View;

/// Returns the volumes of a node that existing services are bound to, with the names of these.
pub(super) fn bound_on(view: &View, node: NodeId) -> Labels {
    let exists = |name: &&str| view.service_by_name(name).is_some_and(|service| service.spec.binds_volumes());
    let bound = view.volume_bindings().filter_map(|binding| {
        let services = binding.copies.get(&node)?.replicas.keys().map(String::as_str).filter(exists);
        Some((binding.name.clone(), services.collect::<Vec<_>>().join(", ")))
    });
    bound.filter(|(_, services)| !services.is_empty()).collect()
}
