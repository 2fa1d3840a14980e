//! The desired state of a node's networks and published ports.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use model::{
    Attachment, ForwardingMode, Ipam, IpamPool, Meta, NetworkId, NetworkSpec, NodeId, PortSpec, PortTimeouts,
    Protocol, ServiceId, SpecVersion, Subnet, TaskId,
};
use wire::assignment::{
    AssignedCertificate, AssignedEndpoint, AssignedNetwork, AssignedNode, AssignedPolicy, AssignedPort,
    AssignedRoutes, AssignedService, AssignmentItem, AssignmentItems,
};

use crate::tunnel::{Tunnel, vtep};

/// The desired state of a node's networks and published ports.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct NetworkState {
    /// The log index at which the state was computed.
    pub log_index: u64,
    /// The overlay networks that the node participates in.
    pub overlays: Vec<Overlay>,
    /// The ports published on every node.
    pub ports: Vec<PublishedPort>,
    /// The same networks as objects of the Engine API.
    pub networks: Vec<model::Network>,
    /// `None` in a state from the journal, which has no routes since they come with keys.
    pub routing: Option<Routing>,
    /// The tasks whose nodes are down.
    pub lost_tasks: Vec<TaskId>,
    /// The stacks of the node's tasks, for the DNS of containers that an earlier daemon has started.
    pub task_stacks: BTreeMap<TaskId, String>,
    /// The load balancing policies that differ from the default one.
    pub policies: BTreeMap<ServiceId, AssignedPolicy>,
    /// Absent while the cluster is not encrypted.
    pub tunnel: Option<Tunnel>,
    /// The smallest MTU between any two nodes, if a path has a smaller one than its links.
    pub path_mtu: Option<u32>,
}

/// What is served on the ports of routes.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Routing {
    /// The routes of each service, with its backends. These have no port, since each route has its own.
    pub services: Vec<(Arc<AssignedRoutes>, Vec<Backend>)>,
    pub certificates: Vec<Arc<AssignedCertificate>>,
    pub trusted_proxies: route::TrustedProxies,
    pub health: route::NodeHealth,
}

/// An overlay network that the node participates in.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Overlay {
    pub id: NetworkId,
    pub name: String,
    /// The VXLAN network identifier.
    pub vni: u32,
    /// The UDP port of VXLAN.
    pub data_path_port: u16,
    pub subnet: Subnet,
    /// The subnets after the first.
    pub additional_subnets: Vec<Subnet>,
    /// Isolated: tasks have no default route.
    pub internal: bool,
    /// The user's MTU, if set.
    pub mtu: Option<u32>,
    /// Carries the traffic of the routing mesh, and has no DNS names.
    pub is_ingress: bool,
    /// The node's number, from which its address in the ingress network is derived; absent in other networks.
    pub ingress_number: Option<u32>,
    /// On the ingress network, the subnet in which tasks see the proxies, if the cluster has chosen one.
    pub proxy_subnet: Option<Subnet>,
    /// The endpoints on other nodes, for the forwarding database (FDB) of the VXLAN device.
    pub peers: Vec<Peer>,
    /// Numbers and addresses of the other nodes, in the ingress network only.
    pub ingress_peers: Vec<(u32, IpAddr)>,
    /// The services with DNS names in this network.
    pub services: Vec<NamedService>,
    /// The starting and serving tasks on all nodes, which have DNS names.
    pub endpoints: Vec<ServiceEndpoint>,
    /// The endpoints of standalone containers on all nodes.
    pub attachments: Vec<Attachment>,
}

/// The DNS names of a service in a network.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NamedService {
    pub id: ServiceId,
    pub name: String,
    /// Further names.
    pub aliases: Vec<String>,
    /// The stack whose tasks prefer these names to those of other services.
    pub stack: Option<String>,
    /// The address to which the names resolve; absent means the addresses of all tasks.
    pub virtual_ip: Option<Ipv4Addr>,
    /// The ports of its SRV records.
    pub ports: Vec<PortSpec>,
}

/// A task that starts or serves in a network.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServiceEndpoint {
    pub task: TaskId,
    pub service: ServiceId,
    pub address: Ipv4Addr,
    /// The name of the container.
    pub name: String,
    /// The host name set by the service; empty if none.
    pub hostname: String,
    /// It is among the addresses of `tasks.NAME`.
    pub is_running: bool,
    /// It is a backend of the virtual IP.
    pub is_ready: bool,
    pub spec_version: SpecVersion,
}

