//! Computation of assignments from a view: the complete set of a node, and the difference between two views.
//!
//! A changed task status alone is not sent to the node of the task, which has reported it. Other nodes receive it
//! only if it adds or removes an endpoint.

mod data_path;
mod policy;
mod routes;
mod volumes;

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};

use model::{
    Attachment, EndpointMode, NetworkId, NodeId, NodeState, Protocol, PublishMode, SecretId, ServiceId, Task,
    TaskId, TaskState, TaskTemplate, TaskTemplateId,
};
use placeholder::{Placeholders, TaskContext};
use store::{Difference, Object, View};
use wire::assignment::{
    AssignedEndpoint, AssignedNetwork, AssignedNode, AssignedPort, AssignedService, Assignment,
    AssignmentItem, AssignmentItems, ItemKey, container_name,
};

/// From the minimum MTU of IPv4 to the largest one that devices support.
const MTU_RANGE: std::ops::RangeInclusive<u32> = 576..=65_000;

/// The addresses of managers, by node.
pub type ManagerAddresses = BTreeMap<NodeId, String>;

/// The state from which assignments are computed.
#[derive(Clone, Copy)]
pub struct AssignmentInput<'a> {
    pub view: &'a View,
    /// Not part of the view, since they come from the Raft group.
    pub managers: &'a ManagerAddresses,
}

/// Returns the complete assignments of `node`.
pub fn complete(input: AssignmentInput<'_>, node: NodeId) -> AssignmentItems {
    let node_view = NodeView::new(input, node);
    let mut keys = BTreeSet::new();
    for task in input.view.tasks_on_node(node) {
        keys.insert(ItemKey::Task(task.id));
        keys.insert(ItemKey::TaskTemplate(task.template_id()));
        keys.extend(secret_keys(input.view, task));
    }
    keys.extend(node_view.joined_networks().iter().map(|network| ItemKey::Network(*network)));
    keys.extend(input.view.tasks().flat_map(|task| endpoint_keys(task)));
    keys.extend(input.view.nodes().map(|node| ItemKey::Node(node.id)));
    keys.extend(input.view.services().flat_map(|service| port_keys(service)));
    keys.extend(input.view.services().flat_map(|service| service_keys(input.view, service)));
    keys.extend(routes::keys(input.view));
    keys.extend(policy::keys(input.view));
    keys.into_iter().filter_map(|key| node_view.item(key)).map(|item| (item.key(), item)).collect()
}

/// Returns the changes of `node`'s assignments between two views, or `None` if there are none.
///
/// The cost is proportional to what was written between the views. Only if the node joins or leaves a network are all
/// tasks and services visited.
pub fn difference(
    before: AssignmentInput<'_>,
    after: AssignmentInput<'_>,
    node: NodeId,
    sequence: u64,
) -> Option<Assignment> {
    let keys = changed_keys(before, after, node);
    let (before, after_side) = (NodeView::new(before, node), NodeView::new(after, node));
    let mut assignment = Assignment { sequence, log_index: after.view.index(), ..Assignment::default() };
    for key in keys {
        match (before.item(key), after_side.item(key)) {
            (Some(_), None) => assignment.removed.push(key),
            (before_item, Some(item))
                if !before_item.as_ref().is_some_and(|former| is_equivalent(former, &item)) =>
            {
                assignment.put.push(item);
            }
            (_, _) => {}
        }
    }
    (!assignment.put.is_empty() || !assignment.removed.is_empty()).then_some(assignment)
}

