//! Assignments: the tasks, networks, endpoints and other items that a node needs, sent as a complete set and then as
//! differences.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;

use imbl::OrdMap;
use imbl::ordmap::DiffItem;
use model::{
    Attachment, CertificateId, ForwardingMode, KeeperState, KeptImageId, Labels, NetworkId, NodeId, PortMove,
    PortSpec, PortTimeouts, Protocol, RegistryAuth, RouteLabels, Secret, SecretData, SecretId, ServiceId,
    Subnet, Task, TaskId, TaskTemplate, TaskTemplateId, Timestamp, TrafficPolicy, Version,
};

/// The complete assignments of a node, by key. Clones share all data, so that the journal and the runtime each have
/// their own, and a comparison skips what both share.
pub type AssignmentItems = OrdMap<ItemKey, AssignmentItem>;

/// Returns the items that differ between two sets, each before and after.
pub fn differences<'a>(
    before: &'a AssignmentItems,
    after: &'a AssignmentItems,
) -> impl Iterator<Item = (Option<&'a AssignmentItem>, Option<&'a AssignmentItem>)> {
    before.diff(after).map(|difference| match difference {
        DiffItem::Add(_, item) => (None, Some(item)),
        DiffItem::Update { old: (_, old_item), new: (_, new_item) } => (Some(old_item), Some(new_item)),
        DiffItem::Remove(_, item) => (Some(item), None),
    })
}

/// An item of a node's assignments.
#[derive(Debug, Clone, PartialEq)]
pub enum AssignmentItem {
    /// A task assigned to the node.
    Task(Arc<Task>),
    /// The spec of a task of the node.
    TaskTemplate(Arc<TaskTemplate>),
    /// A network that the node participates in.
    Network(AssignedNetwork),
    /// The endpoint of a task on any node, in a network that the node participates in.
    Endpoint(AssignedEndpoint),
    /// Any node of the cluster, including the receiver.
    Node(AssignedNode),
    /// A port published on every node.
    Port(AssignedPort),
    /// The DNS names of a service in a network that the node participates in.
    Service(AssignedService),
    /// A secret or config that a task of the node uses.
    Secret(Arc<Secret>),
    /// The routes of a service, which every node serves.
    Routes(Arc<AssignedRoutes>),
    /// The certificate of a host from an ACME server.
    Certificate(Arc<AssignedCertificate>),
    /// The load balancing policy of a service, unless it is the default one.
    Policy(AssignedPolicy),
    /// An image that the node has to keep.
    Image(Arc<AssignedImage>),
}

/// The key of an [`AssignmentItem`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ItemKey {
    Task(TaskId),
    TaskTemplate(TaskTemplateId),
    Network(NetworkId),
    Endpoint(NetworkId, TaskId),
    Node(NodeId),
    Port(u16, Protocol),
    Service(NetworkId, ServiceId),
    Secret(SecretId),
    Routes(ServiceId),
    Certificate(CertificateId),
    Policy(ServiceId),
    Image(KeptImageId),
}

/// A network that a node participates in.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AssignedNetwork {
    pub id: NetworkId,
    /// The VXLAN network identifier.
    pub vni: u32,
    /// The UDP port of VXLAN.
    pub data_path_port: u16,
    pub subnet: Subnet,
    /// The subnets after the first.
    pub additional_subnets: Vec<Subnet>,
    /// Isolated: tasks have no default route.
    pub internal: bool,
    /// Carries the traffic of the routing mesh.
    pub ingress: bool,
    pub name: String,
    /// The user's MTU; absent means the largest one that the underlay allows.
    pub mtu: Option<u32>,
    /// The endpoints of standalone containers: those of the receiving node, and those on other live nodes.
    pub attachments: Vec<Attachment>,
    /// Allows standalone containers to attach.
    pub attachable: bool,
    pub created_at: Timestamp,
    pub labels: Labels,
    /// The user's driver options.
    pub options: Labels,
}

impl AssignedNetwork {
    /// Creates a network with the properties of its VXLAN device and defaults for all others.
    pub fn new(id: NetworkId, vni: u32, subnet: Subnet) -> Self {
        Self {
            id,
            vni,
            data_path_port: model::Cluster::DATA_PATH_PORT_DEFAULT,
            subnet,
            additional_subnets: Vec::new(),
            internal: false,
            ingress: false,
            name: String::new(),
            mtu: None,
            attachments: Vec::new(),
            attachable: false,
            created_at: Timestamp(0),
            labels: Labels::new(),
            options: Labels::new(),
        }
    }