/// An endpoint on another node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Peer {
    pub address: Ipv4Addr,
    /// The VXLAN tunnel endpoint (VTEP): the address of the node, with encryption the one in its WireGuard tunnel.
    pub node: IpAddr,
    /// Absent for a standalone container.
    pub task: Option<TaskId>,
    /// Known for tasks only.
    pub is_node_down: bool,
}

/// A port published on every node, with its backends.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PublishedPort {
    /// The port outside.
    pub published: u16,
    pub protocol: Protocol,
    pub service_id: ServiceId,
    /// The name of the service; empty if it is unknown.
    pub service: String,
    pub forwarding_mode: ForwardingMode,
    pub timeouts: PortTimeouts,
    /// The addresses of the node on which the port is open; empty for all.
    pub host_ips: Vec<IpAddr>,
    pub backends: Vec<Backend>,
}

/// A task behind a published port.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Backend {
    pub task: TaskId,
    pub address: Ipv4Addr,
    /// The port inside the container.
    pub port: u16,
    /// It sees the address of the client.
    pub preserves_client_address: bool,
    /// The version of its task template; 0 if it is unknown.
    pub spec_version: SpecVersion,
    /// It gets only HTTP requests, and only while there is no other backend.
    pub is_fallback: bool,
}

impl Backend {
    pub(crate) fn of_port(endpoint: &AssignedEndpoint, port: &AssignedPort) -> Self {
        let preserves_client_address = port.preserves_client_address && endpoint.accepts_client_address;
        let target = model::PortMove::port_of(&port.port_moves, endpoint.spec_version, port.target);
        Self { port: target, preserves_client_address, ..Self::of_routes(endpoint) }
    }

    pub(crate) fn of_routes(endpoint: &AssignedEndpoint) -> Self {
        Self {
            task: endpoint.task,
            address: endpoint.address,
            port: 0,
            is_fallback: endpoint.is_fallback,
            preserves_client_address: false,
            spec_version: endpoint.spec_version,
        }
    }
}

impl Overlay {
    /// Returns all subnets.
    pub fn subnets(&self) -> impl Iterator<Item = Subnet> {
        [self.subnet].into_iter().chain(self.additional_subnets.iter().copied())
    }
}

/// The log index of a state that was read from the journal.
pub(crate) const JOURNAL_INDEX: u64 = 0;

impl NetworkState {
    /// Derives the state of node `own_node` from its assignments.
    pub fn from_items(own_node: NodeId, log_index: u64, items: &AssignmentItems) -> Self {
        let nodes = nodes(items);
        let own = nodes.get(&own_node).copied();
        let mut endpoints: BTreeMap<NetworkId, Vec<&AssignedEndpoint>> = BTreeMap::new();
        for item in items.values() {
            if let AssignmentItem::Endpoint(endpoint) = item {
                endpoints.entry(endpoint.network).or_default().push(endpoint);
            }
        }
        let endpoints_on =
            |network: NetworkId| endpoints.get(&network).map(Vec::as_slice).unwrap_or_default();
        let mut services: BTreeMap<NetworkId, Vec<NamedService>> = BTreeMap::new();
        for item in items.values() {
            if let AssignmentItem::Service(service) = item {
                services.entry(service.network).or_default().push(named_service(service));
            }
        }
        let networks: Vec<AssignedNetwork> = items
            .values()
            .filter_map(|item| {
                if let AssignmentItem::Network(network) = item { Some(network.clone()) } else { None }
            })
            .collect();
        let overlays = networks
            .iter()
            .map(|network| Overlay {
                id: network.id,
                name: network.name.clone(),
                vni: network.vni,
                data_path_port: network.data_path_port,
                subnet: network.subnet,
                additional_subnets: network.additional_subnets.clone(),
                internal: network.internal,
                mtu: network.mtu,
                is_ingress: network.ingress,
                ingress_number: own.and_then(|node| node.number).filter(|_| network.ingress),
                proxy_subnet: own.and_then(|node| node.proxy_subnet).filter(|_| network.ingress),
                peers: peers(own_node, network, endpoints_on(network.id), &nodes),
                ingress_peers: if network.ingress { ingress_peers(own_node, &nodes) } else { Vec::new() },
                services: services.remove(&network.id).unwrap_or_default(),
                endpoints: if network.ingress {
                    Vec::new()
                } else {
                    named_endpoints(endpoints_on(network.id))
                },
                attachments: network.attachments.clone(),
            })
            .collect();
        let ingress = networks.iter().find(|network| network.ingress);
        let ingress = ingress.map(|network| endpoints_on(network.id)).unwrap_or_default();
        let serving = serving_by_service(ingress);
        Self {
            log_index,
            overlays,
            ports: ports(items, &serving),
            policies: policies(items),
            networks: networks.iter().map(to_model).collect(),
            routing: (log_index != JOURNAL_INDEX).then(|| routing(items, &serving, own)),
            task_stacks: task_stacks(items),
            tunnel: own.and_then(|own| Tunnel::of(own, nodes.values().copied())),
            path_mtu: own.and_then(|own| own.data_path.path_mtu),
            lost_tasks: endpoints
                .values()
                .flatten()
                .filter(|endpoint| endpoint.is_node_down)
                .map(|endpoint| endpoint.task)
                .collect(),
        }
    }
}

