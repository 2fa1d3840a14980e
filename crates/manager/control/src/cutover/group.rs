//! The copies that have to be on one node, and the nodes that accept their replicas.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::{NodeId, Replicas, Service, TaskTemplate, TaskTemplateId, Timestamp};
use safety::node_name;
use store::View;

/// The bound copies and host directories of a node that share replicas, transitively.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Group {
    pub names: BTreeSet<String>,
    /// Names of services, with slots.
    pub replicas: BTreeSet<(String, u32)>,
}

impl Group {
    /// Returns the group of a copy. Only existing services count, with the mounts that they have now.
    pub(crate) fn of(view: &View, name: &str, node: NodeId) -> Self {
        let (mut group, mut queue) = (Self::default(), vec![name.to_owned()]);
        while let Some(name) = queue.pop() {
            if let Some(copy) = view.volume_binding(&name).and_then(|binding| binding.copies.get(&node))
                && group.names.insert(name.clone())
            {
                queue.extend(group.add_users(view, &name, &copy.replicas));
            }
        }
        group
    }

    /// Adds those of the replicas that mount a volume, and returns the names of all their bindings.
    pub(crate) fn add_users(&mut self, view: &View, name: &str, replicas: &Replicas) -> Vec<String> {
        let mut found = Vec::new();
        for (service, slots) in replicas {
            let Some((service, spec)) = find_service(view, service) else { continue };
            for &slot in slots {
                let names = scheduler::binding_names(view, &service.spec, spec, slot);
                if names.iter().any(|other| other == name) {
                    self.replicas.insert((service.spec.name.clone(), slot));
                    found.extend(names);
                }
            }
        }
        found
    }

    /// Returns the nodes on which a replica could not run, with the reasons.
    pub(crate) fn refusals(&self, view: &View, now: Timestamp) -> BTreeMap<NodeId, String> {
        let slots: BTreeMap<&str, u32> =
            self.replicas.iter().map(|(name, slot)| (name.as_str(), *slot)).collect();
        let mut reasons = BTreeMap::new();
        for (service, slot) in slots {
            let Some((_, spec)) = find_service(view, service) else { continue };
            for refused in scheduler::destination_refusals(view, spec, slot, now) {
                let (node, reason, help) = (node_name(view, refused.node), refused.reason, refused.help);
                reasons.insert(
                    refused.node,
                    format!("service {service} cannot run on node {node}, which {reason}: {help}"),
                );
            }
        }
        reasons
    }
}

pub(super) fn find_service<'a>(
    view: &'a View,
    name: &str,
) -> Option<(&'a Arc<Service>, &'a Arc<TaskTemplate>)> {
    let service = view.service_by_name(name).filter(|service| view.binds_replicas(&service.spec))?;
    Some((service, view.template(TaskTemplateId { service: service.id, version: service.spec_version })?))
}
