//! The topics and their items at one log index.

use std::cell::{OnceCell, RefCell};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use model::{
    EndpointMode, EndpointPhase, Labels, NetworkId, Node, NodeId, Protocol, PublishMode, ServiceId,
    StopCause, Task, TaskState, TaskTemplate,
};
use placeholder::{Placeholders, TaskContext};
use store::View;
use wire::assignment::{
    AssignedEndpoint, AssignedNode, AssignedPort, AssignedService, AssignmentItem, ItemKey, container_name,
};

use super::index::Index;
use super::topic::Topic;
use super::withdrawal::{Endpoints, withdrawn_endpoints};
use super::{ManagerAddresses, data_path, policy, routes};

type Ports = BTreeMap<(u16, Protocol), AssignedPort>;

/// The state from which assignments are computed, with lookup tables that are built on demand.
#[derive(Default)]
pub(super) struct Snapshot {
    pub view: View,
    /// Not part of the view, since they come from the Raft group.
    pub managers: ManagerAddresses,
    ports: OnceCell<Ports>,
    attached_networks: OnceCell<BTreeMap<NodeId, Vec<NetworkId>>>,
    named_services: OnceCell<BTreeMap<NetworkId, Vec<ServiceId>>>,
    is_probing: OnceCell<bool>,
    project_sources: OnceCell<Labels>,
    accepted_conflicts: OnceCell<BTreeMap<String, bool>>,
    withdrawn: RefCell<BTreeMap<ServiceId, Endpoints>>,
}

impl Snapshot {
    pub fn new(view: View, managers: ManagerAddresses) -> Self {
        Self { view, managers, ..Self::default() }
    }

    /// Returns the topics of a node. Its networks are the ingress network, and those of its tasks and standalone containers.
    pub fn topics(&self, node: NodeId) -> BTreeSet<Topic> {
        let view = &self.view;
        let addresses =
            view.tasks_on_node(node).filter(|task| is_active(task)).flat_map(|task| &task.addresses);
        let networks = addresses
            .map(|address| address.network)
            .chain(view.ingress_network().map(|network| network.id))
            .chain(self.attached_networks(node).iter().copied());
        networks.map(Topic::Network).chain([Topic::Nodes, Topic::Proxy]).collect()
    }

    /// Returns all items of a topic. The index may have more entries than this snapshot needs.
    pub fn items(&self, topic: Topic, index: &Index) -> Vec<AssignmentItem> {
        let view = &self.view;
        match topic {
            Topic::Nodes => view.nodes().map(|node| AssignmentItem::Node(self.peer(node))).collect(),
            Topic::Proxy => {
                let ports = self.ports().values().cloned().map(AssignmentItem::Port);
                let keys = routes::keys(view).chain(policy::keys(view));
                ports.chain(keys.filter_map(|key| self.item(topic, key))).collect()
            }
            Topic::Network(network) => {
                let tasks = index.networks.of(network).flat_map(|service| view.tasks_of_service(service));
                let names = self.named_services(network).iter().filter_map(|id| self.service(network, *id));
                tasks.filter_map(|task| self.endpoint(network, task)).chain(names).collect()
            }
        }
    }

    /// Returns the item of a topic with this key.
    pub fn item(&self, topic: Topic, key: ItemKey) -> Option<AssignmentItem> {
        let view = &self.view;
        match (topic, key) {
            (Topic::Nodes, ItemKey::Node(id)) => Some(AssignmentItem::Node(self.peer(view.node(id)?))),
            (Topic::Network(_), ItemKey::Endpoint(network, task)) => self.endpoint(network, view.task(task)?),
            (Topic::Network(_), ItemKey::Service(network, service)) => self.service(network, service),
            (Topic::Proxy, ItemKey::Port(published, protocol)) => {
                let services = oldest_first(view.services_using_port(published));
                services.into_iter().find_map(|service| {
                    let mut ports = ingress_ports(view, service);
                    let port = ports.find(|port| (port.published, port.protocol) == (published, protocol))?;
                    Some(AssignmentItem::Port(assigned_port(view, service, port)))
                })
            }
            (Topic::Proxy, ItemKey::Policy(id)) => policy::item(view, view.service(id)?),
            (Topic::Proxy, ItemKey::Routes(id)) => routes::routes(view, view.service(id)?),
            (Topic::Proxy, ItemKey::Certificate(id)) => Some(routes::certificate(view.certificate(id)?)),
            (_, _) => None,
        }
    }

    /// Returns a node as the others see it.
    pub fn peer(&self, node: &Node) -> AssignedNode {
        let is_probing = || *self.is_probing.get_or_init(|| encryption::is_probing(&self.view));
        AssignedNode {
            id: node.id,
            address: node.status.address,
            number: node.number,
            manager_address: self.managers.get(&node.id).cloned(),
            bound_volumes: Default::default(),
            max_pause_ms: Default::default(),
            project_sources: Default::default(),
            accepted_conflicts: Default::default(),
            data_path: data_path::of_peer(&self.view, node, is_probing),
            trusted_proxies: Default::default(),
            proxy_subnet: None,
            health: Default::default(),
        }
    }

