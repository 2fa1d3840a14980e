//! Finds the items that may differ between two snapshots, and whom they concern.

use std::collections::{BTreeMap, BTreeSet};

use model::{
    KeptImage, Network, NetworkId, NodeId, Release, SecretKind, Service, ServiceId, ServiceSpec, Task,
};
use store::{Difference, Object};
use wire::assignment::ItemKey;

use super::index::Index;
use super::own_items::{is_equivalent, task_keys};
use super::snapshot::{EndpointStatus, Snapshot, is_active, is_assigned, networks_of};
use super::topic::Topic;
use super::withdrawal::withdrawn_endpoints;
use super::{data_path, policy};
use crate::liveness::heartbeat_period;
use crate::pacing::is_allocation;

pub(super) type Keys = BTreeSet<ItemKey>;

#[derive(Default)]
pub(super) struct ChangedKeys {
    /// Of all topics but those of proxies.
    pub topics: BTreeMap<Topic, Keys>,
    /// Of each [`Topic::Proxy`].
    pub proxies: Keys,
    /// Of the own items of nodes.
    pub own: BTreeMap<NodeId, Keys>,
    /// Networks whose item concerns each node that participates in them.
    pub networks: BTreeSet<NetworkId>,
    /// Nodes whose topics may differ.
    pub subscriptions: BTreeSet<NodeId>,
    /// The networks of new tasks, which only add topics.
    pub added_topics: BTreeMap<NodeId, Vec<Topic>>,
    /// The settings of any node may differ.
    pub has_node_settings: bool,
}

/// What the sessions of this manager receive. Other keys may be left out, since a new subscriber gets all items.
pub(super) struct Interest<'a> {
    pub is_subscribed: &'a dyn Fn(NodeId) -> bool,
    pub has_subscribers: &'a dyn Fn(Topic) -> bool,
}

struct Collector<'a> {
    interest: Interest<'a>,
    before: &'a Snapshot,
    after: &'a Snapshot,
    index: &'a Index,
    keys: ChangedKeys,
    /// Routes may refer to a changed secret by name.
    has_secrets: bool,
    changed_volumes: BTreeSet<&'a str>,
    /// The services whose withdrawn endpoints or planned gap may differ.
    services: BTreeSet<ServiceId>,
}

impl ChangedKeys {
    /// Takes time in proportion to the differences. The index has to cover both snapshots.
    pub fn between(
        before: &Snapshot,
        after: &Snapshot,
        differences: &[Difference],
        index: &Index,
        interest: Interest<'_>,
    ) -> Self {
        let (keys, changed_volumes, services) = Default::default();
        let mut collector =
            Collector { interest, before, after, index, keys, has_secrets: false, changed_volumes, services };
        differences.iter().for_each(|difference| collector.add(difference));
        if before.view.registry_logins() != after.view.registry_logins() {
            after.view.services().for_each(|service| collector.add_templates(service.id));
            after.view.kept_images().for_each(|image| collector.keys.add_image(image));
        }
        collector.finish()
    }

    fn of_topic(&mut self, topic: Topic) -> &mut Keys {
        self.topics.entry(topic).or_default()
    }

    pub fn of_node(&mut self, node: NodeId) -> &mut Keys {
        self.own.entry(node).or_default()
    }

    fn add_image(&mut self, image: &KeptImage) {
        for node in image.keepers.keys() {
            self.of_node(*node).insert(ItemKey::Image(image.id));
        }
    }

    fn add_peer(&mut self, node: NodeId) {
        self.of_topic(Topic::Nodes).insert(ItemKey::Node(node));
        self.of_node(node).insert(ItemKey::Node(node));
    }
}