/// Returns the keys of all items that may differ for `node`.
fn changed_keys(before: AssignmentInput<'_>, after: AssignmentInput<'_>, node: NodeId) -> BTreeSet<ItemKey> {
    let mut touched = ChangedItems {
        node,
        keys: BTreeSet::new(),
        networks: BTreeSet::new(),
        may_change_networks: false,
        has_secrets: false,
    };
    for difference in store::differences(before.view, after.view) {
        touched.add(&difference, before.view, after.view);
    }
    let ChangedItems { node, mut keys, networks: mut changed_networks, may_change_networks, has_secrets } =
        touched;
    if has_secrets {
        let services =
            after.view.services().filter(|service| service.spec.certificate_secret_names().next().is_some());
        keys.extend(services.map(|service| ItemKey::Routes(service.id)));
    }
    if may_change_networks {
        let (joined_before, joined_after) = (networks_of(before.view, node), networks_of(after.view, node));
        changed_networks.extend(joined_before.symmetric_difference(&joined_after));
    }
    if !changed_networks.is_empty() {
        keys.extend(changed_networks.iter().map(|network| ItemKey::Network(*network)));
        let tasks = before.view.tasks().chain(after.view.tasks());
        keys.extend(tasks.flat_map(|task| endpoint_keys(task)).filter(|key| is_on(key, &changed_networks)));
        for view in [before.view, after.view] {
            let names = view.services().flat_map(|service| service_keys(view, service));
            keys.extend(names.filter(|key| is_on(key, &changed_networks)));
        }
    }
    if routes::has_other_support(before.view, after.view, node) {
        keys.extend(routes::keys(before.view).chain(routes::keys(after.view)));
        keys.extend(policy::keys(after.view));
    }
    if supports_host_ips(before.view, node) != supports_host_ips(after.view, node) {
        keys.extend(after.view.services().flat_map(|service| port_keys(service)));
    }
    if data_path::affects_all_peers(before.view, after.view) {
        keys.extend(after.view.node_ids().map(ItemKey::Node));
    }
    if before.managers != after.managers {
        keys.extend(before.managers.keys().chain(after.managers.keys()).map(|node| ItemKey::Node(*node)));
    }
    keys
}

/// The items that differences between two views can change for a node.
struct ChangedItems {
    node: NodeId,
    keys: BTreeSet<ItemKey>,
    /// Networks of which all endpoints and DNS names may have changed.
    networks: BTreeSet<NetworkId>,
    /// Set if the node may have joined or left a network.
    may_change_networks: bool,
    /// Set if a secret has changed, to which routes may refer by name.
    has_secrets: bool,
}

impl ChangedItems {
    fn add(&mut self, difference: &Difference, before: &View, after: &View) {
        let (before_object, after_object) = difference.sides();
        let keys = &mut self.keys;
        let definitions = route_resolution::changed_definitions(before_object, after_object);
        keys.extend(route_resolution::dependents(after, definitions).into_iter().map(ItemKey::Routes));
        for object in [before_object, after_object].into_iter().flatten() {
            match object {
                Object::Task(task) => {
                    keys.insert(ItemKey::Task(task.id));
                    keys.extend(endpoint_keys(task));
                    if task.node == Some(self.node) {
                        let ingress = after.ingress_network().map(|network| network.id);
                        self.may_change_networks |=
                            task.addresses.iter().any(|it| Some(it.network) != ingress);
                        keys.insert(ItemKey::TaskTemplate(task.template_id()));
                        keys.extend([before, after].into_iter().flat_map(|view| secret_keys(view, task)));
                    }
                }
                Object::TaskTemplate(spec) => {
                    // A new one comes with its first task on the node.
                    keys.extend(before_object.map(|_| ItemKey::TaskTemplate(spec.id)));
                }
                Object::Node(node) => {
                    keys.insert(ItemKey::Node(node.id));
                    for view in [before, after] {
                        keys.extend(view.tasks_on_node(node.id).flat_map(|task| endpoint_keys(task)));
                        let attached_networks =
                            view.networks().filter(|network| has_attachment(network, node.id));
                        keys.extend(attached_networks.map(|network| ItemKey::Network(network.id)));
                    }
                }
                Object::Service(service) => {
                    keys.extend(port_keys(service));
                    keys.insert(ItemKey::Policy(service.id));
                    keys.extend(service.spec.binds_volumes().then_some(ItemKey::Node(self.node)));
                    keys.extend(service.spec.endpoint.route_format.map(|_| ItemKey::Routes(service.id)));
                    keys.extend([before, after].into_iter().flat_map(|view| service_keys(view, service)));
                }
                Object::Network(network) => {
                    keys.insert(ItemKey::Network(network.id));
                    self.may_change_networks |= has_attachment(network, self.node);
                    if ingress_flag(before_object) != ingress_flag(after_object) {
                        self.may_change_networks = true;
                        self.networks.insert(network.id);
                    }
                }
                Object::Secret(secret) => {
                    keys.insert(ItemKey::Secret(secret.id));
                    self.has_secrets = true;
                }
                Object::Certificate(certificate) => {
                    keys.insert(ItemKey::Certificate(certificate.id));
                }
                Object::Cluster(_) => {
                    keys.insert(ItemKey::Node(self.node));
                }
                Object::ManifestReference(_) | Object::Revision(_) => {}
                Object::VolumeBinding(binding) => {
                    keys.extend(
                        after
                            .node(self.node)
                            .is_some_and(|node| node.volume(&binding.name).is_some())
                            .then_some(ItemKey::Node(self.node)),
                    );
                }
            }
        }
    }
}