    /// Returns the prefix length of an address on the network.
    pub fn prefix_of(&self, address: Ipv4Addr) -> u8 {
        let additional = self.additional_subnets.iter().find(|subnet| subnet.contains(address));
        Subnet::prefix_of(address, additional.unwrap_or(&self.subnet).prefix)
    }
}

/// The endpoint of a task on a network.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AssignedEndpoint {
    pub network: NetworkId,
    pub task: TaskId,
    pub service: ServiceId,
    pub address: Ipv4Addr,
    pub node: NodeId,
    /// Accepts new connections and requests; `false` while the task drains.
    pub serving: bool,
    /// The name of the task's container; empty in the ingress network, which has no DNS names.
    pub name: String,
    /// The host name set by the service; empty if none.
    pub hostname: String,
    /// Its node is down, so that requests that wait for it may be retried.
    pub is_node_down: bool,
    /// It can answer connections with the address of a client.
    pub accepts_client_address: bool,
    /// Set while the task starts: its own names resolve, but it is no backend of the virtual IP. With `serving`, it runs and
    /// waits for its ports.
    pub is_waiting: bool,
    /// It drains for an update, and still gets HTTP requests while no replica is `serving`. Only in the ingress network.
    pub is_fallback: bool,
    /// The version of the task template.
    pub spec_version: model::SpecVersion,
}

/// The routes of a service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AssignedRoutes {
    pub service: ServiceId,
    pub service_name: String,
    pub labels: RouteLabels,
    /// The secrets with certificates, by their names in the labels.
    pub secrets: BTreeMap<String, SecretData>,
    /// What the references in the labels stand for, as the crate `route-resolution` encodes it.
    pub definitions: SecretData,
    /// The ports of earlier versions.
    pub port_moves: Vec<PortMove>,
}

/// The certificate of a host from an ACME server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AssignedCertificate {
    pub host: String,
    /// The chain and its key, once they are issued.
    pub pem: Option<SecretData>,
    /// The response to the challenge of the order in progress.
    pub key_authorization: Option<String>,
}

/// The load balancing policy of a service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AssignedPolicy {
    pub service: ServiceId,
    pub traffic: TrafficPolicy,
    /// Proxies measure its load.
    pub is_autoscaled: bool,
    /// The autoscaler starts a replica for its first client.
    pub scales_from_zero: bool,
    /// It is global or has several replicas, so that a node may restart one without managers.
    pub has_several_replicas: bool,
    /// An update or a rollback has left it without a replica that serves.
    pub has_planned_gap: bool,
}

impl AssignedPolicy {
    /// Returns `true` if proxies treat the service differently from one without a policy.
    pub fn affects_proxies(&self) -> bool {
        self.is_autoscaled || self.has_planned_gap || self.traffic != TrafficPolicy::default()
    }

    /// Returns `true` if proxies hold its clients while it has no replica.
    pub fn holds_clients(&self) -> bool {
        self.scales_from_zero || self.has_planned_gap
    }
}

/// An image that a node has to keep.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AssignedImage {
    pub id: KeptImageId,
    pub name: String,
    /// The last resolution of the name for the node's architecture.
    pub resolved: Option<image_reference::Digest>,
    pub requested_at: Version,
    /// The state that managers have stored for the node.
    pub state: KeeperState,
    /// In the order of their use; empty while the image is held.
    pub credentials: Vec<RegistryAuth>,
}

/// The state of an [`AssignedImage`], as its node reports it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeeperReport {
    pub image: KeptImageId,
    pub requested_at: Version,
    pub state: KeeperState,
    /// Set if the node knows the image from a registry outside of the cluster.
    pub is_in_registry: bool,
    /// Set if the image is for a platform that the node cannot run.
    pub is_foreign: bool,
}

