//! The difference between two network states, for changes of tasks, services and certificates. Pure.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;

use model::{NetworkId, NodeId, Protocol, ServiceId, TaskId};
use wire::assignment::{
    AssignedEndpoint, AssignedNetwork, AssignedNode, AssignmentItem, AssignmentItems, ItemKey, differences,
};

use crate::network_state::{Backend, Overlay, Peer, ServiceEndpoint};
use crate::service_change::{Difference, Selection, ServiceChange};
use crate::service_index::ServiceIndex;
use crate::tunnel::{TunnelPeer, vtep};

/// The difference between two network states with the same networks and nodes. Its size depends on the
/// changes, not on the number of tasks or services.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct NetworkChange {
    /// The log index of the resulting state.
    pub log_index: u64,
    pub overlays: BTreeMap<NetworkId, OverlayChange>,
    pub ports: BTreeMap<(u16, Protocol), EndpointDelta<Backend>>,
    /// The services that are replaced as a whole. Their tasks are in no delta but that of peers.
    pub services: Option<ServiceChange>,
    /// The backends of services with routes.
    pub routes: BTreeMap<ServiceId, EndpointDelta<Backend>>,
    /// The tasks whose nodes have gone down.
    pub lost_tasks: Vec<TaskId>,
    /// The existing peers of the tunnel whose `key` or `is_probed` has changed.
    pub tunnel_peers: Vec<TunnelPeer>,
}

/// The changes of an overlay network.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct OverlayChange {
    /// Tasks on other nodes.
    pub peers: EndpointDelta<Peer>,
    /// Starting and serving tasks, which have DNS names.
    pub endpoints: EndpointDelta<ServiceEndpoint>,
    /// The backends behind virtual IPs, by virtual IP.
    pub backends: BTreeMap<Ipv4Addr, EndpointDelta<Ipv4Addr>>,
}

/// Endpoints that are removed and added.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct EndpointDelta<T> {
    pub removed: Vec<T>,
    pub added: Vec<T>,
}

impl<T> Default for EndpointDelta<T> {
    fn default() -> Self {
        Self { removed: Vec::new(), added: Vec::new() }
    }
}

impl<T: PartialEq> EndpointDelta<T> {
    fn add(&mut self, old: Option<T>, new: Option<T>) {
        if old != new {
            self.removed.extend(old);
            self.added.extend(new);
        }
    }
}

impl NetworkChange {
    /// Returns the difference between two sets of items for node `own_node`, or `None` if it needs the complete
    /// state. `index` is a cache, which the caller keeps for the next call.
    pub fn between(
        own_node: NodeId,
        log_index: u64,
        before: &AssignmentItems,
        after: &AssignmentItems,
        index: &mut ServiceIndex,
    ) -> Option<Self> {
        index.update(before);
        let listen_ports = index.listen_ports();
        index.update(after);
        // The first route of a port opens it, and the last one closes it.
        if index.listen_ports() != listen_ports {
            return None;
        }
        let mut change = Self { log_index, ..Self::default() };
        let differences: Vec<Difference<'_>> =
            differences(before, after).map(|(old, new)| [old, new]).collect();
        let selection = Selection::of(&differences, index);
        let context = NetworkContext { own_node, items: after, index, replaced: &selection.services };
        for [old, new] in differences {
            match old.or(new)? {
                AssignmentItem::Endpoint(_) => {
                    change.add(&context, old.and_then(as_endpoint), new.and_then(as_endpoint))
                }
                AssignmentItem::Node(node) => {
                    let new =
                        context.node(node.id).filter(|new| old.is_some() && has_same_addresses(node, new))?;
                    change
                        .tunnel_peers
                        .extend(TunnelPeer::of(new).filter(|_| node.data_path != new.data_path));
                }
                AssignmentItem::Network(_) => return None,
                // These are in the selection.
                AssignmentItem::Service(_)
                | AssignmentItem::Port(_)
                | AssignmentItem::Routes(_)
                | AssignmentItem::Policy(_)
                | AssignmentItem::Certificate(_) => {}
                AssignmentItem::Task(_)
                | AssignmentItem::TaskTemplate(_)
                | AssignmentItem::Secret(_)
                | AssignmentItem::Image(_) => {}
            }
        }
        if !selection.is_empty() {
            // Without an address on the ingress network, the proxy starts and stops with the services that need it.
            let (ingress, own) =
                (context.ingress()?, context.node(own_node).filter(|own| own.number.is_some())?);
            // A published port takes precedence over these.
            if listen_ports.into_iter().chain(own.health.port).any(|port| selection.has_tcp_port(port)) {
                return None;
            }
            let [before, after] =
                [before, after].map(|items| selection.state(own_node, log_index, ingress, items));
            change.services = Some(ServiceChange { before, after });
        }
        change.overlays.retain(|_, overlay| *overlay != OverlayChange::default());
        Some(change)
    }