impl<'a> Collector<'a> {
    fn add(&mut self, difference: &'a Difference) {
        let (old, new) = difference.sides();
        if let (Some(Object::Task(old)), Some(Object::Task(new))) = (old, new)
            && is_status_report(old, new)
        {
            self.services.insert(new.service);
            if EndpointStatus::of(old) != EndpointStatus::of(new) {
                self.add_endpoints(new);
            }
            return;
        }
        if let (Some(Object::Cluster(old)), Some(Object::Cluster(new))) = (old, new)
            && is_allocation(old, new)
        {
            return;
        }
        let definitions = route_resolution::changed_definitions(old, new);
        let dependents = route_resolution::dependents(&self.after.view, definitions);
        self.keys.proxies.extend(dependents.into_iter().map(ItemKey::Routes));
        let bound = route_resolution::dependents_of_bound_sets(&self.after.view, old, new);
        self.keys.proxies.extend(bound.into_iter().map(ItemKey::Routes));
        for object in [old, new].into_iter().flatten() {
            match object {
                Object::Task(task) => self.add_task(task, old.is_none()),
                // A new one comes with its first task on a node.
                Object::TaskTemplate(template) if old.is_none() => self.add_images(template.id.service),
                Object::TaskTemplate(template) => {
                    self.add_for_nodes_of(template.id.service, ItemKey::TaskTemplate(template.id));
                    self.add_images(template.id.service);
                }
                Object::KeptImage(image) => self.keys.add_image(image),
                Object::Node(node) => self.add_node(node.id),
                Object::Service(service) => {
                    self.add_service(service);
                    service.active_specs().for_each(|spec| self.add_project_volumes(spec));
                }
                Object::Revision(revision) => self.add_project_volumes(&revision.spec),
                Object::Network(network) => self.add_network(network, ingress_flag(old) != ingress_flag(new)),
                Object::Secret(secret) => {
                    self.has_secrets |= secret.kind == SecretKind::Secret;
                    for service in self.index.secrets.of(secret.id) {
                        self.add_for_nodes_of(service, ItemKey::Secret(secret.id));
                    }
                }
                Object::Certificate(certificate) => {
                    _ = self.keys.proxies.insert(ItemKey::Certificate(certificate.id))
                }
                Object::Cluster(_) => self.keys.has_node_settings = true,
                Object::VolumeBinding(binding) => {
                    self.changed_volumes.insert(&binding.name);
                    if let Some(cutover) = binding.cutover {
                        self.services
                            .extend(self.after.view.tasks_on_node(cutover.node).map(|task| task.service));
                    }
                }
                Object::Release(release) => self.add_release(release),
                Object::ManifestReference(_)
                | Object::ImageTag(_)
                | Object::StackRecord(_)
                | Object::BackupRecord(_)
                | Object::Standby(_)
                | Object::VolumeOperation(_) => {}
            }
        }
    }

    fn add_release(&mut self, release: &'a Release) {
        if release.accepted_risks.contains(&model::Risk::FileConflict) {
            let after = self.after;
            after
                .view
                .services_of_stack(&release.stack)
                .for_each(|service| self.add_project_volumes(&service.spec));
        }
        if !release.final_removals().is_empty() {
            self.services.extend(release.services.iter().map(|result| result.revision.service));
        }
        let after = self.after;
        for service in policy::early_successors(release).filter_map(|id| after.view.service(id)) {
            self.add_service(service);
        }
    }

    fn add_project_volumes(&mut self, spec: &'a ServiceSpec) {
        let mounts = spec.task.container.mounts.iter().filter(|mount| mount.project_source().is_some());
        self.changed_volumes.extend(mounts.map(|mount| mount.source.as_str()));
    }

    fn add_endpoints(&mut self, task: &Task) {
        self.services.insert(task.service);
        for network in task.addresses.iter().map(|address| address.network) {
            if (self.interest.has_subscribers)(Topic::Network(network)) {
                self.keys.of_topic(Topic::Network(network)).insert(ItemKey::Endpoint(network, task.id));
            }
        }
    }

    fn add_task(&mut self, task: &Task, is_new: bool) {
        self.add_endpoints(task);
        let Some(node) = task.node.filter(|node| (self.interest.is_subscribed)(*node)) else { return };
        let keys = [self.before, self.after].into_iter().flat_map(|side| task_keys(&side.view, task));
        self.keys.of_node(node).extend(keys);
        let ingress = self.after.view.ingress_network().map(|network| network.id);
        if is_new && is_active(task) {
            let topics = task.addresses.iter().map(|address| Topic::Network(address.network));
            self.keys.added_topics.entry(node).or_default().extend(topics);
        } else if task.addresses.iter().any(|address| Some(address.network) != ingress) {
            self.keys.subscriptions.insert(node);
        }
    }

    fn add_node(&mut self, node: NodeId) {
        self.keys.add_peer(node);
        self.after.view.images_kept_by(node).for_each(|image| self.keys.add_image(image));
        self.keys.subscriptions.insert(node);
        // What the node has only in the earlier snapshot is a difference of its own.
        self.after.view.tasks_on_node(node).for_each(|task| self.add_endpoints(task));
        self.keys.networks.extend(self.after.attached_networks(node));
    }

    /// Adds the images whose keepers get the credentials of a service.
    fn add_images(&mut self, service: ServiceId) {
        for (_, image) in self.after.view.expanded_images(service) {
            self.keys.add_image(image);
        }
        for side in [self.before, self.after] {
            for name in side.view.templates_of_service(service).flat_map(|it| it.task.images()) {
                if let Some(image) = self.after.view.kept_image(name) {
                    self.keys.add_image(image);
                }
            }
        }
    }