/// The properties of a cluster node that other nodes need.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AssignedNode {
    pub id: NodeId,
    /// The address at which other nodes reach the node's containers.
    pub address: Option<IpAddr>,
    /// The node's number, from which its address in the ingress network is derived.
    pub number: Option<u32>,
    /// `host:port` of the manager, if the node is one.
    pub manager_address: Option<String>,
    /// Only for the node itself: its volumes that existing services are bound to, with the names of these.
    pub bound_volumes: model::Labels,
    /// Only for the node itself: the `max_pause` of those of its volumes whose services set one.
    pub max_pause_ms: BTreeMap<String, u32>,
    /// Only for the node itself: the project archives that its project volumes are to have.
    pub project_sources: model::Labels,
    /// Only for the node itself: the volumes to which an unproven update brings files, and whether it accepts conflicts.
    pub accepted_conflicts: BTreeMap<String, bool>,
    /// Only for the node itself.
    pub trusted_proxies: route::TrustedProxies,
    /// Only for the node itself: the subnet in which its tasks see the proxies.
    pub proxy_subnet: Option<Subnet>,
    /// Only for the node itself.
    pub health: route::NodeHealth,
    pub data_path: AssignedDataPath,
}

/// The encryption and the MTU of a node's traffic to other nodes, and the confinement of its tasks.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct AssignedDataPath {
    /// Only for other nodes: the public key in use.
    pub tunnel_key: Option<model::TunnelKey>,
    /// The receiver tests the path to this node that the next phase uses.
    pub is_probed: bool,
    /// Only for the node itself. Boxed, so that other items do not grow.
    pub tunnel: Option<Box<AssignedTunnel>>,
    /// Only for the node itself: the path MTU of the cluster.
    pub path_mtu: Option<u32>,
    /// Only for the node itself: its tasks may reach nothing outside the cluster.
    pub is_confined: bool,
}

/// The tunnel of the receiving node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct AssignedTunnel {
    pub settings: model::TunnelSettings,
    /// The UDP port of VXLAN.
    pub data_path_port: u16,
}

/// A port published on every node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AssignedPort {
    /// The port outside.
    pub published: u16,
    pub protocol: Protocol,
    /// The port inside the containers.
    pub target: u16,
    /// The service that receives the traffic.
    pub service: ServiceId,
    /// The name of the service; empty if the manager did not send it.
    pub service_name: String,
    pub forwarding_mode: ForwardingMode,
    pub timeouts: PortTimeouts,
    /// The proxy connects with the address of the client, to endpoints that accept that.
    pub preserves_client_address: bool,
    /// The addresses of the node on which the port is open; empty for all.
    pub host_ips: Vec<IpAddr>,
    /// The targets of earlier versions.
    pub port_moves: Vec<PortMove>,
}

/// The DNS names of a service in a network.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AssignedService {
    pub network: NetworkId,
    pub service: ServiceId,
    pub name: String,
    /// Further names in this network.
    pub aliases: Vec<String>,
    /// The stack whose tasks prefer these names to those of other services.
    pub stack: Option<String>,
    /// The address to which the names resolve; absent means the addresses of all tasks.
    pub virtual_ip: Option<Ipv4Addr>,
    /// The ports of the service's spec, for SRV records.
    pub ports: Vec<PortSpec>,
}

/// Returns the container name of a task, which consists of the service name, the slot or else the node, and the task
/// id.
pub fn container_name(task: &Task, service_name: &str) -> String {
    let Task { id, slot, node, .. } = task;
    match (slot, node) {
        (0, Some(node)) => format!("{service_name}.{node}.{id}"),
        _ => format!("{service_name}.{slot}.{id}"),
    }
}

impl AssignmentItem {
    /// Returns the key of the item.
    pub fn key(&self) -> ItemKey {
        match self {
            Self::Task(task) => ItemKey::Task(task.id),
            Self::TaskTemplate(spec) => ItemKey::TaskTemplate(spec.id),
            Self::Network(network) => ItemKey::Network(network.id),
            Self::Endpoint(endpoint) => ItemKey::Endpoint(endpoint.network, endpoint.task),
            Self::Node(node) => ItemKey::Node(node.id),
            Self::Port(port) => ItemKey::Port(port.published, port.protocol),
            Self::Service(service) => ItemKey::Service(service.network, service.service),
            Self::Secret(secret) => ItemKey::Secret(secret.id),
            Self::Image(image) => ItemKey::Image(image.id),
            Self::Policy(policy) => ItemKey::Policy(policy.service),
            Self::Routes(routes) => ItemKey::Routes(routes.service),
            Self::Certificate(certificate) => ItemKey::Certificate(CertificateId::of_host(&certificate.host)),
        }
    }
}