fn nodes(items: &AssignmentItems) -> BTreeMap<NodeId, &AssignedNode> {
    items
        .values()
        .filter_map(|item| if let AssignmentItem::Node(node) = item { Some((node.id, node)) } else { None })
        .collect()
}

/// Returns a network as an object of the Engine API, as far as its fields are known on nodes.
fn to_model(network: &AssignedNetwork) -> model::Network {
    let AssignedNetwork { id, vni, subnet, internal, ingress, name, mtu: _, attachments, attachable, .. } =
        network;
    let subnets = [subnet].into_iter().chain(&network.additional_subnets);
    let pools = subnets.map(|subnet| IpamPool { subnet: Some(*subnet), ..IpamPool::default() }).collect();
    model::Network {
        id: *id,
        meta: Meta { created_at: network.created_at, updated_at: network.created_at, ..Meta::default() },
        spec: NetworkSpec {
            name: name.clone(),
            labels: network.labels.clone(),
            driver: "overlay".to_owned(),
            driver_opts: network.options.clone(),
            internal: *internal,
            attachable: *attachable,
            ingress: *ingress,
            ipam: Ipam { pools, ..Ipam::default() },
            config_from: String::new(),
        },
        subnet: Some(*subnet),
        vni: Some(*vni),
        last_address: None,
        attachments: attachments.clone(),
    }
}

/// Returns the endpoints on other nodes.
fn peers(
    own_node: NodeId,
    network: &AssignedNetwork,
    endpoints: &[&AssignedEndpoint],
    nodes: &BTreeMap<NodeId, &AssignedNode>,
) -> Vec<Peer> {
    let own = nodes.get(&own_node).copied();
    let tasks = endpoints
        .iter()
        .map(|endpoint| (endpoint.address, endpoint.node, Some(endpoint.task), endpoint.is_node_down));
    let others =
        network.attachments.iter().map(|attachment| (attachment.address, attachment.node, None, false));
    tasks
        .chain(others)
        .filter(|(_, node, _, _)| *node != own_node)
        .filter_map(|(address, node, task, is_node_down)| {
            Some(Peer { address, node: vtep(own, nodes.get(&node)?)?, task, is_node_down })
        })
        .collect()
}

fn ingress_peers(own_node: NodeId, nodes: &BTreeMap<NodeId, &AssignedNode>) -> Vec<(u32, IpAddr)> {
    let own = nodes.get(&own_node).copied();
    nodes
        .values()
        .filter(|node| node.id != own_node)
        .filter_map(|node| Some((node.number?, vtep(own, node)?)))
        .collect()
}

fn task_stacks(items: &AssignmentItems) -> BTreeMap<TaskId, String> {
    let stack_of = |item: &AssignmentItem| {
        let AssignmentItem::Task(task) = item else { return None };
        let key = wire::assignment::ItemKey::TaskTemplate(task.template_id());
        let AssignmentItem::TaskTemplate(template) = items.get(&key)? else { return None };
        Some((task.id, template.service_labels.get(model::STACK_LABEL)?.clone()))
    };
    items.values().filter_map(stack_of).collect()
}

fn named_service(service: &AssignedService) -> NamedService {
    let AssignedService { network: _, service: id, name, aliases, stack, virtual_ip, ports } = service;
    NamedService {
        id: *id,
        name: name.clone(),
        aliases: aliases.clone(),
        stack: stack.clone(),
        virtual_ip: *virtual_ip,
        ports: ports.clone(),
    }
}