    /// Returns the networks that the change concerns.
    pub fn networks(&self) -> BTreeSet<NetworkId> {
        // Both sides have the same ones.
        let replaced = self.services.iter().flat_map(|services| &services.after.overlays);
        let named = replaced.filter(|overlay| !overlay.is_ingress).map(|overlay| overlay.id);
        named.chain(self.overlays.keys().copied()).collect()
    }

    /// Returns the replaced services of a network, before and after the change.
    pub fn replaced_on(&self, network: NetworkId) -> [Option<&Overlay>; 2] {
        let Some(ServiceChange { before, after }) = &self.services else { return [None, None] };
        [before, after].map(|state| state.overlays.iter().find(|overlay| overlay.id == network))
    }

    fn add(
        &mut self,
        context: &NetworkContext<'_>,
        old: Option<&AssignedEndpoint>,
        new: Option<&AssignedEndpoint>,
    ) {
        let Some(key) = old.or(new).map(|endpoint| endpoint.network) else { return };
        let Some(network) = context.network(key) else { return };
        let overlay = self.overlays.entry(key).or_default();
        let peer = |endpoint| context.peer(endpoint);
        overlay.peers.add(old.and_then(peer), new.and_then(peer));
        self.lost_tasks.extend(new.filter(|endpoint| endpoint.is_node_down).map(|endpoint| endpoint.task));
        let sides = [old, new].map(|side| side.filter(|it| !context.replaced.contains(&it.service)));
        let [old, new] = sides
            .map(|side| side.filter(|it| it.serving || it.is_fallback || it.is_waiting && !network.ingress));
        if network.ingress {
            if context.ingress() == Some(key) {
                self.add_backends(context, old, new);
            }
            return;
        }
        overlay
            .endpoints
            .add(old.map(ServiceEndpoint::from_endpoint), new.map(ServiceEndpoint::from_endpoint));
        let backend = |endpoint: &AssignedEndpoint| {
            let address = context.virtual_ip(key, endpoint.service)?;
            (!endpoint.is_waiting).then_some((address, endpoint.address))
        };
        let (old, new) = (old.and_then(backend), new.and_then(backend));
        if old != new {
            if let Some((address, removed)) = old {
                overlay.backends.entry(address).or_default().removed.push(removed);
            }
            if let Some((address, added)) = new {
                overlay.backends.entry(address).or_default().added.push(added);
            }
        }
    }

    fn add_backends(
        &mut self,
        context: &NetworkContext<'_>,
        old: Option<&AssignedEndpoint>,
        new: Option<&AssignedEndpoint>,
    ) {
        // A task never changes its service.
        let service = old.or(new).map(|endpoint| endpoint.service);
        if let Some(service) =
            service.filter(|service| context.items.contains_key(&ItemKey::Routes(*service)))
        {
            self.routes
                .entry(service)
                .or_default()
                .add(old.map(Backend::of_routes), new.map(Backend::of_routes));
        }
        let services: BTreeSet<ServiceId> =
            old.into_iter().chain(new).map(|endpoint| endpoint.service).collect();
        for port in services.into_iter().flat_map(|service| context.index.ports(service)) {
            let backend = |endpoint: &AssignedEndpoint| {
                (endpoint.service == port.service).then(|| Backend::of_port(endpoint, port))
            };
            let (old, new) = (old.and_then(backend), new.and_then(backend));
            if old != new {
                self.ports.entry((port.published, port.protocol)).or_default().add(old, new);
            }
        }
    }
}

fn as_endpoint(item: &AssignmentItem) -> Option<&AssignedEndpoint> {
    if let AssignmentItem::Endpoint(endpoint) = item { Some(endpoint) } else { None }
}

/// Returns `true` if containers on the node are reachable in the same way as before, and its proxy has the same settings.
fn has_same_addresses(old: &AssignedNode, new: &AssignedNode) -> bool {
    let AssignedNode {
        id: _,
        address,
        number,
        manager_address: _,
        bound_volumes: _,
        max_pause_ms: _,
        project_sources: _,
        accepted_conflicts: _,
        trusted_proxies,
        proxy_subnet,
        health,
        data_path,
    } = new;
    old.address == *address
        && old.number == *number
        && old.trusted_proxies == *trusted_proxies
        && old.proxy_subnet == *proxy_subnet
        && old.health == *health
        && old.data_path.tunnel == data_path.tunnel
        && old.data_path.path_mtu == data_path.path_mtu
}