/// Returns the `ingress` flag of a network, in which case every node participates in it, or `None` for other objects.
fn ingress_flag(object: Option<&Object>) -> Option<bool> {
    if let Some(Object::Network(network)) = object { Some(network.spec.ingress) } else { None }
}

/// Returns `true` if two items are equal for the node. The status of a task is ignored, since it was reported by the
/// node itself.
fn is_equivalent(before: &AssignmentItem, after: &AssignmentItem) -> bool {
    match (before, after) {
        (AssignmentItem::Task(before), AssignmentItem::Task(after)) => {
            let Task {
                id,
                meta: _,
                service,
                spec_version,
                slot,
                desired_state: desired,
                node,
                addresses,
                generic,
                volumes,
                status: _,
                running_since: _,
                run: _,
                restarts: _,
                // The node reads only the targets, which never change.
                expected_ports: _,
            } = &**after;
            before.id == *id
                && before.service == *service
                && before.spec_version == *spec_version
                && before.slot == *slot
                && before.desired_state == *desired
                && before.node == *node
                && before.addresses == *addresses
                && before.generic == *generic
                && before.volumes == *volumes
        }
        (before, after) => before == after,
    }
}

/// The state from the perspective of one node, with cached intermediate results.
struct NodeView<'a> {
    input: AssignmentInput<'a>,
    node: NodeId,
    joined_networks: OnceCell<BTreeSet<NetworkId>>,
    secrets: OnceCell<BTreeSet<SecretId>>,
    ports: OnceCell<BTreeMap<(u16, Protocol), AssignedPort>>,
}

impl<'a> NodeView<'a> {
    fn new(input: AssignmentInput<'a>, node: NodeId) -> Self {
        Self {
            input,
            node,
            joined_networks: OnceCell::new(),
            secrets: OnceCell::new(),
            ports: OnceCell::new(),
        }
    }