    /// Returns the project archives that the project volumes of a node are to have.
    pub fn project_sources_on(&self, node: &Node) -> Labels {
        let all = || {
            let sources = self.view.project_sources(self.view.services());
            sources.into_iter().map(|(volume, source)| (volume.to_owned(), source.to_owned())).collect()
        };
        let volumes = node.description.iter().flat_map(|description| &description.volumes.volumes);
        let sources =
            volumes.filter_map(|volume| self.project_sources.get_or_init(all).get_key_value(&volume.name));
        sources.map(|(volume, source)| (volume.clone(), source.clone())).collect()
    }

    /// Returns the volumes of a node to which an unproven update brings files, and whether it accepts conflicts.
    pub fn accepted_conflicts_on(&self, node: &Node) -> BTreeMap<String, bool> {
        let all =
            || self.view.accepted_conflicts().into_iter().map(|(name, it)| (name.to_owned(), it)).collect();
        let volumes = node.description.iter().flat_map(|description| &description.volumes.volumes);
        let found = volumes.filter_map(|it| self.accepted_conflicts.get_or_init(all).get_key_value(&it.name));
        found.map(|(volume, is_accepted)| (volume.clone(), *is_accepted)).collect()
    }

    /// Returns the networks of a node's standalone containers.
    pub fn attached_networks(&self, node: NodeId) -> &[NetworkId] {
        let by_node = self.attached_networks.get_or_init(|| {
            let networks = self.view.networks();
            group(networks.flat_map(|network| network.attachments.iter().map(|it| (it.node, network.id))))
        });
        by_node.get(&node).map_or(&[], Vec::as_slice)
    }

    /// Returns the services that may have DNS names on a network.
    fn named_services(&self, network: NetworkId) -> &[ServiceId] {
        let by_network = self.named_services.get_or_init(|| {
            let services = self.view.services();
            group(services.flat_map(|service| networks_of(&self.view, service).map(|id| (id, service.id))))
        });
        by_network.get(&network).map_or(&[], Vec::as_slice)
    }

    pub fn is_live(&self, node: NodeId) -> bool {
        self.view.is_node_up(node)
    }

