//! Secondary indexes.

use std::sync::Arc;

use image_reference::RepositoryName;
use model::{
    ManifestReference, ManifestReferenceId, Network, NetworkId, NodeId, Secret, SecretId, SecretKind,
    Service, ServiceId, SpecVersion, Task, TaskId, TaskState, TaskTemplate, TaskTemplateId, Timestamp,
};

use crate::address_index::AddressIndex;
use crate::load::{self, Loads};
use crate::name_index::NameIndex;
use crate::node_index::NodeIndex;
use crate::reference_index::ReferenceIndex;
use crate::service_index::ServiceIndex;
use crate::table::Set;
use crate::tasks_by_node::{NodeTaskChanges, TasksByNode};

/// All secondary indexes of a view.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Indexes {
    /// Tasks that failed on a node.
    failures: Set<(TaskTemplateId, Timestamp, TaskId)>,
    services_by_name: Set<(Arc<str>, ServiceId)>,
    services_awaiting_dependencies: Set<ServiceId>,
    services_by_stack: Set<(Arc<str>, ServiceId)>,
    templates_by_service_name: Set<(Arc<str>, TaskTemplateId)>,
    networks_by_name: Set<(Arc<str>, NetworkId)>,
    ingress: Set<NetworkId>,
    pub(crate) unallocated_networks: Set<NetworkId>,
    pub(crate) networks_with_attachments: Set<NetworkId>,
    secrets_by_name: Set<(SecretKind, Arc<str>, SecretId)>,
    manifest_references: Set<(RepositoryName, ManifestReferenceId)>,
    pub(crate) tasks_by_node: TasksByNode,
    pub(crate) loads: Loads,
    pub(crate) nodes: NodeIndex,
    pub(crate) references: ReferenceIndex,
    pub(crate) addresses: AddressIndex,
    pub(crate) services: ServiceIndex,
    pub(crate) names: NameIndex,
}

/// The attributes of a task that are indexed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) struct IndexedTask {
    pub(crate) id: TaskId,
    pub(crate) service: ServiceId,
    pub(crate) node: Option<NodeId>,
    /// Counts towards the load of its node.
    pub(crate) is_load: bool,
    /// Counts as an active task of its service on its node: the node accepted it, and it should keep running.
    pub(crate) is_active: bool,
    pub(crate) failure: Option<(TaskTemplateId, Timestamp)>,
}

impl IndexedTask {
    pub(crate) fn of(task: &Task) -> Self {
        let is_load = load::is_counted(task);
        let inherited = task.node_failures.first().filter(|_| task.is_live());
        let failed_at = match task.node {
            Some(_) if task.has_failed() => Some(task.status.at),
            Some(_) => inherited.map(|failures| failures.last_at),
            None => inherited.map(|_| Timestamp(i64::MAX)),
        };
        Self {
            id: task.id,
            service: task.service,
            node: task.node,
            is_load,
            is_active: is_load && task.status.state >= TaskState::Assigned,
            failure: failed_at.map(|time| (task.template_id(), time)),
        }
    }
}

impl Indexes {
    /// Updates the indexes for a task that was written or removed. The indexes by node are updated later, for many
    /// tasks at once.
    pub(crate) fn update_task(
        &mut self,
        before: Option<IndexedTask>,
        after: Option<IndexedTask>,
        node_changes: &mut NodeTaskChanges,
    ) {
        if before == after {
            return;
        }
        let failure = |task: IndexedTask| task.failure.map(|(spec, at)| (spec, at, task.id));
        replace_entry(&mut self.failures, before.and_then(failure), after.and_then(failure));
        node_changes.add(before, -1);
        node_changes.add(after, 1);
    }

    /// Updates the indexes by node.
    pub(crate) fn update_nodes(&mut self, node_changes: NodeTaskChanges) {
        let node_changes = node_changes.by_node();
        for of_node in node_changes.chunk_by(|a, b| a.node == b.node) {
            self.tasks_by_node.apply(of_node[0].node, of_node);
            let loads = of_node.iter().filter(|step| step.is_load).map(|step| step.delta);
            self.loads.add(of_node[0].node, loads.sum());
        }
    }

    /// Updates the indexes for a service that was written or removed.
    pub(crate) fn update_service(&mut self, before: Option<&Service>, after: Option<&Service>) {
        let name = |service: &Service| (fold_case(&service.spec.name), service.id);
        let waiting_id = |service: &Service| service.is_blocked().then_some(service.id);
        let stack = |service: &Service| Some((Arc::from(service.requested_spec().stack()?), service.id));
        self.addresses.update_service(before, after);
        self.services.update(before, after);
        self.names.update(before, after);
        self.references.update(before, after);
        replace_entry(&mut self.services_by_stack, before.and_then(stack), after.and_then(stack));
        replace_entry(&mut self.services_by_name, before.map(name), after.map(name));
        replace_entry(
            &mut self.services_awaiting_dependencies,
            before.and_then(waiting_id),
            after.and_then(waiting_id),
        );
    }

    /// Updates the indexes for a task template that was written or removed.
    pub(crate) fn update_template(&mut self, before: Option<&TaskTemplate>, after: Option<&TaskTemplate>) {
        let name = |template: &TaskTemplate| (Arc::from(template.service_name.as_str()), template.id);
        replace_entry(&mut self.templates_by_service_name, before.map(name), after.map(name));
    }