    /// Returns the item with this key, if it is assigned to the node.
    fn item(&self, key: ItemKey) -> Option<AssignmentItem> {
        let view = self.input.view;
        match key {
            ItemKey::Task(id) => {
                view.task(id).filter(|task| is_assigned(task, self.node)).cloned().map(AssignmentItem::Task)
            }
            ItemKey::TaskTemplate(id) => view
                .template(id)
                .filter(|_| self.uses_template(id))
                .cloned()
                .map(AssignmentItem::TaskTemplate),
            ItemKey::Network(id) => self.network(id),
            ItemKey::Endpoint(network, task) => self.endpoint(network, task),
            ItemKey::Node(id) => view.node(id).map(|node| {
                let address = node.status.address;
                let manager_address = self.input.managers.get(&id).cloned();
                let bound_volumes =
                    if id == self.node { volumes::bound_on(view, node) } else { Default::default() };
                AssignmentItem::Node(AssignedNode {
                    id,
                    address,
                    number: node.number,
                    manager_address,
                    bound_volumes,
                    data_path: data_path::item(view, node, self.node),
                    trusted_proxies: if id == self.node {
                        routes::trusted_proxies(view)
                    } else {
                        Default::default()
                    },
                })
            }),
            ItemKey::Port(published, protocol) => {
                self.ports().get(&(published, protocol)).cloned().map(AssignmentItem::Port)
            }
            ItemKey::Service(network, service) => self.service(network, service),
            ItemKey::Secret(id) => {
                let is_used = self.secrets().contains(&id) || mutant::is_active("secrets-of-other-nodes");
                is_used.then(|| view.secret(id).cloned().map(AssignmentItem::Secret))?
            }
            ItemKey::Policy(id) => policy::item(view.service(id)?, view.node(self.node)?),
            ItemKey::Routes(_) | ItemKey::Certificate(_) if !routes::are_supported(view, self.node) => None,
            ItemKey::Routes(id) => routes::routes(view, view.service(id)?, self.node),
            ItemKey::Certificate(id) => Some(routes::certificate(view.certificate(id)?)),
        }
    }

    fn network(&self, id: NetworkId) -> Option<AssignmentItem> {
        let network = self.input.view.network(id).filter(|network| self.participates_in(network))?;
        let (subnet, vni) = (network.subnet?, network.vni?);
        let (spec, cluster) = (&network.spec, self.input.view.cluster());
        let (internal, ingress, name) = (spec.internal, spec.ingress, spec.name.clone());
        let mtu = spec.driver_opts.get(model::NetworkSpec::MTU_OPTION).and_then(|mtu| mtu.parse().ok());
        let mtu = mtu.filter(|mtu| MTU_RANGE.contains(mtu));
        let is_known =
            |attachment: &&Attachment| attachment.node == self.node || self.is_live(attachment.node);
        Some(AssignmentItem::Network(AssignedNetwork {
            id,
            vni,
            data_path_port: cluster
                .map_or(model::Cluster::DATA_PATH_PORT_DEFAULT, |cluster| cluster.data_path_port),
            subnet,
            internal,
            ingress,
            name,
            mtu,
            attachments: network.attachments.iter().filter(is_known).cloned().collect(),
            attachable: spec.attachable,
            created_at: network.meta.created_at,
            labels: spec.labels.clone(),
            options: spec.driver_opts.clone(),
        }))
    }

    fn is_live(&self, node: NodeId) -> bool {
        self.input.view.node(node).is_some_and(|node| node.status.state != NodeState::Down)
    }

    /// Returns the DNS names of a service on a network. There are none on the ingress network, and none until the
    /// virtual IP to which they resolve is allocated.
    fn service(&self, network: NetworkId, service: ServiceId) -> Option<AssignmentItem> {
        let view = self.input.view;
        view.network(network).filter(|network| !network.spec.ingress && self.participates_in(network))?;
        let service = view.service(service)?;
        let vip = service.endpoint.virtual_ips.iter().find(|vip| vip.network == network);
        let mut attachments = service.spec.task.networks.iter();
        let attachment =
            attachments.find(|attachment| find_network(view, &attachment.target) == Some(network));
        match (service.spec.endpoint.mode, vip, attachment) {
            (EndpointMode::Vip, None, _) | (EndpointMode::Dnsrr, None, None) => return None,
            (EndpointMode::Vip, Some(_), _)
            | (EndpointMode::Dnsrr, Some(_), _)
            | (EndpointMode::Dnsrr, None, Some(_)) => {}
        }
        Some(AssignmentItem::Service(AssignedService {
            network,
            service: service.id,
            name: service.spec.name.clone(),
            aliases: attachment.map(|attachment| attachment.aliases.clone()).unwrap_or_default(),
            stack: service.spec.labels.get(model::STACK_LABEL).cloned(),
            virtual_ip: vip.map(|vip| vip.address),
            ports: service.spec.endpoint.ports.clone(),
        }))
    }