/// The items of a node beside endpoints.
struct NetworkContext<'a> {
    own_node: NodeId,
    items: &'a AssignmentItems,
    index: &'a ServiceIndex,
    /// The services that get no deltas.
    replaced: &'a BTreeSet<ServiceId>,
}

impl<'a> NetworkContext<'a> {
    fn network(&self, id: NetworkId) -> Option<&'a AssignedNetwork> {
        match self.items.get(&ItemKey::Network(id)) {
            Some(AssignmentItem::Network(network)) => Some(network),
            _ => None,
        }
    }

    fn node(&self, id: NodeId) -> Option<&'a AssignedNode> {
        match self.items.get(&ItemKey::Node(id)) {
            Some(AssignmentItem::Node(node)) => Some(node),
            _ => None,
        }
    }

    fn peer(&self, endpoint: &AssignedEndpoint) -> Option<Peer> {
        let other = self.node(endpoint.node).filter(|node| node.id != self.own_node)?;
        let node = vtep(self.node(self.own_node), other)?;
        Some(Peer {
            address: endpoint.address,
            node,
            task: Some(endpoint.task),
            is_node_down: endpoint.is_node_down,
        })
    }

    fn virtual_ip(&self, network: NetworkId, service: ServiceId) -> Option<Ipv4Addr> {
        match self.items.get(&ItemKey::Service(network, service)) {
            Some(AssignmentItem::Service(service)) => service.virtual_ip,
            _ => None,
        }
    }

    /// Returns the ingress network.
    fn ingress(&self) -> Option<NetworkId> {
        let range =
            ItemKey::Network(NetworkId::from_bits(0))..=ItemKey::Network(NetworkId::from_bits(u128::MAX));
        self.items.range(range).find_map(|(_, item)| match item {
            AssignmentItem::Network(network) => network.ingress.then_some(network.id),
            _ => None,
        })
    }
}

#[cfg(test)]
mod tests {
    use model::{ForwardingMode, PortTimeouts};
    use proptest::prelude::*;
    use wire::assignment::{AssignedPort, AssignedRoutes, AssignedService};

    use super::*;
    use crate::NetworkState;

    const INGRESS: NetworkId = NetworkId::from_bits(1);
    const BACK: NetworkId = NetworkId::from_bits(2);
    const NODES: u128 = 3;

    /// A task on a network: task, node, service, whether it serves, and whether it has a host name and waits.
    type TestTask = (u128, u8, u8, bool, bool);

    fn endpoint(network: NetworkId, (task, node, service, serving, is_named): TestTask) -> AssignmentItem {
        AssignmentItem::Endpoint(AssignedEndpoint {
            network,
            task: TaskId::from_bits(task),
            service: ServiceId::from_bits(u128::from(service)),
            address: Ipv4Addr::new(10, 0, if network == BACK { 2 } else { 1 }, 10 + task as u8),
            node: NodeId::from_bits(u128::from(node)),
            serving,
            name: format!("s{service}.{task}"),
            hostname: if is_named { "host".into() } else { String::new() },
            is_node_down: false,
            accepts_client_address: node != 0,
            spec_version: model::SpecVersion(1),
            is_waiting: network == BACK && is_named,
            is_fallback: network == INGRESS && is_named && !serving,
        })
    }