/// A complete set of assignments, or a difference to the previous message.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Assignment {
    /// 0 for the complete set at the start of a session; incremented by each difference.
    pub sequence: u64,
    /// The log index at which the message was computed.
    pub log_index: u64,
    /// Items that are added or replaced.
    pub put: Vec<AssignmentItem>,
    /// Items that are removed.
    pub removed: Vec<ItemKey>,
}

impl Assignment {
    /// Creates the complete set at the start of a session.
    pub fn complete(log_index: u64, items: &AssignmentItems) -> Self {
        Self { sequence: 0, log_index, put: items.values().cloned().collect(), removed: Vec::new() }
    }

    /// Returns `true` if the message can change a node's networks, DNS names or published ports. This is the case for
    /// complete sets, and for any items except tasks, specs, secrets and images.
    pub fn affects_networks(&self) -> bool {
        let concerns = |key: ItemKey| match key {
            ItemKey::Task(_) | ItemKey::TaskTemplate(_) | ItemKey::Secret(_) | ItemKey::Image(_) => false,
            ItemKey::Network(_)
            | ItemKey::Endpoint(..)
            | ItemKey::Node(_)
            | ItemKey::Port(..)
            | ItemKey::Service(..)
            | ItemKey::Routes(_)
            | ItemKey::Policy(_)
            | ItemKey::Certificate(_) => true,
        };
        self.sequence == 0
            || self.put.iter().map(AssignmentItem::key).chain(self.removed.iter().copied()).any(concerns)
    }

    /// Returns `true` if the message can change the set of known nodes.
    pub fn affects_nodes(&self) -> bool {
        let keys = self.put.iter().map(AssignmentItem::key).chain(self.removed.iter().copied());
        self.sequence == 0 || keys.into_iter().any(|key| matches!(key, ItemKey::Node(_)))
    }

    /// Returns `true` if the message contains a task that has to stop.
    pub fn has_stopping_tasks(&self) -> bool {
        self.put.iter().any(
            |item| matches!(item, AssignmentItem::Task(task) if task.is_stopping() || task.is_out_of_service()),
        )
    }

    /// Applies the message to the assignments of a node.
    pub fn apply(self, items: &mut AssignmentItems) {
        if self.sequence == 0 {
            items.clear();
        }
        for key in &self.removed {
            items.remove(key);
        }
        items.extend(self.put.into_iter().map(|item| (item.key(), item)));
    }
}

#[cfg(test)]
mod tests {
    use model::AttachmentId;
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;
    use crate::{pb, samples};

    fn items(parts: &[(u16, u16)]) -> AssignmentItems {
        let port = |(published, target): &(u16, u16)| {
            let service = ServiceId::from_bits(7);
            let forwarding_mode = ForwardingMode::Bytes;
            AssignmentItem::Port(AssignedPort {
                port_moves: Vec::new(),
                published: *published,
                protocol: Protocol::Udp,
                target: *target,
                service,
                service_name: "web".into(),
                forwarding_mode,
                timeouts: PortTimeouts::default(),
                preserves_client_address: false,
                host_ips: Vec::new(),
            })
        };
        parts.iter().map(port).map(|item| (item.key(), item)).collect()
    }

    /// Returns the difference that turns one set into the other.
    fn between(before: &AssignmentItems, after: &AssignmentItems) -> Assignment {
        let mut assignment = Assignment { sequence: 1, log_index: 9, ..Assignment::default() };
        for (old_item, new_item) in differences(before, after) {
            match (old_item, new_item) {
                (Some(removed_item), None) => assignment.removed.push(removed_item.key()),
                (_, new_item) => assignment.put.extend(new_item.cloned()),
            }
        }
        assignment
    }

