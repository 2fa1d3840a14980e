//! Immutable snapshots of the cluster state.

use std::ops::Deref;
use std::sync::Arc;

use image_reference::RepositoryName;
use model::{
    BackupRecord, BackupRecordId, Certificate, CertificateId, Cluster, ClusterId, ImageTag, ImageTagId,
    ManifestReference, ManifestReferenceId, Network, NetworkId, Node, NodeId, NodeState, Secret, SecretId,
    SecretKind, Service, ServiceId, SpecVersion, StackRecord, StackRecordId, Standby, StandbyId, Task,
    TaskId, TaskTemplate, TaskTemplateId, Timestamp, VolumeBinding, VolumeBindingId, VolumeOperation,
    VolumeOperationId,
};

use crate::index::Indexes;
use crate::kept_images::KeptImages;
use crate::releases::Releases;
use crate::revisions::Revisions;
use crate::secrets::Secrets;
use crate::table::Table;
use crate::tasks::Tasks;
use crate::{Key, Object};

/// An immutable snapshot of all objects. Clones share all data, so that cloning has a constant cost.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct View {
    pub(crate) index: u64,
    pub(crate) tables: Arc<Tables>,
}

thread_safe::declare!(View { index, tables });

impl Deref for View {
    type Target = Tables;

    fn deref(&self) -> &Tables {
        &self.tables
    }
}

/// The tables and indexes of a view. Each has a reference count, so they are cloned only for a write.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Tables {
    pub(crate) clusters: Table<ClusterId, Cluster>,
    pub(crate) nodes: Table<NodeId, Node>,
    pub(crate) services: Table<ServiceId, Service>,
    pub(crate) specs: Table<TaskTemplateId, TaskTemplate>,
    pub(crate) tasks: Tasks,
    pub(crate) networks: Table<NetworkId, Network>,
    pub(crate) secrets: Secrets,
    pub(crate) image_tags: Table<ImageTagId, ImageTag>,
    pub(crate) manifest_references: Table<ManifestReferenceId, ManifestReference>,
    pub(crate) stack_records: Table<StackRecordId, StackRecord>,
    pub(crate) backup_records: Table<BackupRecordId, BackupRecord>,
    pub(crate) volume_operations: Table<VolumeOperationId, VolumeOperation>,
    pub(crate) standbys: Table<StandbyId, Standby>,
    pub(crate) certificates: Table<CertificateId, Certificate>,
    pub(crate) volume_bindings: Table<VolumeBindingId, VolumeBinding>,
    pub(crate) kept_images: KeptImages,
    pub(crate) releases: Releases,
    pub(crate) revisions: Revisions,
    pub(crate) indexes: Indexes,
}

thread_safe::declare!(Tables {
    clusters,
    nodes,
    services,
    specs,
    tasks,
    networks,
    secrets,
    manifest_references,
    image_tags,
    stack_records,
    backup_records,
    volume_operations,
    standbys,
    certificates,
    volume_bindings,
    kept_images,
    revisions,
    releases,
    indexes
});

impl View {
    /// Returns the index of the last log entry that was applied.
    pub fn index(&self) -> u64 {
        self.index
    }

    /// Returns the cluster object, if it exists.
    pub fn cluster(&self) -> Option<&Arc<Cluster>> {
        self.clusters.first()
    }

    /// Returns the node with this id.
    pub fn node(&self, id: NodeId) -> Option<&Arc<Node>> {
        self.nodes.get(&id)
    }

    /// Returns `true` if the node exists and is not `Down`.
    pub fn is_node_up(&self, id: NodeId) -> bool {
        self.node(id).is_some_and(|node| node.status.state != NodeState::Down)
    }

    /// Returns the service with this id.
    pub fn service(&self, id: ServiceId) -> Option<&Arc<Service>> {
        self.services.get(&id)
    }

    /// Returns the spec with this id.
    pub fn template(&self, id: TaskTemplateId) -> Option<&Arc<TaskTemplate>> {
        self.specs.get(&id)
    }

    /// Returns the task with this id.
    pub fn task(&self, id: TaskId) -> Option<&Arc<Task>> {
        self.tasks.get(id)
    }

    /// Returns the task at this position, which is faster than by its id.
    pub fn task_by_key(&self, key: &crate::TaskKey) -> Option<&Arc<Task>> {
        self.tasks.get_by_key(key)
    }

    /// Returns the network with this id.
    pub fn network(&self, id: NetworkId) -> Option<&Arc<Network>> {
        self.networks.get(&id)
    }