fn named_endpoints(endpoints: &[&AssignedEndpoint]) -> Vec<ServiceEndpoint> {
    let named = endpoints.iter().filter(|endpoint| endpoint.serving || endpoint.is_waiting);
    named.map(|endpoint| ServiceEndpoint::from_endpoint(endpoint)).collect()
}

impl ServiceEndpoint {
    pub(crate) fn from_endpoint(endpoint: &AssignedEndpoint) -> Self {
        let AssignedEndpoint {
            network: _,
            task,
            service,
            address,
            node: _,
            serving,
            name,
            hostname,
            is_node_down: _,
            accepts_client_address: _,
            spec_version,
            is_waiting,
            is_fallback: _,
        } = endpoint;
        let (name, hostname) = (name.clone(), hostname.clone());
        Self {
            task: *task,
            service: *service,
            address: *address,
            name,
            hostname,
            is_running: *serving,
            is_ready: !is_waiting,
            spec_version: *spec_version,
        }
    }
}

type EndpointsByService<'e> = BTreeMap<ServiceId, Vec<&'e AssignedEndpoint>>;

fn serving_by_service<'e>(endpoints: &[&'e AssignedEndpoint]) -> EndpointsByService<'e> {
    let mut serving = EndpointsByService::new();
    for endpoint in endpoints.iter().filter(|endpoint| endpoint.serving || endpoint.is_fallback) {
        serving.entry(endpoint.service).or_default().push(endpoint);
    }
    serving
}

fn routing(
    items: &AssignmentItems,
    serving: &EndpointsByService<'_>,
    node: Option<&AssignedNode>,
) -> Routing {
    let trusted_proxies = node.map(|node| node.trusted_proxies.clone()).unwrap_or_default();
    let health = node.map(|node| node.health).unwrap_or_default();
    let mut routing = Routing { trusted_proxies, health, ..Routing::default() };
    for item in items.values() {
        if let AssignmentItem::Routes(routes) = item {
            let endpoints = serving.get(&routes.service).into_iter().flatten();
            routing
                .services
                .push((routes.clone(), endpoints.map(|endpoint| Backend::of_routes(endpoint)).collect()));
        } else if let AssignmentItem::Certificate(certificate) = item {
            routing.certificates.push(certificate.clone());
        }
    }
    routing
}

fn policies(items: &AssignmentItems) -> BTreeMap<ServiceId, AssignedPolicy> {
    items
        .values()
        .filter_map(|item| if let AssignmentItem::Policy(policy) = item { Some(policy) } else { None })
        .filter(|policy| policy.affects_proxies())
        .map(|policy| (policy.service, policy.clone()))
        .collect()
}