    fn endpoint(&self, network: NetworkId, task: TaskId) -> Option<AssignmentItem> {
        let view = self.input.view;
        let task = view.task(task)?;
        let address = task.addresses.iter().find(|address| address.network == network)?.address;
        let host = task.node?;
        let is_assigned_and_live = task.status.state >= TaskState::Assigned
            && (!task.status.state.is_terminal() || mutant::is_active("endpoint-of-ended-task"));
        let on = view.network(network)?;
        if !is_assigned_and_live || !self.participates_in(on) {
            return None;
        }
        let spec = view.template(task.template_id()).filter(|_| !on.spec.ingress);
        let serving = self.is_live(host)
            && task.status.state == TaskState::Running
            && task.desired_state <= TaskState::Complete
            // Elsewhere a task has its DNS names before it is ready, since replicas may need them to start.
            && (task.is_ready() || !on.spec.ingress);
        Some(AssignmentItem::Endpoint(AssignedEndpoint {
            network,
            task: task.id,
            service: task.service,
            address,
            node: host,
            serving,
            is_waiting: serving && !task.is_ready(),
            name: spec.map(|spec| container_name(task, &spec.service_name)).unwrap_or_default(),
            hostname: spec.map(|spec| self.hostname(task, spec, host)).unwrap_or_default(),
            is_node_down: !self.is_live(host),
            accepts_client_address: on.spec.ingress && self.accepts_client_address(host),
        }))
    }

    fn accepts_client_address(&self, host: NodeId) -> bool {
        let description = self.input.view.node(host).and_then(|node| node.description.as_deref());
        description.is_some_and(|description| {
            description.engine.plugins.iter().any(model::Plugin::is_client_address)
        })
    }

    /// Returns the host name that a service gives to a task's container; empty if its placeholders cannot be
    /// expanded.
    fn hostname(&self, task: &Task, spec: &TaskTemplate, host: NodeId) -> String {
        let hostname = &spec.task.container.hostname;
        let description = self.input.view.node(host).and_then(|node| node.description.as_deref());
        let Some(description) = description.filter(|_| hostname.contains("{{")) else {
            return hostname.clone();
        };
        let name = container_name(task, &spec.service_name);
        let context = TaskContext::new(task, &name, spec, (host, description));
        Placeholders::new(context).expand_hostname(hostname).unwrap_or_default()
    }

    fn participates_in(&self, network: &model::Network) -> bool {
        network.spec.ingress || self.joined_networks().contains(&network.id)
    }

    fn joined_networks(&self) -> &BTreeSet<NetworkId> {
        self.joined_networks.get_or_init(|| networks_of(self.input.view, self.node))
    }

    fn uses_template(&self, id: TaskTemplateId) -> bool {
        let view = self.input.view;
        let is_user = |task: &Task| task.template_id() == id && is_assigned(task, self.node);
        // Such a task is in both lists, so the search can end with the shorter one.
        let mut pairs = view.tasks_of_service(id.service).zip(view.tasks_on_node(self.node));
        pairs.any(|(of_service, on_node)| is_user(of_service) || is_user(on_node))
    }

    /// Returns the secrets and configs of the node's tasks, except ended ones.
    fn secrets(&self) -> &BTreeSet<SecretId> {
        self.secrets.get_or_init(|| {
            let view = self.input.view;
            let own_tasks = view.tasks_on_node(self.node);
            let own_tasks =
                own_tasks.filter(|task| is_assigned(task, self.node) && !task.status.state.is_terminal());
            own_tasks.flat_map(|task| secrets_of(view, task)).collect()
        })
    }