    /// Adds the templates of a service whose logins may differ.
    fn add_templates(&mut self, service: ServiceId) {
        for task in self.after.view.tasks_of_service(service).filter(|task| is_active(task)) {
            if let Some(node) = task.node {
                self.keys.of_node(node).insert(ItemKey::TaskTemplate(task.template_id()));
            }
        }
    }

    fn add_service(&mut self, service: &Service) {
        self.services.insert(service.id);
        // A successor is withdrawn only beside the service that it should replace.
        self.services
            .extend(self.after.view.services_sharing_entry_point(service).iter().map(|other| other.id));
        self.add_images(service.id);
        let [old_stack, new_stack] = [self.before, self.after]
            .map(|side| side.view.service(service.id).map(|it| it.requested_spec().stack()));
        if old_stack != new_stack && !self.before.view.registry_logins().is_empty() {
            self.add_templates(service.id);
        }
        let keys = &mut self.keys;
        let ports = service.endpoint.ports.iter().chain(&service.spec.endpoint.ports);
        keys.proxies.extend(ports.map(|port| ItemKey::Port(port.published, port.protocol)));
        keys.proxies.insert(ItemKey::Policy(service.id));
        keys.proxies.extend(service.spec.endpoint.route_format.map(|_| ItemKey::Routes(service.id)));
        keys.has_node_settings |= self.after.view.binds_replicas(&service.spec)
            || service.spec.mounts().any(model::Mount::is_local_volume);
        for network in [self.before, self.after].into_iter().flat_map(|side| networks_of(&side.view, service))
        {
            keys.of_topic(Topic::Network(network)).insert(ItemKey::Service(network, service.id));
        }
    }

    fn add_network(&mut self, network: &Network, affects_all_items: bool) {
        self.keys.networks.insert(network.id);
        self.keys.subscriptions.extend(network.attachments.iter().map(|attachment| attachment.node));
        let topic = Topic::Network(network.id);
        if affects_all_items && (self.interest.has_subscribers)(topic) {
            let items = [self.before, self.after].into_iter().flat_map(|side| side.items(topic, self.index));
            self.keys.of_topic(topic).extend(items.map(|item| item.key()));
        }
    }

    fn add_for_nodes_of(&mut self, service: ServiceId, key: ItemKey) {
        for node in self.after.view.tasks_of_service(service).filter_map(|task| task.node) {
            self.keys.of_node(node).insert(key);
        }
    }

    fn finish(self) -> ChangedKeys {
        let Self {
            interest: _,
            before,
            after,
            index: _,
            mut keys,
            has_secrets,
            changed_volumes,
            mut services,
        } = self;
        // A successor gets the traffic of a replaced service that has no ready task.
        for service in services.clone().into_iter().filter_map(|id| after.view.service(id)) {
            if service.spec.is_proxied()
                && before.view.has_ready_task(service) != after.view.has_ready_task(service)
            {
                services
                    .extend(after.view.services_sharing_entry_point(service).iter().map(|other| other.id));
            }
        }
        for service in services {
            keys.proxies.insert(ItemKey::Policy(service));
            let [old, new] = [before, after].map(|side| withdrawn_endpoints(&side.view, service));
            for &(network, task) in old.symmetric_difference(&new) {
                keys.of_topic(Topic::Network(network)).insert(ItemKey::Endpoint(network, task));
            }
        }
        keys.has_node_settings |= heartbeat_period(&before.view) != heartbeat_period(&after.view);
        if has_secrets {
            let services = after
                .view
                .services()
                .filter(|service| service.spec.certificate_secret_names().next().is_some());
            keys.proxies.extend(services.map(|service| ItemKey::Routes(service.id)));
        }
        for node in after.view.nodes().take_while(|_| !changed_volumes.is_empty()) {
            let mut volumes = node.description.iter().flat_map(|description| &description.volumes.volumes);
            if volumes.any(|volume| changed_volumes.contains(volume.name.as_str())) {
                keys.of_node(node.id).insert(ItemKey::Node(node.id));
            }
        }
        if data_path::affects_all_peers(&before.view, &after.view) {
            after.view.node_ids().for_each(|node| keys.add_peer(node));
        }
        if before.managers != after.managers {
            before.managers.keys().chain(after.managers.keys()).for_each(|node| keys.add_peer(*node));
        }
        keys
    }
}

/// Returns `true` if the change of a task affects at most its endpoints.
fn is_status_report(old: &Task, new: &Task) -> bool {
    is_equivalent(old, new) && is_assigned(old) == is_assigned(new) && is_active(old) == is_active(new)
}

/// Returns the `ingress` flag of a network, or `None` if it does not exist.
fn ingress_flag(object: Option<&Object>) -> Option<bool> {
    if let Some(Object::Network(network)) = object { Some(network.spec.ingress) } else { None }
}
