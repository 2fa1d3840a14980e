use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;
use std::sync::Arc;

use agent::{NetworkState, ServiceIndex};
use model::{NodeId, Protocol, ServiceId, TaskId};
use proptest::collection::vec;
use proptest::prelude::*;
use wire::assignment::{
    AssignedCertificate, AssignedEndpoint, AssignedNetwork, AssignedNode, AssignedPolicy, AssignedPort,
    AssignedRoutes, AssignedService, AssignmentItem, AssignmentItems,
};

use super::*;
use crate::dns_server::{change_zone, zone};

const OWN: NodeId = NodeId::from_bits(1);
const HEALTH_PORT: u16 = 8999;
/// The number of kinds that [`item`] knows.
const KINDS: u16 = 9;

/// Returns two nodes, the ingress network 0, two other networks, and a route that keeps port 80 open.
fn cluster() -> AssignmentItems {
    let node = |number: u8| {
        AssignmentItem::Node(AssignedNode {
            id: NodeId::from_bits(number.into()),
            address: Some(Ipv4Addr::new(192, 0, 2, number).into()),
            number: Some(number.into()),
            manager_address: None,
            bound_volumes: Default::default(),
            max_pause_ms: Default::default(),
            project_sources: Default::default(),
            accepted_conflicts: Default::default(),
            trusted_proxies: Default::default(),
            proxy_subnet: None,
            health: route::NodeHealth { port: Some(HEALTH_PORT), ..Default::default() },
            data_path: Default::default(),
        })
    };
    let network = |number: u32| {
        let subnet = "10.0.0.0/8".parse().expect("it is a subnet");
        let network = AssignedNetwork::new(NetworkId::from_bits(number.into()), number + 1, subnet);
        AssignmentItem::Network(AssignedNetwork { ingress: number == 0, ..network })
    };
    let items = [node(1), node(2), network(0), network(1), network(2), routes(ServiceId::from_bits(9999), 0)];
    items.into_iter().map(|item| (item.key(), item)).collect()
}

/// Returns an item of a service. Items with the same `slot` compete for an address or a port.
fn item(kind: u16, service: u16, slot: u16, flags: [bool; 3]) -> AssignmentItem {
    let (name, task) = (format!("s{service}"), u128::from(service) * 0x1_0000 + u128::from(slot));
    let service = ServiceId::from_bits(service.into());
    let [high, low] = slot.to_be_bytes();
    match kind {
        0..=2 => AssignmentItem::Endpoint(AssignedEndpoint {
            network: NetworkId::from_bits(kind.into()),
            task: TaskId::from_bits(task),
            service,
            address: Ipv4Addr::new(10, 1, high, low),
            node: NodeId::from_bits(1 + u128::from(flags[0])),
            serving: !flags[1],
            name: format!("{name}.{slot}"),
            hostname: name,
            is_node_down: false,
            accepts_client_address: false,
            is_waiting: flags[2],
            is_fallback: false,
            spec_version: model::SpecVersion(1),
        }),
        3 | 4 => AssignmentItem::Service(AssignedService {
            network: NetworkId::from_bits(u128::from(kind) - 2),
            service,
            name,
            aliases: vec![flags[0].to_string()],
            stack: None,
            virtual_ip: (!flags[1]).then_some(Ipv4Addr::new(10, 2, high, low)),
            ports: Vec::new(),
        }),
        5 => AssignmentItem::Port(AssignedPort {
            port_moves: Vec::new(),
            published: 8000 + slot,
            protocol: if flags[0] { Protocol::Udp } else { Protocol::Tcp },
            target: 80 + u16::from(flags[1]),
            service,
            service_name: name,
            forwarding_mode: model::ForwardingMode::Bytes,
            timeouts: Default::default(),
            preserves_client_address: false,
            host_ips: if flags[2] { vec![Ipv4Addr::LOCALHOST.into()] } else { Vec::new() },
        }),
        6 => AssignmentItem::Policy(AssignedPolicy {
            service,
            traffic: Default::default(),
            is_autoscaled: true,
            scales_from_zero: !flags[0],
            has_several_replicas: false,
            has_planned_gap: false,
        }),
        7 => routes(service, slot),
        _ => AssignmentItem::Certificate(Arc::new(AssignedCertificate {
            host: format!("h{slot}.test"),
            pem: None,
            key_authorization: Some(name),
        })),
    }
}

fn routes(service: ServiceId, slot: u16) -> AssignmentItem {
    let labels = [("drover.route".to_owned(), format!("http://h{slot}.test"))].into_iter().collect();
    AssignmentItem::Routes(Arc::new(AssignedRoutes {
        port_moves: Vec::new(),
        service,
        service_name: service.to_string(),
        labels: model::RouteLabels { format: model::LabelFormat::Drover, labels, default_port: None },
        secrets: BTreeMap::new(),
        definitions: model::SecretData(Vec::new()),
    }))
}

fn address(item: &AssignmentItem) -> Option<(NetworkId, Ipv4Addr)> {
    if let AssignmentItem::Endpoint(endpoint) = item {
        return Some((endpoint.network, endpoint.address));
    }
    let AssignmentItem::Service(service) = item else { return None };
    Some((service.network, service.virtual_ip?))
}

/// Adds an item in place of the one that has its address.
fn put(items: &mut AssignmentItems, item: AssignmentItem) {
    let owner = items.values().find(|other| address(other).is_some() && address(other) == address(&item));
    if let Some(key) = owner.map(AssignmentItem::key) {
        items.remove(&key);
    }
    items.insert(item.key(), item);
}