fn ports(items: &AssignmentItems, serving: &EndpointsByService<'_>) -> Vec<PublishedPort> {
    let backends = |port: &AssignedPort| {
        serving
            .get(&port.service)
            .into_iter()
            .flatten()
            .map(|endpoint| Backend::of_port(endpoint, port))
            .collect()
    };
    items
        .values()
        .filter_map(|item| if let AssignmentItem::Port(port) = item { Some(port) } else { None })
        .map(|port| PublishedPort {
            published: port.published,
            protocol: port.protocol,
            service_id: port.service,
            service: port.service_name.clone(),
            forwarding_mode: port.forwarding_mode,
            timeouts: port.timeouts,
            host_ips: port.host_ips.clone(),
            backends: backends(port),
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use model::AttachmentId;

    use super::*;

    const INGRESS: NetworkId = NetworkId::from_bits(1);
    const BACK: NetworkId = NetworkId::from_bits(3);
    const WEB: ServiceId = ServiceId::from_bits(2);
    const HERE: NodeId = NodeId::from_bits(10);
    const THERE: NodeId = NodeId::from_bits(11);

    fn node(id: NodeId, number: u32) -> AssignmentItem {
        let address = Some(IpAddr::V4(Ipv4Addr::new(192, 0, 2, number as u8)));
        AssignmentItem::Node(AssignedNode {
            id,
            address,
            number: Some(number),
            manager_address: None,
            bound_volumes: Default::default(),
            max_pause_ms: Default::default(),
            project_sources: Default::default(),
            accepted_conflicts: Default::default(),
            trusted_proxies: Default::default(),
            proxy_subnet: None,
            health: Default::default(),
            data_path: Default::default(),
        })
    }

    fn endpoint(network: NetworkId, task: u128, node: NodeId, serving: bool) -> AssignmentItem {
        let address = Ipv4Addr::new(10, 0, 0, task as u8);
        AssignmentItem::Endpoint(AssignedEndpoint {
            network,
            task: TaskId::from_bits(task),
            service: WEB,
            address,
            node,
            serving,
            name: format!("web.{task}"),
            hostname: String::new(),
            is_node_down: false,
            accepts_client_address: false,
            spec_version: SpecVersion(1),
            is_waiting: false,
            is_fallback: false,
        })
    }

    fn network(id: NetworkId, vni: u32) -> AssignmentItem {
        let subnet = "10.0.0.0/24".parse().unwrap();
        let (ingress, name) = (id == INGRESS, format!("net{vni}"));
        let attachment = |number: u8, node| Attachment {
            id: AttachmentId::from_bits(number.into()),
            node,
            container: String::new(),
            address: Ipv4Addr::new(10, 0, 0, number),
            names: Vec::new(),
        };
        let attachments =
            if ingress { Vec::new() } else { vec![attachment(20, HERE), attachment(21, THERE)] };
        AssignmentItem::Network(AssignedNetwork {
            ingress,
            name,
            mtu: Some(1300),
            attachments,
            ..AssignedNetwork::new(id, vni, subnet)
        })
    }

    fn state() -> NetworkState {
        let items = [
            network(INGRESS, 4096),
            network(BACK, 4097),
            node(HERE, 1),
            node(THERE, 2),
            endpoint(INGRESS, 5, HERE, true),
            endpoint(INGRESS, 6, THERE, true),
            endpoint(INGRESS, 7, THERE, false),
            endpoint(BACK, 15, HERE, true),
            endpoint(BACK, 16, THERE, true),
            endpoint(BACK, 17, HERE, false),
            AssignmentItem::Service(AssignedService {
                network: BACK,
                service: WEB,
                name: "web".into(),
                aliases: vec!["www".into()],
                stack: None,
                virtual_ip: None,
                ports: Vec::new(),
            }),
            AssignmentItem::Port(AssignedPort {
                port_moves: Vec::new(),
                published: 8080,
                protocol: Protocol::Tcp,
                target: 80,
                service: WEB,
                service_name: "web".into(),
                forwarding_mode: ForwardingMode::Http,
                timeouts: PortTimeouts::default(),
                preserves_client_address: false,
                host_ips: Vec::new(),
            }),
        ];
        NetworkState::from_items(HERE, 9, &items.into_iter().map(|item| (item.key(), item)).collect())
    }

    #[test]
    fn only_serving_tasks_are_backends_of_a_published_port() {
        let ports = state().ports;

        let backends: Vec<u8> = ports[0].backends.iter().map(|backend| backend.address.octets()[3]).collect();
        assert_eq!((ports.len(), ports[0].published, ports[0].backends[0].port), (1, 8080, 80));
        assert_eq!(ports[0].forwarding_mode, ForwardingMode::Http);
        assert_eq!(backends, [5, 6]);
    }

    #[test]
    fn draining_tasks_and_the_ingress_network_have_no_dns_names() {
        let [ingress, back] = &state().overlays[..] else { panic!("there are two networks") };

        let names: Vec<&str> = back.endpoints.iter().map(|member| member.name.as_str()).collect();
        assert_eq!(names, ["web.15", "web.16"]);
        assert_eq!((back.name.as_str(), back.mtu), ("net4097", Some(1300)));
        assert_eq!((back.services.len(), back.services[0].name.as_str()), (1, "web"));
        assert!(ingress.endpoints.is_empty() && ingress.services.is_empty());
    }

    #[test]
    fn peers_are_all_containers_of_other_nodes() {
        let NetworkState { overlays, networks, .. } = state();
        let overlay = &overlays[0];

        let peers = |overlay: &Overlay| -> Vec<u8> {
            overlay.peers.iter().map(|peer| peer.address.octets()[3]).collect()
        };
        assert_eq!((peers(overlay), peers(&overlays[1])), (vec![6, 7], vec![16, 21]));
        assert_eq!((overlays[1].attachments.len(), networks.len()), (2, 2));
        assert_eq!(overlay.ingress_number, Some(1));
        assert_eq!(overlay.ingress_peers, [(2, IpAddr::V4(Ipv4Addr::new(192, 0, 2, 2)))]);
    }
}