    /// Updates the indexes for a network that was written or removed.
    pub(crate) fn update_network(&mut self, before: Option<&Network>, after: Option<&Network>) {
        let name = |network: &Network| (fold_case(&network.spec.name), network.id);
        let ingress = |network: &Network| network.spec.ingress.then_some(network.id);
        let unallocated = |network: &Network| {
            (network.spec.is_overlay() && (network.subnet.is_none() || network.vni.is_none()))
                .then_some(network.id)
        };
        let attached = |network: &Network| (!network.attachments.is_empty()).then_some(network.id);
        replace_entry(
            &mut self.unallocated_networks,
            before.and_then(unallocated),
            after.and_then(unallocated),
        );
        replace_entry(
            &mut self.networks_with_attachments,
            before.and_then(attached),
            after.and_then(attached),
        );
        replace_entry(&mut self.networks_by_name, before.map(name), after.map(name));
        replace_entry(&mut self.ingress, before.and_then(ingress), after.and_then(ingress));
    }

    /// Updates the indexes for a secret or config that was written or removed.
    pub(crate) fn update_secret(&mut self, before: Option<&Secret>, after: Option<&Secret>) {
        let name = |secret: &Secret| (secret.kind, fold_case(&secret.spec.name), secret.id);
        replace_entry(&mut self.secrets_by_name, before.map(name), after.map(name));
    }

    /// Updates the indexes for a manifest reference that was written. Its repository never changes.
    pub(crate) fn add_manifest_reference(&mut self, reference: &ManifestReference) {
        self.manifest_references.insert((reference.repository.clone(), reference.id));
    }

    /// Updates the indexes for a manifest reference that was removed.
    pub(crate) fn remove_manifest_reference(&mut self, reference: &ManifestReference) {
        self.manifest_references.remove(&(reference.repository.clone(), reference.id));
    }

    pub(crate) fn failures(&self, spec: TaskTemplateId, since: Timestamp) -> impl Iterator<Item = TaskId> {
        let all =
            (spec, since, TaskId::from_bits(0))..=(spec, Timestamp(i64::MAX), TaskId::from_bits(u128::MAX));
        self.failures.range(all).map(|(.., task)| *task)
    }

    pub(crate) fn service_by_name(&self, name: &str) -> Option<ServiceId> {
        let name = fold_case(name);
        let first = (Arc::clone(&name), ServiceId::from_bits(0));
        let last = (name, ServiceId::from_bits(u128::MAX));
        self.services_by_name.range(first..=last).next().map(|(_, id)| *id)
    }

    pub(crate) fn services_awaiting_dependencies(&self) -> impl Iterator<Item = ServiceId> {
        self.services_awaiting_dependencies.iter().copied()
    }

    pub(crate) fn services_of_stack(&self, stack: Arc<str>) -> impl Iterator<Item = ServiceId> {
        let entry = |bits| (Arc::clone(&stack), ServiceId::from_bits(bits));
        self.services_by_stack.range(entry(0)..=entry(u128::MAX)).map(|(_, id)| *id)
    }

    pub(crate) fn templates_by_service_name(&self, name: Arc<str>) -> impl Iterator<Item = TaskTemplateId> {
        let id = |bits, version| TaskTemplateId {
            service: ServiceId::from_bits(bits),
            version: SpecVersion(version),
        };
        let range = (Arc::clone(&name), id(0, 0))..=(name, id(u128::MAX, u32::MAX));
        self.templates_by_service_name.range(range).map(|(_, id)| *id)
    }

    pub(crate) fn network_by_name(&self, name: &str) -> Option<NetworkId> {
        let name = fold_case(name);
        let first = (Arc::clone(&name), NetworkId::from_bits(0));
        let last = (name, NetworkId::from_bits(u128::MAX));
        self.networks_by_name.range(first..=last).next().map(|(_, id)| *id)
    }

    pub(crate) fn secret_by_name(&self, kind: SecretKind, name: &str) -> Option<SecretId> {
        let name = fold_case(name);
        let first = (kind, Arc::clone(&name), SecretId::from_bits(0));
        let last = (kind, name, SecretId::from_bits(u128::MAX));
        self.secrets_by_name.range(first..=last).next().map(|(.., id)| *id)
    }

    /// Returns the manifest references of a repository.
    pub(crate) fn manifest_references(
        &self,
        repository: &RepositoryName,
    ) -> impl Iterator<Item = ManifestReferenceId> {
        let entry = |bits| (repository.clone(), ManifestReferenceId::from_bits(bits));
        self.manifest_references.range(entry(0)..=entry(u128::MAX)).map(|(_, id)| *id)
    }

    /// Returns the names of all repositories, ordered.
    pub(crate) fn repositories(&self) -> impl Iterator<Item = &RepositoryName> {
        let first = self.manifest_references.first();
        // Each step skips the other references of the repository.
        std::iter::successors(first, |(name, _)| {
            let last = (name.clone(), ManifestReferenceId::from_bits(u128::MAX));
            self.manifest_references.after(&last)
        })
        .map(|(name, _)| name)
    }

    pub(crate) fn ingress(&self) -> Option<NetworkId> {
        self.ingress.first().copied()
    }
}

/// Returns the lower-case name, since names are compared case-insensitively as in Swarm.
fn fold_case(name: &str) -> Arc<str> {
    name.to_lowercase().into()
}

/// Replaces an index entry. If it is unchanged, as with most task updates, this costs nothing.
fn replace_entry<K: Ord + Clone>(set: &mut Set<K>, before: Option<K>, after: Option<K>) {
    if before == after {
        return;
    }
    if let Some(before) = before {
        set.remove(&before);
    }
    if let Some(after) = after {
        set.insert(after);
    }
}