    /// Returns the secret or config with this id.
    pub fn secret(&self, id: SecretId) -> Option<&Arc<Secret>> {
        self.secrets.get(&id)
    }

    /// Returns the manifest reference with this id.
    pub fn manifest_reference(&self, id: ManifestReferenceId) -> Option<&Arc<ManifestReference>> {
        self.manifest_references.get(&id)
    }

    /// Returns the certificate with this id.
    pub fn certificate(&self, id: CertificateId) -> Option<&Arc<Certificate>> {
        self.certificates.get(&id)
    }

    /// Returns the stored record of a stack.
    pub fn stack_record(&self, stack: &str) -> Option<&Arc<StackRecord>> {
        self.stack_records.get(&StackRecordId::of_stack(stack))
    }

    /// Returns the records of all stacks, ordered by id.
    pub fn stack_records(&self) -> impl Iterator<Item = &Arc<StackRecord>> {
        self.stack_records.rows()
    }

    /// Returns all certificates, ordered by id.
    pub fn certificates(&self) -> impl Iterator<Item = &Arc<Certificate>> {
        self.certificates.rows()
    }

    /// Returns the binding of the volume with this name.
    pub fn volume_binding(&self, name: &str) -> Option<&Arc<VolumeBinding>> {
        self.volume_bindings.get(&VolumeBindingId::of_name(name))
    }

    /// Returns all volume bindings, ordered by id.
    pub fn volume_bindings(&self) -> impl Iterator<Item = &Arc<VolumeBinding>> {
        self.volume_bindings.rows()
    }

    /// Returns the volume operation with this id.
    pub fn volume_operation(&self, id: VolumeOperationId) -> Option<&Arc<VolumeOperation>> {
        self.volume_operations.get(&id)
    }

    /// Returns all volume operations, ordered by id.
    pub fn volume_operations(&self) -> impl Iterator<Item = &Arc<VolumeOperation>> {
        self.volume_operations.rows()
    }

    /// Returns `true` while a removed stack returns, so that it may lack services and data.
    pub fn is_stack_being_restored(&self, stack: &str) -> bool {
        self.volume_operations().any(|operation| {
            operation.outcome.is_none()
                && matches!(&operation.action, model::VolumeAction::RestoreStack { name, .. } if name == stack)
        })
    }

    /// Returns the ACME settings, unless they are invalid.
    pub fn acme_settings(&self) -> Option<&model::AcmeSettings> {
        self.cluster()?.spec.labels.extensions().acme.as_ref()
    }

    /// Returns the names whose address records follow the nodes.
    pub fn dns_names(&self) -> impl Iterator<Item = (&String, &model::DnsName)> {
        self.cluster().into_iter().flat_map(|cluster| &cluster.dns_names)
    }

    /// Returns `true` for a secret with credentials of the cluster: one that the ACME settings or a DNS name use.
    pub fn is_cluster_secret(&self, secret: &Secret) -> bool {
        let of_acme = self.acme_settings().into_iter().flat_map(model::AcmeSettings::secrets);
        let mut names = of_acme.chain(self.dns_names().map(|(_, name)| &name.secret));
        secret.kind == SecretKind::Secret && names.any(|name| *name == secret.spec.name)
    }

    /// Returns the secret that a route of a service names.
    pub fn route_secret(&self, spec: &model::ServiceSpec, name: &str) -> Option<&Arc<Secret>> {
        spec.secret_names(name).find_map(|name| self.secret_by_name(SecretKind::Secret, &name))
    }