    fn ports(&self) -> &BTreeMap<(u16, Protocol), AssignedPort> {
        self.ports.get_or_init(|| {
            let mut ports = BTreeMap::new();
            // Other nodes would open a restricted port on all addresses.
            let has_host_ips = supports_host_ips(self.input.view, self.node);
            for service in self.input.view.services_with_ports() {
                for port in ingress_ports(service).filter(|port| has_host_ips || !port.is_restricted()) {
                    let (published, protocol, target) = (port.published, port.protocol, port.target);
                    let options = service.spec.labels.extensions().port(target);
                    let service_name = service.spec.name.clone();
                    let port = AssignedPort {
                        published,
                        protocol,
                        target,
                        service: service.id,
                        service_name,
                        forwarding_mode: options.forwarding_mode,
                        timeouts: options.timeouts,
                        host_ips: port.host_ips.clone(),
                        preserves_client_address: options.preserves_client_address(protocol),
                    };
                    ports.entry((published, protocol)).or_insert(port);
                }
            }
            ports
        })
    }
}

fn is_assigned(task: &Task, node: NodeId) -> bool {
    task.node == Some(node) && task.status.state >= TaskState::Assigned
}

/// Returns the networks that a node participates in: the ingress network, and those of its tasks and standalone
/// containers.
fn networks_of(view: &View, node: NodeId) -> BTreeSet<NetworkId> {
    let own_tasks =
        view.tasks_on_node(node).filter(|task| is_assigned(task, node) && !task.status.state.is_terminal());
    let mut networks: BTreeSet<NetworkId> =
        own_tasks.flat_map(|task| task.addresses.iter().map(|address| address.network)).collect();
    networks.extend(view.ingress_network().map(|network| network.id));
    networks
        .extend(view.networks().filter(|network| has_attachment(network, node)).map(|network| network.id));
    networks
}

fn secrets_of<'a>(view: &'a View, task: &Task) -> impl Iterator<Item = SecretId> + use<'a> {
    let spec = view.template(task.template_id());
    spec.into_iter().flat_map(|spec| spec.task.container.secrets.iter().map(|reference| reference.id))
}

fn secret_keys<'a>(view: &'a View, task: &Task) -> impl Iterator<Item = ItemKey> + use<'a> {
    secrets_of(view, task).map(ItemKey::Secret)
}

/// Returns `true` if a standalone container of the node is attached to the network.
fn has_attachment(network: &model::Network, node: NodeId) -> bool {
    network.attachments.iter().any(|attachment| attachment.node == node)
}

fn endpoint_keys(task: &Task) -> impl Iterator<Item = ItemKey> + '_ {
    task.addresses.iter().map(|address| ItemKey::Endpoint(address.network, task.id))
}

fn is_on(key: &ItemKey, networks: &BTreeSet<NetworkId>) -> bool {
    matches!(key, ItemKey::Endpoint(network, _) | ItemKey::Service(network, _) if networks.contains(network))
}

/// Returns the keys of the items with a service's DNS names.
fn service_keys(view: &View, service: &model::Service) -> impl Iterator<Item = ItemKey> {
    let vip_networks = service.endpoint.virtual_ips.iter().map(|vip| vip.network);
    let attached_networks =
        service.spec.task.networks.iter().filter_map(|attachment| find_network(view, &attachment.target));
    let networks: BTreeSet<NetworkId> = vip_networks.chain(attached_networks).collect();
    let service = service.id;
    networks.into_iter().map(move |network| ItemKey::Service(network, service))
}

/// Returns the network with this id or name, as written in a user's spec.
fn find_network(view: &View, target: &str) -> Option<NetworkId> {
    let by_id = target.parse().ok().and_then(|id| view.network(id));
    by_id.or_else(|| view.network_by_name(target)).map(|network| network.id)
}

fn supports_host_ips(view: &View, node: NodeId) -> bool {
    view.node(node).is_some_and(|node| node.supports_host_ips())
}

fn port_keys(service: &model::Service) -> impl Iterator<Item = ItemKey> + '_ {
    ingress_ports(service).map(|port| ItemKey::Port(port.published, port.protocol))
}

fn ingress_ports(service: &model::Service) -> impl Iterator<Item = &model::PortSpec> {
    service.endpoint.ports.iter().filter(|port| port.mode == PublishMode::Ingress)
}

#[cfg(test)]
mod tests;
