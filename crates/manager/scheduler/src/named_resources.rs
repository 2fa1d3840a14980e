//! Assignment of named generic resources, each of which belongs to at most one task.

use std::collections::{BTreeMap, BTreeSet};

use model::{GenericResource, NodeId, TaskTemplate};
use store::View;

use crate::history;

/// The kind and name of a resource.
type ResourceName = (String, String);

/// The assigned named resources by node, for nodes on which any were requested.
#[derive(Debug, Default)]
pub(crate) struct NamedResources {
    assigned: BTreeMap<NodeId, BTreeSet<ResourceName>>,
}

impl NamedResources {
    /// Assigns the generic resources that a spec reserves to a task on a node: named resources if the node has such,
    /// or else a number.
    pub(crate) fn assign(&mut self, view: &View, node: NodeId, spec: &TaskTemplate) -> Vec<GenericResource> {
        let reserved =
            spec.task.reservations().map(|reservations| reservations.generic.as_slice()).unwrap_or_default();
        if reserved.is_empty() {
            return Vec::new();
        }
        let Some(description) = view.node(node).and_then(|node| node.description.as_deref()) else {
            return Vec::new();
        };
        let used = self.assigned.entry(node).or_insert_with(|| assigned_on(view, node));
        let (mut assigned, counted): (Vec<_>, Vec<_>) =
            reserved.iter().cloned().partition(GenericResource::is_named);
        used.extend(assigned.iter().filter_map(named));
        for (kind, count) in counted.iter().map(GenericResource::amount) {
            let mut names = description
                .generic
                .iter()
                .filter_map(named)
                .filter(|(resource_kind, _)| resource_kind == kind)
                .peekable();
            if names.peek().is_none() {
                assigned.push(GenericResource::Discrete { kind: kind.to_owned(), value: count });
                continue;
            }
            let free = names.filter(|name| !used.contains(name)).take(usize::try_from(count).unwrap_or(0));
            for (kind, value) in free.collect::<Vec<_>>() {
                used.insert((kind.clone(), value.clone()));
                assigned.push(GenericResource::Named { kind, value });
            }
        }
        assigned
    }
}

fn assigned_on(view: &View, node: NodeId) -> BTreeSet<ResourceName> {
    let tasks = view.tasks_on_node(node).filter(|task| history::holds_resources(task));
    tasks.flat_map(|task| task.generic.iter().filter_map(named)).collect()
}

fn named(resource: &GenericResource) -> Option<ResourceName> {
    match resource {
        GenericResource::Named { kind, value } => Some((kind.clone(), value.clone())),
        GenericResource::Discrete { .. } => None,
    }
}