    /// Returns the DNS names of a service on a network. There are none on the ingress network, and none until the
    /// virtual IP to which they resolve is allocated.
    fn service(&self, network: NetworkId, service: ServiceId) -> Option<AssignmentItem> {
        let view = &self.view;
        view.network(network).filter(|network| !network.spec.ingress)?;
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

    fn endpoint(&self, network: NetworkId, task: &Task) -> Option<AssignmentItem> {
        let view = &self.view;
        let address = task.addresses.iter().find(|address| address.network == network)?.address;
        let host = task.node?;
        let mut status = EndpointStatus::of(task)?;
        if self.is_withdrawn(network, task) {
            // It keeps its own names, which its peers may need.
            status.phase = EndpointPhase::Starting;
        }
        // All nodes get the endpoints of the ingress network, where only proxies open connections.
        let on = view.network(network).filter(|on| status.is_running || !on.spec.ingress)?;
        let is_starting = status.phase == EndpointPhase::Starting;
        let is_one_off =
            task.is_job && view.template(task.template_id()).is_some_and(|spec| spec.one_off.is_some());
        let has_names = (status.is_running || is_starting) && !on.spec.ingress && !is_one_off;
        let spec = has_names.then(|| view.template(task.template_id())).flatten();
        let is_node_live = self.is_live(host);
        let serving = is_node_live
            && match status.phase {
                EndpointPhase::Starting => has_names && status.is_running,
                EndpointPhase::Serving => !is_one_off,
                EndpointPhase::Draining | EndpointPhase::Gone => false,
            };
        Some(AssignmentItem::Endpoint(AssignedEndpoint {
            network,
            task: task.id,
            service: task.service,
            address,
            node: host,
            serving,
            is_waiting: is_node_live && is_starting && has_names,
            is_fallback: is_node_live && on.spec.ingress && status.is_fallback,
            name: spec.map(|spec| container_name(task, &spec.service_name)).unwrap_or_default(),
            hostname: spec.map(|spec| self.hostname(task, spec, host)).unwrap_or_default(),
            is_node_down: !is_node_live,
            accepts_client_address: on.spec.ingress && self.accepts_client_address(host),
            spec_version: task.spec_version,
        }))
    }

    fn is_withdrawn(&self, network: NetworkId, task: &Task) -> bool {
        let mut services = self.withdrawn.borrow_mut();
        let withdrawn =
            services.entry(task.service).or_insert_with(|| withdrawn_endpoints(&self.view, task.service));
        withdrawn.contains(&(network, task.id))
    }

    fn accepts_client_address(&self, host: NodeId) -> bool {
        let description = self.view.node(host).and_then(|node| node.description.as_deref());
        description.is_some_and(|description| {
            description.engine.plugins.iter().any(model::Plugin::is_client_address)
        })
    }

    /// Returns the host name that a service gives to a task's container; empty if its placeholders cannot be
    /// expanded.
    fn hostname(&self, task: &Task, spec: &TaskTemplate, host: NodeId) -> String {
        let hostname = &spec.task.container.hostname;
        if hostname.is_empty() {
            return engine_json::inherited_hostname(task).unwrap_or_default();
        }
        let description = self.view.node(host).and_then(|node| node.description.as_deref());
        let Some(description) = description.filter(|_| hostname.contains("{{")) else {
            return hostname.clone();
        };
        let name = container_name(task, &spec.service_name);
        let context = TaskContext::new(task, &name, spec, (host, description));
        Placeholders::new(context).expand_hostname(hostname).unwrap_or_default()
    }

    fn ports(&self) -> &Ports {
        self.ports.get_or_init(|| {
            let mut ports = BTreeMap::new();
            let view = &self.view;
            let releases = view.stacks_with_releases().flat_map(|stack| view.releases_of_stack(stack));
            let successors = releases.flat_map(|release| policy::early_successors(release));
            let mut services = view.services_with_ports();
            services.extend(successors.filter_map(|id| view.service(id)));
            for service in oldest_first(services) {
                for port in ingress_ports(view, service) {
                    ports
                        .entry((port.published, port.protocol))
                        .or_insert_with(|| assigned_port(view, service, port));
                }
            }
            ports
        })
    }
}

/// The part of a task's status on which its endpoints depend.
#[derive(PartialEq, Eq)]
pub(super) struct EndpointStatus {
    is_running: bool,
    phase: EndpointPhase,
    is_fallback: bool,
}

impl EndpointStatus {
    /// Returns `None` if the task has no endpoints.
    pub fn of(task: &Task) -> Option<Self> {
        let phase = task.endpoint_phase();
        let has_endpoints = phase != EndpointPhase::Gone;
        let is_replaced = task.desired_state == TaskState::Shutdown && task.is_stopped_for(StopCause::User);
        let is_fallback = is_replaced && task.is_ready() && !task.is_job;
        has_endpoints.then(|| Self {
            is_running: task.status.state == TaskState::Running,
            phase,
            is_fallback,
        })
    }
}

/// Returns `true` if the node of a task knows it.
pub(super) fn is_assigned(task: &Task) -> bool {
    task.status.state >= TaskState::Assigned
}

/// Returns `true` if the node of a task needs its networks and secrets.
pub(super) fn is_active(task: &Task) -> bool {
    is_assigned(task) && !task.status.state.is_terminal()
}

/// Returns the networks on which a service may have DNS names.
pub(super) fn networks_of(view: &View, service: &model::Service) -> impl Iterator<Item = NetworkId> + use<> {
    let vip_networks = service.endpoint.virtual_ips.iter().map(|vip| vip.network);
    let attached_networks =
        service.spec.task.networks.iter().filter_map(|attachment| find_network(view, &attachment.target));
    vip_networks.chain(attached_networks).collect::<BTreeSet<_>>().into_iter()
}

/// Returns the network with this id or name, as written in a user's spec.
fn find_network(view: &View, target: &str) -> Option<NetworkId> {
    let by_id = target.parse().ok().and_then(|id| view.network(id));
    by_id.or_else(|| view.network_by_name(target)).map(|network| network.id)
}

fn ingress_ports<'a>(
    view: &View,
    service: &'a model::Service,
) -> impl Iterator<Item = &'a model::PortSpec> + use<'a> {
    // Otherwise a port would be closed between the removal of a service and the allocation for its successor.
    let precedes_allocation = service.endpoint.spec.is_none() && policy::is_early_successor(view, service);
    let ports = if precedes_allocation { &service.spec.endpoint.ports } else { &service.endpoint.ports };
    ports.iter().filter(|port| port.mode == PublishMode::Ingress && port.published != 0)
}

/// A service keeps a port that it shares with its [successor](View::replaced_service), until it is removed.
fn oldest_first(mut services: Vec<&Arc<model::Service>>) -> Vec<&Arc<model::Service>> {
    services.sort_by_key(|service| service.meta.created_at);
    services
}

fn assigned_port(view: &View, service: &model::Service, port: &model::PortSpec) -> AssignedPort {
    let (published, protocol, target) = (port.published, port.protocol, port.target);
    let options = service.spec.labels.extensions().port(target);
    let service_name = service.spec.name.clone();
    let mut port_moves = view.port_moves(service);
    port_moves.retain(|it| protocol == Protocol::Tcp && it.target == target);
    AssignedPort {
        port_moves,
        published,
        protocol,
        target,
        service: service.id,
        service_name,
        forwarding_mode: options.forwarding_mode,
        timeouts: options.timeouts,
        host_ips: port.host_ips.clone(),
        preserves_client_address: options.preserves_client_address(protocol),
    }
}

fn group<K: Ord, V>(pairs: impl Iterator<Item = (K, V)>) -> BTreeMap<K, Vec<V>> {
    let mut groups: BTreeMap<K, Vec<V>> = BTreeMap::new();
    pairs.for_each(|(key, value)| groups.entry(key).or_default().push(value));
    groups
}