/// What a node gives to the DNS server and the kernel for one network.
#[derive(Debug, PartialEq)]
struct AppliedOverlay {
    zone: dns::Zone,
    peers: BTreeSet<network::Peer>,
    virtual_ips: BTreeMap<Ipv4Addr, Arc<[Ipv4Addr]>>,
}

#[derive(Debug, PartialEq)]
struct AppliedNetworkState {
    overlays: BTreeMap<NetworkId, AppliedOverlay>,
    table: ingress::Table,
}

impl AppliedNetworkState {
    fn complete(state: &NetworkState) -> Self {
        let overlay = |it: &agent::Overlay| AppliedOverlay {
            zone: zone(&it.name, &it.services, &it.endpoints, &it.attachments),
            peers: it.peers.iter().map(peer).collect(),
            virtual_ips: virtual_ips(it).into_iter().map(|it| (it.address, it.backends.into())).collect(),
        };
        let routing = state.routing.as_ref().map(ingress_table::routing).unwrap_or_default();
        let mut table = ingress_table::table(state, routing);
        table.virtual_ips = proxied_services::table_entries(proxied_services::virtual_ips(state));
        Self { overlays: state.overlays.iter().map(|it| (it.id, overlay(it))).collect(), table }.sorted()
    }

    fn changed(mut self, change: &NetworkChange, proxied: &proxied_services::VirtualIps) -> Self {
        for id in change.networks() {
            let overlay = self.overlays.get_mut(&id).expect("the node has the network");
            change_zone(&mut overlay.zone, id, change);
            let delta = endpoint_delta(id, change);
            delta.change_virtual_ips(&mut overlay.virtual_ips);
            overlay.peers.retain(|peer| !delta.removed.contains(peer));
            overlay.peers.extend(delta.added);
        }
        for delta in change.ports.iter().filter_map(|(port, backends)| port_delta(*port, backends)) {
            self.table.apply_delta(&delta);
        }
        self.table.change_services(&change.services.as_ref().map(table_change).unwrap_or_default());
        for (service, backends) in &change.routes {
            self.table.routing.apply_delta(&route_delta(*service, backends));
        }
        for delta in proxied_services::deltas(proxied, &change.overlays) {
            self.table.apply_virtual_ip_delta(&delta);
        }
        self.sorted()
    }

    /// Sorts the backends, whose order depends on their history.
    fn sorted(mut self) -> Self {
        for backends in self.overlays.values_mut().flat_map(|overlay| overlay.virtual_ips.values_mut()) {
            Arc::make_mut(backends).sort_unstable();
        }
        let ingress::Table { ports, routing, virtual_ips, .. } = &mut self.table;
        let of_ports = ports
            .values_mut()
            .flat_map(|port| port.tcp.iter_mut().map(|tcp| &mut tcp.backends).chain(&mut port.udp));
        let of_routes = routing.services.values_mut().map(|service| &mut service.backends);
        for backends in of_ports.chain(of_routes).chain(virtual_ips.values_mut().map(|it| &mut it.backends)) {
            backends.sort_by_key(|backend| backend.address);
        }
        self
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    #[test]
    fn incremental_application_equals_complete_application(
        steps in vec(vec((0..KINDS, 0..3u16, 0..4u16, any::<[bool; 3]>(), 0..4u8), 1..5), 1..40),
    ) {
        let (mut items, mut index) = (cluster(), ServiceIndex::default());
        let mut applied = AppliedNetworkState::complete(&NetworkState::from_items(OWN, 1, &items));
        for step in steps {
            let before = items.clone();
            for (kind, service, slot, flags, operation) in step {
                let item = item(kind, service, slot, flags);
                if operation == 0 {
                    items.remove(&item.key());
                } else {
                    put(&mut items, item);
                }
            }
            let state = NetworkState::from_items(OWN, 1, &items);

            let change = NetworkChange::between(OWN, 1, &before, &items, &mut index);
            applied = applied.changed(&change.expect("only services differ"), &proxied_services::virtual_ips(&state));

            prop_assert_eq!(&applied, &AppliedNetworkState::complete(&state));
        }
    }
}

#[test]
fn change_of_one_service_does_not_depend_on_the_others() {
    let with_services = |services: std::ops::Range<u16>| {
        let mut items = cluster();
        let added =
            services.flat_map(|service| (0..KINDS).map(move |kind| item(kind, service, service, [false; 3])));
        items.extend(added.map(|item| (item.key(), item)));
        items
    };

    let [among_few, among_many] = [2, 200].map(|count| {
        let (without, with) = (with_services(1..count), with_services(0..count));
        let mut changed = with.clone();
        put(&mut changed, item(5, 0, 0, [false, true, false]));
        [(&without, &with), (&with, &changed), (&changed, &without)].map(|(before, after)| {
            NetworkChange::between(OWN, 1, before, after, &mut ServiceIndex::default()).unwrap()
        })
    });

    assert_eq!(among_few, among_many);
}

#[test]
fn port_that_replaces_one_of_the_node_needs_the_complete_state() {
    let (without, mut with) = (cluster(), cluster());
    put(&mut with, item(5, 0, HEALTH_PORT - 8000, [false; 3]));

    assert_eq!(NetworkChange::between(OWN, 1, &with, &without, &mut ServiceIndex::default()), None);
}