    fn node(id: u128, manager_address: Option<String>) -> AssignmentItem {
        // One of the nodes has not reported its address yet.
        let address = (id > 0).then(|| Ipv4Addr::new(192, 0, 2, id as u8).into());
        AssignmentItem::Node(AssignedNode {
            id: NodeId::from_bits(id),
            address,
            number: Some(id as u32),
            manager_address,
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

    /// Two networks, one of them the ingress network, and two services with one port each, one of them with a virtual
    /// IP.
    fn items(test_tasks: &BTreeMap<(bool, u128), TestTask>) -> AssignmentItems {
        let network = |id, ingress| {
            let (subnet, name) = ("10.0.0.0/16".parse().unwrap(), "net".to_owned());
            AssignmentItem::Network(AssignedNetwork { ingress, name, ..AssignedNetwork::new(id, 1, subnet) })
        };
        let service = |id: u8| {
            let (service, virtual_ip) =
                (ServiceId::from_bits(id.into()), (id == 0).then_some([10, 0, 2, 2].into()));
            let (name, aliases) = (format!("s{id}"), Vec::new());
            AssignmentItem::Service(AssignedService {
                network: BACK,
                service,
                name,
                aliases,
                stack: None,
                virtual_ip,
                ports: Vec::new(),
            })
        };
        let port = |id: u8| {
            let (service, traffic) = (ServiceId::from_bits(id.into()), ForwardingMode::Bytes);
            let published = 8000 + u16::from(id);
            AssignmentItem::Port(AssignedPort {
                port_moves: Vec::new(),
                published,
                protocol: Protocol::Tcp,
                target: 80,
                service,
                service_name: String::new(),
                forwarding_mode: traffic,
                timeouts: PortTimeouts::default(),
                preserves_client_address: id == 0,
                host_ips: Vec::new(),
            })
        };
        let fixed = [network(INGRESS, true), network(BACK, false)].into_iter();
        let fixed = fixed
            .chain((0..NODES).map(|id| node(id, None)))
            .chain((0..2).flat_map(|id| [service(id), port(id)]));
        let tasks = test_tasks
            .iter()
            .map(|((is_ingress, _), task)| endpoint(if *is_ingress { INGRESS } else { BACK }, *task));
        fixed.chain(tasks).map(|item| (item.key(), item)).collect()
    }

    fn apply_delta<T: PartialEq + Clone>(
        list: &mut Vec<T>,
        EndpointDelta { removed, added }: &EndpointDelta<T>,
    ) {
        for item in removed {
            list.remove(list.iter().position(|other| other == item).expect("only present items are removed"));
        }
        list.extend_from_slice(added);
    }

    /// Returns the backends of virtual IPs.
    fn virtual_ips(state: &NetworkState) -> BTreeMap<(NetworkId, Ipv4Addr), BTreeSet<Ipv4Addr>> {
        let overlays = state.overlays.iter();
        let backends = overlays.flat_map(|overlay| {
            overlay.services.iter().filter_map(|service| {
                let members =
                    overlay.endpoints.iter().filter(|member| member.service == service.id && member.is_ready);
                Some(((overlay.id, service.virtual_ip?), members.map(|member| member.address).collect()))
            })
        });
        backends.collect()
    }

    fn sorted(mut state: NetworkState) -> NetworkState {
        for overlay in &mut state.overlays {
            overlay.peers.sort_unstable();
            overlay.endpoints.sort_unstable_by_key(|member| member.task);
        }
        state.ports.iter_mut().for_each(|port| port.backends.sort_unstable());
        state
    }

    fn any_tasks() -> impl Strategy<Value = BTreeMap<(bool, u128), TestTask>> {
        let fields = (any::<bool>(), 0..8u128, 0..NODES as u8, 0..2u8, any::<bool>(), any::<bool>());
        let one = |(is_ingress, task, node, service, serving, is_named)| {
            ((is_ingress, task), (task, node, service, serving, is_named))
        };
        prop::collection::vec(fields, 0..12).prop_map(move |all| all.into_iter().map(one).collect())
    }

    proptest! {
        #[test]
        fn incremental_change_matches_a_full_recomputation(before in any_tasks(), after in any_tasks()) {
            let own = NodeId::from_bits(1);
            let (before, after) = (items(&before), items(&after));
            let (former, latter) = (NetworkState::from_items(own, 1, &before), NetworkState::from_items(own, 2, &after));

            let change = between(&before, &after).expect("only tasks differ");

            let mut changed_virtual_ips = virtual_ips(&former);
            let mut changed = former;
            changed.log_index = change.log_index;
            for overlay in &mut changed.overlays {
                let Some(OverlayChange { peers, endpoints, backends }) = change.overlays.get(&overlay.id) else { continue };
                apply_delta(&mut overlay.peers, peers);
                apply_delta(&mut overlay.endpoints, endpoints);
                for (address, EndpointDelta { removed, added }) in backends {
                    let present = changed_virtual_ips.get_mut(&(overlay.id, *address)).expect("a service has it");
                    removed.iter().for_each(|address| assert!(present.remove(address)));
                    added.iter().for_each(|address| assert!(present.insert(*address)));
                }
            }
            for port in &mut changed.ports {
                if let Some(backends) = change.ports.get(&(port.published, port.protocol)) {
                    apply_delta(&mut port.backends, backends);
                }
            }
            prop_assert_eq!(changed_virtual_ips, virtual_ips(&latter));
            prop_assert_eq!(sorted(changed), sorted(latter));
        }

        #[test]
        fn updated_index_equals_a_new_one(before in any_tasks(), after in any_tasks()) {
            let before = with_route(&items(&before), ServiceId::from_bits(1), "https://a.test");
            let after = with_route(&items(&after), ServiceId::from_bits(1), "http://a.test");
            let (mut updated, mut new) = (ServiceIndex::default(), ServiceIndex::default());

            updated.update(&before);
            updated.update(&after);
            new.update(&after);

            prop_assert_eq!(updated.listen_ports(), [80]);
            prop_assert_eq!(updated, new);
        }
    }

    fn between(before: &AssignmentItems, after: &AssignmentItems) -> Option<NetworkChange> {
        NetworkChange::between(NodeId::from_bits(1), 2, before, after, &mut ServiceIndex::default())
    }

    fn with_route(items: &AssignmentItems, service: ServiceId, url: &str) -> AssignmentItems {
        let labels = model::RouteLabels {
            format: model::LabelFormat::Drover,
            labels: [("drover.route".to_owned(), url.to_owned())].into_iter().collect(),
            default_port: None,
        };
        let routes = AssignedRoutes {
            port_moves: Vec::new(),
            service,
            service_name: String::new(),
            labels,
            secrets: BTreeMap::new(),
            definitions: model::SecretData(Vec::new()),
        };
        items.update(ItemKey::Routes(service), AssignmentItem::Routes(routes.into()))
    }

    #[test]
    fn route_is_a_change_of_its_service_alone_unless_it_opens_or_closes_a_port() {
        let [published, first, added] = [1, 7, 8].map(ServiceId::from_bits);
        let with_tasks = |count| {
            let tasks = (0..count).map(|task| ((true, task), (task, 2, 8, task != 2, false)));
            with_route(&items(&tasks.collect()), first, "http://a.test")
        };
        let (before, after) = (with_tasks(1), with_route(&with_tasks(3), added, "http://b.test"));
        let with_tls = with_route(&before, added, "https://b.test");
        let with_port = with_route(&before, published, "http://b.test");

        let change = between(&before, &after).unwrap();

        let complete = NetworkState::from_items(NodeId::from_bits(1), 2, &after).routing.unwrap();
        assert_eq!(change.services.unwrap().after.routing.unwrap().services, complete.services[1..]);
        assert!(change.routes.is_empty());
        let removal = between(&after, &before).unwrap().services.unwrap();
        assert_eq!(removal.before.routing.unwrap().services, complete.services[1..]);
        assert!(removal.after.routing.unwrap().services.is_empty());
        assert_eq!((between(&before, &with_tls), between(&with_tls, &before)), (None, None));
        assert_eq!(between(&with_port, &before).unwrap().services.unwrap().after.ports.len(), 1);
    }

    #[test]
    fn task_of_a_node_that_goes_down_leaves_its_routes_and_is_lost() {
        let (service, task) = (ServiceId::from_bits(1), (5, 2, 1, true, false));
        let before = with_route(&items(&[((true, 5), task)].into()), service, "http://a.test");
        let AssignmentItem::Endpoint(live) = endpoint(INGRESS, task) else { panic!("an endpoint") };
        let down =
            AssignmentItem::Endpoint(AssignedEndpoint { serving: false, is_node_down: true, ..live.clone() });

        let change = between(&before, &before.update(down.key(), down)).unwrap();

        assert_eq!(
            change.routes[&service],
            EndpointDelta { removed: vec![Backend::of_routes(&live)], added: Vec::new() }
        );
        assert_eq!(change.lost_tasks, [live.task]);
    }

    #[test]
    fn changes_of_nodes_and_networks_require_a_full_recomputation() {
        let before = items(&BTreeMap::new());
        let with = |item: AssignmentItem| before.update(item.key(), item);
        let without = |key: ItemKey| before.without(&key);
        let between = |after: &AssignmentItems| between(&before, after);

        let secret = model::Secret {
            id: model::SecretId::from_bits(3),
            meta: model::Meta::default(),
            kind: model::SecretKind::Secret,
            spec: model::SecretSpec::default(),
        };
        for irrelevant in [node(2, Some("m:2377".into())), AssignmentItem::Secret(secret.into())] {
            let unchanged = NetworkChange { log_index: 2, ..NetworkChange::default() };
            assert_eq!(between(&with(irrelevant)), Some(unchanged));
        }
        for after in [
            with(node(7, None)),
            without(ItemKey::Node(NodeId::from_bits(2))),
            without(ItemKey::Network(BACK)),
        ] {
            assert_eq!(between(&after), None);
        }
    }
}
