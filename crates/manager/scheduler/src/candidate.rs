//! Candidate nodes, including the tasks assigned in the current pass.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use model::{GenericResource, Node, NodeId, Reservations, ReservedResources, TaskId};

use crate::request::{HostPort, ResourceRequest};

/// A candidate node, including the tasks assigned in the current pass.
#[derive(Debug)]
pub(crate) struct Candidate {
    pub(crate) id: NodeId,
    pub(crate) node: Arc<Node>,
    /// The number of active tasks.
    pub(crate) active: u32,
    /// The number of active tasks of the service being scheduled.
    pub(crate) service_tasks: u32,
    /// The number of these that stop once their replacements run.
    pub(crate) replaced_tasks: u32,
    /// The number of recent failures of the spec being scheduled.
    pub(crate) failures: u32,
    /// The resources used by the node's tasks; only computed if a request needs them.
    pub(crate) usage: Option<ResourceUsage>,
    /// Set if the node takes part in the scheduling of the current group.
    pub(crate) is_member: bool,
    /// The number of active tasks under which the node is indexed while it takes no part.
    pub(crate) indexed_load: u32,
}

/// The resources used by the tasks of a node.
#[derive(Debug, Default)]
pub(crate) struct ResourceUsage {
    reserved: ReservedResources,
    host_ports: BTreeSet<HostPort>,
    /// The reservations of ended tasks that are kept for a replacement or a rollback. The key is the pending replacement.
    /// A rollback has no task yet, so its key is the ended task.
    pub(crate) claims: BTreeMap<TaskId, Reservations>,
}

impl ResourceUsage {
    /// Keeps reservations for a pending task, unless other tasks have got them.
    pub(crate) fn add_claim(&mut self, node: &Node, task: TaskId, reservations: Reservations) {
        if node.description.as_ref().is_some_and(|node| self.with_claims().can_fit(node, &reservations)) {
            self.claims.insert(task, reservations);
        }
    }

    fn with_claims(&self) -> Cow<'_, ReservedResources> {
        let mut reserved = Cow::Borrowed(&self.reserved);
        self.claims.values().for_each(|claim| reserved.to_mut().add(claim));
        reserved
    }

    pub(crate) fn add(&mut self, request: &ResourceRequest) {
        self.reserved.add(&request.reservations);
        self.host_ports.extend(request.host_ports.iter().copied());
    }

    pub(crate) fn add_names(&mut self, assigned: &[GenericResource]) {
        self.reserved.add_names(assigned);
    }
}

impl Candidate {
    /// Creates a candidate with this number of active tasks, which takes part in no group yet.
    pub(crate) fn new(node: Arc<Node>, active: u32) -> Self {
        let id = node.id;
        Self {
            id,
            node,
            active,
            service_tasks: 0,
            replaced_tasks: 0,
            failures: 0,
            usage: None,
            is_member: false,
            indexed_load: active,
        }
    }

    /// Returns the number of the service's tasks that count for spreading.
    pub(crate) fn staying_tasks(&self) -> u32 {
        self.service_tasks.saturating_sub(self.replaced_tasks)
    }

    /// Returns `true` if the node has enough free resources. A node without a description has none.
    pub(crate) fn has_enough(&self, request: &ResourceRequest) -> bool {
        let (Some(node), Some(usage)) = (&self.node.description, &self.usage) else { return false };
        usage.with_claims().can_fit(node, &request.reservations)
    }

    /// Returns the resources of which the node has not enough. The result is empty for a node without a description.
    pub(crate) fn shortages(&self, request: &ResourceRequest) -> Vec<Shortage> {
        let (Some(node), Some(usage)) = (&self.node.description, &self.usage) else { return Vec::new() };
        let (requested, used) = (&request.reservations, usage.with_claims());
        let cpus = Shortage::of("CPUs", Unit::NanoCpus, requested.nano_cpus, used.nano_cpus, node.nano_cpus);
        let memory =
            Shortage::of("memory", Unit::Bytes, requested.memory_bytes, used.memory_bytes, node.memory_bytes);
        let named = requested.generic.iter().filter_map(|item| {
            let GenericResource::Named { kind, value } = item else { return None };
            let (used, total) = (!used.is_free(node, item), node.generic.contains(item));
            Some(Shortage::of(&format!("{kind}={value}"), Unit::Count, 1, used.into(), total.into()))
        });
        let generic = requested.generic_counts().into_iter().map(|(kind, requested)| {
            let total = GenericResource::total(&node.generic, kind);
            let used = used.generic.get(kind).copied().unwrap_or(0);
            let [requested, used, total] =
                [requested, used, total].map(|count| u64::try_from(count).unwrap_or(0));
            Shortage::of(kind, Unit::Count, requested, used, total)
        });
        [cpus, memory]
            .into_iter()
            .chain(generic)
            .chain(named)
            .filter(|shortage| shortage.requested > shortage.free)
            .collect()
    }

    /// Returns `true` if none of the host ports is used by a task on the node.
    pub(crate) fn has_ports_free(&self, ports: &[HostPort]) -> bool {
        self.usage.as_ref().is_some_and(|usage| ports.iter().all(|port| !usage.host_ports.contains(port)))
    }

    /// Adds a task that was assigned to the node.
    pub(crate) fn add_task(&mut self, request: &ResourceRequest) {
        self.active += 1;
        self.service_tasks += 1;
        if let Some(usage) = &mut self.usage {
            usage.add(request);
        }
    }
}

/// A resource of which a node has less free than requested.
#[derive(Debug)]
pub(crate) struct Shortage {
    resource: String,
    unit: Unit,
    requested: u64,
    free: u64,
    total: u64,
}

#[derive(Debug, Clone, Copy)]
enum Unit {
    NanoCpus,
    Bytes,
    Count,
}

impl Shortage {
    /// Returns the flag with which users reserve the resource.
    pub(crate) fn flag(&self) -> &'static str {
        match self.unit {
            Unit::NanoCpus => "--reserve-cpu",
            Unit::Bytes => "--reserve-memory",
            Unit::Count => "--generic-resource",
        }
    }

    fn of(resource: &str, unit: Unit, requested: u64, used: u64, total: u64) -> Self {
        Self { resource: resource.to_owned(), unit, requested, free: total.saturating_sub(used), total }
    }
}

/// Shows the free and the requested amount.
impl fmt::Display for Shortage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let format_value = |amount: u64| match self.unit {
            Unit::NanoCpus => format_amount(amount, 1_000_000_000, ""),
            Unit::Bytes => format_memory(amount),
            Unit::Count => amount.to_string(),
        };
        let (free, total, requested) =
            (format_value(self.free), format_value(self.total), format_value(self.requested));
        write!(f, "{free} of {total} {} free ({requested} asked for)", self.resource)
    }
}

fn format_memory(bytes: u64) -> String {
    let units = [(1 << 40, "TiB"), (1 << 30, "GiB"), (1 << 20, "MiB")];
    let unit = units.into_iter().find(|(size, _)| bytes >= *size);
    unit.map_or_else(|| format!("{bytes}B"), |(size, name)| format_amount(bytes, size, name))
}

/// Formats an amount in units, truncated to two decimals.
fn format_amount(amount: u64, unit: u64, name: &str) -> String {
    let hundredths = u128::from(amount) * 100 / u128::from(unit);
    let digits = format!("{}.{:02}", hundredths / 100, hundredths % 100);
    format!("{}{name}", digits.trim_end_matches('0').trim_end_matches('.'))
}