    #[test]
    fn applying_a_delta_yields_the_target_set() {
        let before = items(&[(1, 80), (2, 80), (3, 80)]);
        let after = items(&[(1, 80), (2, 81), (4, 80)]);

        let difference = between(&before, &after);
        let (put_count, removed_count) = (difference.put.len(), difference.removed.len());
        let mut items = before.clone();
        difference.apply(&mut items);

        assert_eq!((put_count, removed_count), (2, 1));
        assert_eq!(items, after);
        assert_eq!(differences(&after, &after).count(), 0);
    }

    #[test]
    fn complete_set_replaces_previous_assignments() {
        let mut known_items = items(&[(1, 80)]);

        Assignment::complete(5, &items(&[(2, 80)])).apply(&mut known_items);

        assert_eq!(known_items, items(&[(2, 80)]));
    }

    fn attachment(node: NodeId, address: Ipv4Addr) -> Attachment {
        Attachment {
            id: AttachmentId::from_bits(5),
            node,
            container: "c0ffee".into(),
            address,
            names: vec!["client".into()],
        }
    }

    fn node_item(id: NodeId) -> AssignmentItem {
        AssignmentItem::Node(AssignedNode {
            id,
            address: None,
            number: Some(0),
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

    #[test]
    fn every_item_kind_round_trips() {
        let (network, task, node) = (NetworkId::from_bits(1), TaskId::from_bits(2), NodeId::from_bits(3));
        let (service, address) = (ServiceId::from_bits(4), Ipv4Addr::new(10, 0, 0, 9));
        let assignment = Assignment {
            sequence: 3,
            log_index: 17,
            put: vec![
                AssignmentItem::Network(AssignedNetwork {
                    id: network,
                    vni: 4097,
                    data_path_port: 7789,
                    additional_subnets: Vec::new(),
                    subnet: "10.0.0.0/24".parse().unwrap(),
                    internal: true,
                    ingress: false,
                    name: "back".into(),
                    mtu: Some(1350),
                    attachments: vec![attachment(node, address)],
                    attachable: true,
                    created_at: Timestamp(6),
                    labels: [("tier".to_owned(), "b".to_owned())].into(),
                    options: Labels::new(),
                }),
                AssignmentItem::Endpoint(AssignedEndpoint {
                    network,
                    task,
                    service,
                    address,
                    node,
                    serving: true,
                    name: "web.1.x".into(),
                    hostname: "web-one".into(),
                    is_node_down: false,
                    accepts_client_address: false,
                    spec_version: model::SpecVersion(1),
                    is_waiting: true,
                    is_fallback: false,
                }),
                node_item(node),
                items(&[(8080, 80)])[&ItemKey::Port(8080, Protocol::Udp)].clone(),
                AssignmentItem::Service(AssignedService {
                    network,
                    service,
                    name: "web".into(),
                    aliases: vec!["www".into()],
                    stack: None,
                    virtual_ip: Some(Ipv4Addr::new(10, 0, 0, 2)),
                    ports: Vec::new(),
                }),
            ],
            removed: vec![
                ItemKey::Task(task),
                ItemKey::TaskTemplate(TaskTemplateId { service, version: model::SpecVersion(2) }),
                ItemKey::Endpoint(network, task),
                ItemKey::Port(53, Protocol::Udp),
                ItemKey::Service(network, service),
            ],
        };

        assert_eq!(Assignment::try_from(pb::Assignment::from(&assignment)).unwrap(), assignment);
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        #[test]
        fn every_assignment_round_trips(
            sequence in any::<u64>(), log_index in any::<u64>(), put in vec(samples::item(), 0..6),
        ) {
            let removed = put.iter().map(AssignmentItem::key).collect();
            let assignment = Assignment { sequence, log_index, put, removed };

            let decoded = Assignment::try_from(pb::Assignment::from(&assignment)).unwrap();

            prop_assert_eq!(decoded, assignment);
        }

        #[test]
        fn delta_between_random_sets_yields_the_target_set(
            first in vec(samples::item(), 0..8), second in vec(samples::item(), 0..8), kept_count in 0..8usize,
        ) {
            let set = |items: &[AssignmentItem]| items.iter().map(|item| (item.key(), item.clone())).collect::<AssignmentItems>();
            let before = set(&first);
            let after = set(&[&first[..kept_count.min(first.len())], &second].concat());

            let mut known_items = before.clone();
            between(&before, &after).apply(&mut known_items);

            prop_assert_eq!(known_items, after);
        }
    }
}