    /// Returns the secrets with the certificates of a service, by their names in its labels.
    pub fn route_secrets<'a>(
        &'a self,
        spec: &'a model::ServiceSpec,
    ) -> impl Iterator<Item = (&'a str, &'a Arc<Secret>)> {
        spec.certificate_secret_names().filter_map(|name| Some((name, self.route_secret(spec, name)?)))
    }

    /// Returns the object with this key.
    pub fn get(&self, key: Key) -> Option<Object> {
        match key {
            Key::Cluster(id) => self.clusters.get(&id).map(|object| Object::Cluster(Arc::clone(object))),
            Key::Node(id) => self.nodes.get(&id).map(|object| Object::Node(Arc::clone(object))),
            Key::Service(id) => self.services.get(&id).map(|object| Object::Service(Arc::clone(object))),
            Key::TaskTemplate(id) => {
                self.specs.get(&id).map(|object| Object::TaskTemplate(Arc::clone(object)))
            }
            Key::Task(id) => self.tasks.get(id).map(|object| Object::Task(Arc::clone(object))),
            Key::Network(id) => self.networks.get(&id).map(|object| Object::Network(Arc::clone(object))),
            Key::Secret(id) => self.secrets.get(&id).map(|object| Object::Secret(Arc::clone(object))),
            Key::Release(id) => self.release(id).cloned().map(Object::Release),
            Key::KeptImage(id) => self.kept_image_by_id(id).cloned().map(Object::KeptImage),
            Key::Revision(id) => self.revision(id).cloned().map(Object::Revision),
            Key::StackRecord(id) => self.stack_records.get(&id).cloned().map(Object::StackRecord),
            Key::BackupRecord(id) => self.backup_records.get(&id).cloned().map(Object::BackupRecord),
            Key::VolumeOperation(id) => self.volume_operations.get(&id).cloned().map(Object::VolumeOperation),
            Key::Standby(id) => self.standbys.get(&id).cloned().map(Object::Standby),
            Key::Certificate(id) => {
                self.certificates.get(&id).map(|object| Object::Certificate(Arc::clone(object)))
            }
            Key::VolumeBinding(id) => {
                self.volume_bindings.get(&id).map(|object| Object::VolumeBinding(Arc::clone(object)))
            }
            Key::ImageTag(id) => self.image_tags.get(&id).cloned().map(Object::ImageTag),
            Key::ManifestReference(id) => {
                self.manifest_references.get(&id).map(|object| Object::ManifestReference(Arc::clone(object)))
            }
        }
    }

    /// Returns all nodes, ordered by id.
    pub fn nodes(&self) -> impl Iterator<Item = &Arc<Node>> {
        self.nodes.rows()
    }

    /// Returns all nodes, beginning at this id and wrapping around.
    pub fn nodes_from(&self, first: NodeId) -> impl Iterator<Item = &Arc<Node>> {
        let earlier = self.nodes().take_while(move |node| node.id < first);
        self.nodes.range(first..=NodeId::from_bits(u128::MAX)).chain(earlier)
    }

    /// Returns the name of a node for messages, which tells a former entry from the host that has joined again.
    pub fn describe_node(&self, node: &Node) -> String {
        let has_rejoined =
            node.status.state == NodeState::Down && self.nodes().any(|other| node.has_rejoined_as(other));
        if has_rejoined { format!("the former {}", node.name()) } else { node.name() }
    }

    /// Returns `true` for the copy of a host directory that a task has used, and to which a service is still bound.
    pub fn is_directory_in_use(&self, name: &str, copy: &model::BoundCopy) -> bool {
        let mut services = copy.replicas.keys().filter_map(|service| self.service_by_name(service));
        copy.state != model::CopyState::Pending
            && services.any(|service| self.is_bound_to_directory(&service.spec, name))
    }

    /// Returns `true` if no node differs between the views. Nodes that they share are not visited.
    pub fn has_same_nodes(&self, other: &Self) -> bool {
        self.nodes == other.nodes
    }

    /// Returns the ids of all nodes, ordered.
    pub fn node_ids(&self) -> impl Iterator<Item = NodeId> {
        self.nodes.keys().copied()
    }

    /// Returns all services, ordered by id.
    pub fn services(&self) -> impl Iterator<Item = &Arc<Service>> {
        self.services.rows()
    }

    /// Returns all specs, ordered by service and version.
    pub fn templates(&self) -> impl Iterator<Item = &Arc<TaskTemplate>> {
        self.specs.rows()
    }

    /// Returns all tasks, ordered by service, slot and id.
    pub fn tasks(&self) -> impl Iterator<Item = &Arc<Task>> {
        self.tasks.rows()
    }

    /// Returns all networks, ordered by id.
    pub fn networks(&self) -> impl Iterator<Item = &Arc<Network>> {
        self.networks.rows()
    }

    /// Returns the overlay networks that lack a subnet or a VNI.
    pub fn unallocated_networks(&self) -> impl Iterator<Item = &Arc<Network>> {
        self.indexes.unallocated_networks.iter().filter_map(|id| self.network(*id))
    }

    /// Returns the networks to which standalone containers are attached.
    pub fn networks_with_attachments(&self) -> impl Iterator<Item = &Arc<Network>> {
        self.indexes.networks_with_attachments.iter().filter_map(|id| self.network(*id))
    }

    /// Returns all secrets and configs, ordered by id.
    pub fn secrets(&self) -> impl Iterator<Item = &Arc<Secret>> {
        self.secrets.rows()
    }

    /// Returns the names of all repositories of the image registry, ordered.
    pub fn repositories(&self) -> impl Iterator<Item = &RepositoryName> {
        self.indexes.repositories()
    }

    /// Returns the manifest references of a repository.
    pub fn references_of_repository(
        &self,
        repository: &RepositoryName,
    ) -> impl Iterator<Item = &Arc<ManifestReference>> {
        self.indexes.manifest_references(repository).filter_map(|id| self.manifest_reference(id))
    }

    /// Returns all objects, grouped by kind.
    pub fn objects(&self) -> impl Iterator<Item = Object> {
        let clusters = self.clusters.rows().map(|object| Object::Cluster(Arc::clone(object)));
        let nodes = self.nodes().map(|object| Object::Node(Arc::clone(object)));
        let services = self.services().map(|object| Object::Service(Arc::clone(object)));
        let specs = self.templates().map(|object| Object::TaskTemplate(Arc::clone(object)));
        let tasks = self.tasks().map(|object| Object::Task(Arc::clone(object)));
        let networks = self.networks().map(|object| Object::Network(Arc::clone(object)));
        let secrets = self.secrets().map(|object| Object::Secret(Arc::clone(object)));
        let references =
            self.manifest_references.rows().map(|object| Object::ManifestReference(Arc::clone(object)));
        let tasks_and_specs = specs.chain(tasks);
        clusters
            .chain(nodes)
            .chain(services)
            .chain(tasks_and_specs)
            .chain(networks)
            .chain(secrets)
            .chain(references)
            .chain(self.image_tags().cloned().map(Object::ImageTag))
            .chain(self.kept_images().cloned().map(Object::KeptImage))
            .chain(self.revisions().cloned().map(Object::Revision))
            .chain(self.stack_records().cloned().map(Object::StackRecord))
            .chain(self.backup_records().cloned().map(Object::BackupRecord))
            .chain(self.volume_operations().cloned().map(Object::VolumeOperation))
            .chain(self.standbys().cloned().map(Object::Standby))
            .chain(self.certificates().map(|object| Object::Certificate(Arc::clone(object))))
            .chain(self.releases().cloned().map(Object::Release))
            .chain(self.volume_bindings().map(|object| Object::VolumeBinding(Arc::clone(object))))
    }

    /// Returns the service with this name, ignoring case.
    pub fn service_by_name(&self, name: &str) -> Option<&Arc<Service>> {
        self.indexes.service_by_name(name).and_then(|id| self.service(id))
    }

    /// Returns the services that wait for their dependencies before their first start or an update.
    pub fn services_awaiting_dependencies(&self) -> impl Iterator<Item = &Arc<Service>> {
        self.indexes.services_awaiting_dependencies().filter_map(|id| self.service(id))
    }

    /// Returns the services of a stack, ordered by id.
    pub fn services_of_stack<'a>(&'a self, stack: &str) -> impl Iterator<Item = &'a Arc<Service>> + use<'a> {
        self.indexes.services_of_stack(stack.into()).filter_map(|id| self.service(id))
    }

    /// Returns the network with this name, ignoring case.
    pub fn network_by_name(&self, name: &str) -> Option<&Arc<Network>> {
        self.indexes.network_by_name(name).and_then(|id| self.network(id))
    }

    /// Returns the secret or config with this name, ignoring case.
    pub fn secret_by_name(&self, kind: SecretKind, name: &str) -> Option<&Arc<Secret>> {
        self.indexes.secret_by_name(kind, name).and_then(|id| self.secret(id))
    }

    /// Returns the registry credentials of the cluster.
    pub fn registry_logins(&self) -> &[model::RegistryLogin] {
        self.cluster().map(|cluster| cluster.registry_logins.as_slice()).unwrap_or_default()
    }

    /// Returns the network of the routing mesh, if it exists.
    pub fn ingress_network(&self) -> Option<&Arc<Network>> {
        self.indexes.ingress().and_then(|id| self.network(id))
    }

    /// Returns the tasks of a service, ordered by slot and id, even if the service was removed.
    pub fn tasks_of_service(&self, id: ServiceId) -> impl Iterator<Item = &Arc<Task>> {
        self.tasks.of_service(id)
    }

    /// Returns the tasks in one slot of a service, ordered by id.
    pub fn tasks_of_slot(&self, id: ServiceId, slot: u32) -> impl Iterator<Item = &Arc<Task>> {
        self.tasks.of_slot(id, slot)
    }

    /// Returns the tasks assigned to a node, ordered by id.
    pub fn tasks_on_node(&self, id: NodeId) -> impl Iterator<Item = &Arc<Task>> {
        self.indexes.tasks_by_node.tasks_on(id).filter_map(|id| self.task(id))
    }

    /// Returns the nodes with active tasks of a service, ordered by id, and the number of these tasks. Active tasks
    /// were accepted by their node, have not ended and should not stop.
    pub fn nodes_of_service(&self, id: ServiceId) -> impl Iterator<Item = (NodeId, u32)> {
        self.indexes.tasks_by_node.nodes_of(id)
    }

    /// Returns the tasks of a spec that have failed on a node from this time on, or replace such a task. A replacement
    /// without a node is included whatever the time.
    pub fn failures(&self, spec: TaskTemplateId, since: Timestamp) -> impl Iterator<Item = &Arc<Task>> {
        self.indexes.failures(spec, since).filter_map(|id| self.task(id))
    }

    /// Returns the number of active tasks of a node: those that should run or complete and have not ended.
    pub fn load_of(&self, id: NodeId) -> u32 {
        self.indexes.loads.of(id)
    }

    /// Returns the nodes with the number of their active tasks, ordered by that number and then by id, from this entry on.
    pub fn nodes_by_load_from(&self, first: (u32, NodeId)) -> impl Iterator<Item = (u32, NodeId)> {
        self.indexes.loads.lightest_from(first)
    }

    /// Returns the specs of a service, oldest first.
    pub fn templates_of_service(&self, id: ServiceId) -> impl Iterator<Item = &Arc<TaskTemplate>> {
        let at = |version| TaskTemplateId { service: id, version: SpecVersion(version) };
        self.specs.range(at(0)..=at(u32::MAX))
    }

    /// Returns the task templates of the services with exactly this name, including removed services.
    pub fn templates_by_service_name(&self, name: &str) -> impl Iterator<Item = &Arc<TaskTemplate>> {
        self.indexes.templates_by_service_name(name.into()).filter_map(|id| self.template(id))
    }

    /// Returns the tasks that wait for the scheduler, ordered by spec and slot. They include the tasks of global
    /// services, whose nodes are preassigned but not confirmed.
    pub fn pending_tasks(&self) -> impl Iterator<Item = &Arc<Task>> {
        self.tasks.pending()
    }

    /// Returns the number of tasks, including ended ones.
    pub fn task_count(&self) -> usize {
        self.tasks.len()
    }

    /// Returns the number of tasks that wait for the scheduler.
    pub fn pending_task_count(&self) -> usize {
        self.tasks.pending_count()
    }

    /// Returns the number of objects of all kinds.
    pub fn object_count(&self) -> usize {
        let Tables {
            clusters,
            nodes,
            services,
            specs,
            tasks,
            networks,
            secrets,
            manifest_references,
            image_tags,
            stack_records,
            backup_records,
            volume_operations,
            standbys,
            certificates,
            volume_bindings,
            kept_images,
            revisions,
            releases,
            indexes: _,
        } = &*self.tables;
        let tasks_and_specs = services.len() + revisions.table.len() + specs.len() + tasks.len();
        let files = secrets.len()
            + manifest_references.len()
            + image_tags.len()
            + releases.table.len()
            + stack_records.len()
            + backup_records.len()
            + volume_operations.len()
            + standbys.len()
            + certificates.len()
            + kept_images.table.len();
        clusters.len() + nodes.len() + networks.len() + volume_bindings.len() + files + tasks_and_specs
    }

    /// Returns the number of nodes.
    pub fn node_count(&self) -> usize {
        self.nodes.len()
    }

    /// Returns the number of services.
    pub fn service_count(&self) -> usize {
        self.services.len()
    }

    /// Returns `false` until the tags of a migrated cluster are in the log.
    pub fn has_image_tags(&self) -> bool {
        self.cluster().is_some_and(|cluster| cluster.has_image_tags)
    }

    /// Returns the tag of the cluster with this complete reference.
    pub fn image_tag(&self, name: &str) -> Option<&Arc<ImageTag>> {
        self.image_tags.get(&ImageTagId::of_name(name))
    }

    /// Returns the tags of the cluster.
    pub fn image_tags(&self) -> impl Iterator<Item = &Arc<ImageTag>> {
        self.image_tags.rows()
    }

    /// Returns the number of tags of the cluster.
    pub fn image_tag_count(&self) -> usize {
        self.image_tags.len()
    }

    /// Returns the number of manifests and tags in the image registry.
    pub fn manifest_reference_count(&self) -> usize {
        self.manifest_references.len()
    }

    /// Returns the number of networks.
    pub fn network_count(&self) -> usize {
        self.networks.len()
    }
}
