//! The networks and published ports of this node, as managers assign them.

mod change;

use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::net::{IpAddr, Ipv4Addr};
use std::sync::Arc;
use std::time::{Duration, Instant};

use agent::{DrainScope, NetworkState};
use blocking_task::spawn_blocking;
use dataplane::{Dataplane, ListenFailure};
use model::{AttachmentId, NetworkId, NodeId, PortFailure, ServiceId, Subnet, TaskId};
use network::{
    Attachment, AttachmentStatus, Bridge, Ipv4Net, Network, Overlay, Peer, Resolver, VirtualIp, mac_of,
};
use problem::node_report::Reporter;
use timing::Backoff;
use tokio::sync::{Mutex, watch};

use super::DnsServer;
use crate::drain_progress::DrainProgress;
use crate::ingress_table::{self, service_ports};
use crate::lost_endpoints::LostEndpoints;
use crate::network_monitor::{DataPathHealth, NetworkMonitor, ProbeTargets};
use crate::node_tunnel::{NodeTunnel, TunnelCheckError};
use crate::proxied_services::{self, VirtualIps};
use crate::proxy_subnets::ProxySubnets;
use crate::reserved_ports::ReservedPorts;
use crate::{NetworkError, clock, port_failures};

/// The range of the nodes' own addresses on the ingress network, so that they take none from its subnet. RFC 2544
/// reserves it for benchmarks, so that it is not in use on the public internet.
pub(crate) const NODE_SUBNET: (Ipv4Addr, u8) = (Ipv4Addr::new(198, 18, 0, 0), 15);

/// The prefix length of the part of that range in which nodes have their numbers. The rest is
/// [`Subnet::INGRESS_OVERFLOW`].
pub(crate) const PROXIES_PREFIX: u8 = 16;

/// Timeout for a network to be applied again that was removed with its last container. Managers have already assigned
/// it for the next one.
const REAPPLY_TIMEOUT: Duration = Duration::from_secs(10);

/// Timeout for the name of a task's service. It never comes if the service has left the network meanwhile.
const SERVICE_TIMEOUT: Duration = Duration::from_secs(5);

/// The interval at which ports that could not be opened are checked.
const PORT_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// The interval of heartbeats to the proxy, a fraction of the time after which it fails health checks without them.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(3);

/// The networks and published ports of this node.
#[derive(Clone)]
pub struct Networks {
    pub(crate) network: Network,
    pub(crate) tunnel: NodeTunnel,
    /// The smallest MTU of the probed paths, if it is below that of the link.
    pub(crate) path_mtu: watch::Sender<Option<u32>>,
    pub(crate) data_path_health: watch::Sender<DataPathHealth>,
    pub(crate) unreachable_nodes: watch::Sender<BTreeSet<IpAddr>>,
    pub(crate) dns_server: DnsServer,
    pub(crate) dataplane: Dataplane,
    /// Set if the proxy got a table when the last state was applied.
    pub(crate) has_proxy_table: Arc<Mutex<bool>>,
    applied: watch::Sender<BTreeSet<String>>,
    /// The applied networks, as objects of the cluster.
    cluster_networks: watch::Sender<Vec<model::Network>>,
    /// The services whose names and virtual IPs are applied.
    services: watch::Sender<BTreeSet<(NetworkId, ServiceId)>>,
    /// The virtual IPs in the table of the proxy. Their backends are not kept current.
    proxied: watch::Sender<VirtualIps>,
    /// Written while `has_proxy_table` is locked, so that an older result never replaces a newer one.
    port_failures: watch::Sender<Vec<PortFailure>>,
    /// The TCP ports of the daemon.
    reserved_ports: Arc<BTreeSet<u16>>,
    /// The UDP port of the applied overlays.
    data_path_port: watch::Sender<Option<u16>>,
    probe_targets: watch::Sender<ProbeTargets>,
    /// The published ports that the proxy does not get, since they are reserved. Written as `port_failures`.
    withheld_ports: watch::Sender<Vec<ListenFailure>>,
    lost_endpoints: LostEndpoints,
    proxy_subnets: watch::Sender<ProxySubnets>,
}

impl Networks {
    /// Creates the handle over the networks, the DNS server and the proxy of published ports.
    pub fn new(network: Network, dns_server: DnsServer, dataplane: Dataplane) -> Self {
        let (applied, cluster_networks) = (watch::channel(BTreeSet::new()).0, watch::channel(Vec::new()).0);
        Self {
            tunnel: NodeTunnel::new(network.clone()),
            path_mtu: watch::Sender::default(),
            data_path_health: watch::Sender::default(),
            unreachable_nodes: watch::Sender::default(),
            network,
            dns_server,
            dataplane,
            has_proxy_table: Arc::default(),
            applied,
            cluster_networks,
            services: watch::Sender::default(),
            proxied: watch::Sender::default(),
            port_failures: watch::Sender::default(),
            reserved_ports: Arc::default(),
            data_path_port: watch::Sender::default(),
            probe_targets: watch::Sender::default(),
            withheld_ports: watch::Sender::default(),
            lost_endpoints: LostEndpoints::default(),
            proxy_subnets: watch::Sender::default(),
        }
    }

    /// Sets the TCP ports of the daemon, which are not published.
    pub fn with_reserved_ports(self, ports: BTreeSet<u16>) -> Self {
        Self { reserved_ports: Arc::new(ports), ..self }
    }

    pub(crate) fn reserved_ports(&self) -> ReservedPorts<'_> {
        ReservedPorts { tcp: &self.reserved_ports, udp: [*self.data_path_port.borrow(), self.tunnel.port()] }
    }

    /// Returns the published ports on which this node cannot listen, now and after each change.
    pub fn port_failures(&self) -> watch::Receiver<Vec<PortFailure>> {
        self.port_failures.subscribe()
    }

    /// Checks the networks for problems, periodically and forever. `manager_port` returns `None` on a worker.
    pub async fn monitor(
        &self,
        reporter: &Reporter,
        manager_port: &(dyn Fn() -> Option<u16> + Sync),
        content_port: u16,
        has_session: watch::Receiver<bool>,
    ) -> Infallible {
        let (targets, data_path_port) = (self.probe_targets.subscribe(), self.data_path_port.subscribe());
        let Self { network, dns_server, tunnel, path_mtu, .. } = self;
        NetworkMonitor {
            network,
            dns_server,
            tunnel,
            path_mtu,
            health: &self.data_path_health,
            unreachable_nodes: &self.unreachable_nodes,
            has_session,
            targets,
            data_path_port,
            manager_port,
            content_port,
            reporter,
        }
        .run()
        .await
    }

    /// Waits until one of the managers answers through the tunnel of this joining node, if the cluster is encrypted.
    pub async fn check_tunnel(
        &self,
        managers: watch::Receiver<BTreeMap<NodeId, String>>,
    ) -> Result<(), TunnelCheckError> {
        self.tunnel.check_join(managers).await
    }

    /// Tells the proxy that this daemon keeps its table current, forever.
    pub async fn send_heartbeats_forever(&self) -> Infallible {
        loop {
            tokio::time::sleep(HEARTBEAT_INTERVAL).await;
            let dataplane = self.dataplane.clone();
            if let Ok(Err(error)) = spawn_blocking(move || dataplane.send_heartbeat()).await {
                tracing::debug!(error = format::error_chain(&error), "cannot send a heartbeat to the proxy");
            }
        }
    }

    /// Resets the connections to endpoints that are gone, forever.
    pub async fn reset_connections_forever(&self) -> Infallible {
        self.lost_endpoints.reset_connections_forever(&self.network).await
    }

    /// Returns the applied networks, as objects of the cluster.
    pub fn cluster_networks(&self) -> Vec<model::Network> {
        self.cluster_networks.borrow().clone()
    }

    /// Waits until the network of a new attachment is applied on this node. It does not suffice that the network
    /// exists: it may be about to be removed with its previous last container.
    pub async fn wait_for_attachment(
        &self,
        attachment_id: AttachmentId,
        deadline: Duration,
    ) -> Result<(), NetworkError> {
        let mut cluster_networks = self.cluster_networks.subscribe();
        let is_known = |networks: &Vec<model::Network>| {
            networks
                .iter()
                .flat_map(|network| &network.attachments)
                .any(|attachment| attachment.id == attachment_id)
        };
        match tokio::time::timeout(deadline, cluster_networks.wait_for(is_known)).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(_)) | Err(_) => Err(NetworkError::AttachmentTimeout { seconds: deadline.as_secs() }),
        }
    }

    /// Waits until a network is applied on this node.
    pub async fn wait_for_network(&self, network_id: &str, deadline: Duration) -> Result<(), NetworkError> {
        let mut applied = self.applied.subscribe();
        let result =
            tokio::time::timeout(deadline, applied.wait_for(|networks| networks.contains(network_id))).await;
        match result {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(_)) | Err(_) => Err(NetworkError::NetworkTimeout {
                network: network_id.to_owned(),
                seconds: deadline.as_secs(),
            }),
        }
    }

    /// Waits until the name of a service is applied on a network, so that a task can resolve it at its start.
    pub async fn wait_for_service(&self, network: NetworkId, service: ServiceId) {
        let mut services = self.services.subscribe();
        let applied = services.wait_for(|services| services.contains(&(network, service)));
        if tokio::time::timeout(SERVICE_TIMEOUT, applied).await.is_err() {
            tracing::debug!(%network, %service, "starting a task whose service has no name on its network");
        }
    }

    /// Creates the network namespace of a container. With a resolver, its DNS queries are answered.
    pub async fn attach(
        &self,
        id: &str,
        attachment: &Attachment,
        resolver: Option<Resolver>,
        stack: Option<&str>,
    ) -> Result<AttachmentStatus, NetworkError> {
        let attached = self.attach_applied(id, attachment).await?;
        let Some(resolver) = resolver else { return Ok(attached) };
        if let Some(stack) = stack {
            self.dns_server.set_stack(id, stack);
        }
        if let Err(error) = self.dns_server.serve(id, &attached, &resolver).await {
            self.detach(id).await;
            return Err(error);
        }
        Ok(AttachmentStatus { resolver: Some(resolver), ..attached })
    }

    /// Attaches a container. If a network was just removed with its last container, this waits until it is applied
    /// again for the new one.
    async fn attach_applied(
        &self,
        id: &str,
        attachment: &Attachment,
    ) -> Result<AttachmentStatus, NetworkError> {
        loop {
            let mut applied = self.applied.subscribe();
            let error = match self.network.attach(id, attachment).await {
                Ok(attached) => return Ok(attached),
                Err(error) => error,
            };
            let network::Error::UnknownOverlay { network } = &error else {
                return Err(error.into());
            };
            let reapplied = async {
                applied.changed().await?;
                applied.wait_for(|networks| networks.contains(network)).await.map(drop)
            };
            if !matches!(tokio::time::timeout(REAPPLY_TIMEOUT, reapplied).await, Ok(Ok(()))) {
                return Err(error.into());
            }
        }
    }

    /// Waits until no client of a container has a request in flight, but at most for `timeout`.
    pub async fn wait_until_drained(
        &self,
        id: &str,
        processes: network::ProcessList,
        scope: &DrainScope,
        timeout: Duration,
    ) {
        /// Requests that were sent just before the container was removed from load balancing have arrived at the
        /// second check.
        const CHECK_INTERVAL: Duration = Duration::from_millis(20);
        const IDLE_CHECKS: u32 = 2;
        /// Long requests are checked less often.
        const BACKOFF: Backoff = Backoff { min: CHECK_INTERVAL, max: Duration::from_millis(200) };
        let start = std::time::Instant::now();
        let idle = async {
            let connections = self.network.container_sockets(id).await?;
            let (mut idle_checks, mut pause) = (0, CHECK_INTERVAL);
            let mut progress = DrainProgress::default();
            let proxies = self.proxy_subnets.borrow().clone();
            while idle_checks < IDLE_CHECKS {
                tokio::time::sleep(if idle_checks == 0 { pause } else { CHECK_INTERVAL }).await;
                let rule = |client, port| proxies.drained_when(scope, client, port);
                let activity = connections.activity(processes.clone(), rule).await?;
                if progress.is_drained(scope, start.elapsed(), activity) {
                    idle_checks += 1;
                } else {
                    idle_checks = 0;
                    pause = BACKOFF.next(pause);
                }
            }
            Ok::<_, network::Error>(())
        };
        match tokio::time::timeout(timeout, idle).await {
            Ok(Ok(())) => {}
            Ok(Err(error)) => {
                let error = format::error_chain(&error);
                tracing::warn!(
                    container = id,
                    error,
                    "stopping a container without knowing its requests in flight"
                );
            }
            Err(_) => {
                let seconds = timeout.as_secs_f64();
                tracing::info!(
                    container = id,
                    seconds,
                    "stopping a container although it has requests in flight"
                );
            }
        }
    }

    /// Removes the network namespace of a container.
    pub async fn detach(&self, id: &str) {
        self.dns_server.stop_serving(id);
        let endpoints = self.attached(id).map(|attached| attached.overlays).unwrap_or_default();
        if let Err(error) = self.network.detach(id).await {
            tracing::warn!(
                container = id,
                error = format::error_chain(&error),
                "cannot remove the network of a container"
            );
        }
        for endpoint in endpoints.iter().filter_map(|it| Some((it.network_id.parse().ok()?, it.address))) {
            self.lost_endpoints.lock().remove(endpoint, Instant::now());
        }
    }

    /// Returns the attachments of a container.
    pub fn attached(&self, id: &str) -> Option<AttachmentStatus> {
        self.network.attachment(id)
    }

    /// Applies the complete state of networks and published ports.
    pub async fn apply(&self, state: NetworkState) -> Result<(), NetworkError> {
        let overlays: Vec<Overlay> = state.overlays.iter().map(overlay).collect::<Result<_, _>>()?;
        self.lost_endpoints
            .lock()
            .replace(state.overlays.iter().map(|it| (it.id, all_peers(it))).collect(), Instant::now());
        // Comes before the addresses, since a name is resolved before its address is used.
        self.dns_server.set_overlays(&state.overlays);
        self.dns_server.restore_stacks(&state.task_stacks);
        self.dns_server.resume_pending().await;
        self.proxy_subnets.send_modify(|subnets| subnets.update(&state.overlays));
        self.tunnel.apply(&state, &overlays).await?;
        let virtual_ips = proxied_services::virtual_ips(&state);
        // Comes before the table, with which the proxy closes the listeners of an earlier daemon.
        let redirected = self.network.set_proxied(proxied_services::destinations(&virtual_ips)).await;
        self.network.set_log_index(state.log_index);
        self.data_path_port.send_replace(overlays.first().map(|overlay| overlay.port));
        self.probe_targets.send_replace(ProbeTargets::select(&state));
        self.cluster_networks.send_replace(state.networks.clone());
        self.services.send_replace(named_services(&state));
        self.applied.send_replace(overlays.iter().map(|overlay| overlay.network_id.clone()).collect());
        self.publish(&state, virtual_ips).await?;
        Ok(redirected?)
    }

    /// Serves the published ports through the ingress network, and the proxied virtual IPs.
    async fn publish(&self, state: &NetworkState, virtual_ips: VirtualIps) -> Result<(), NetworkError> {
        let mut has_proxy_table = self.has_proxy_table.lock().await;
        let dataplane = self.dataplane.clone();
        self.proxied.send_replace(virtual_ips.clone());
        let virtual_ips = proxied_services::table_entries(virtual_ips);
        let Some(ingress_overlay) = state.overlays.iter().find(|overlay| overlay.ingress_number.is_some())
        else {
            if !virtual_ips.is_empty() {
                let table = ingress::Table {
                    virtual_ips,
                    policies: ingress_table::policies(state),
                    ..ingress::Table::default()
                };
                *has_proxy_table = true;
                self.change_table(move |dataplane| dataplane.apply_without_network(table)).await?;
                self.mark_lost(&state.lost_tasks).await?;
            } else if std::mem::take(&mut *has_proxy_table) {
                spawn_blocking(move || dataplane.stop()).await?;
            }
            self.network.set_service_ports(BTreeSet::new());
            self.clear_port_failures();
            return Ok(());
        };
        let network = ingress_overlay.id.to_string();
        let namespace = self.network.overlay_namespace(&network)?;
        let routing = match &state.routing {
            Some(routing) => ingress_table::routing(routing),
            // The proxy keeps the routes while the daemon restarts.
            None => spawn_blocking(move || dataplane.routing()).await?,
        };
        let mut table = ingress_table::table(state, routing);
        table.virtual_ips = virtual_ips;
        self.withheld_ports.send_replace(self.reserved_ports().remove_from(&mut table));
        let bridges = Bridge::ALL.map(|bridge| self.network.subnet_of(bridge));
        table.local_subnets =
            bridges.iter().map(|net| (net.address(), net.prefix())).chain([NODE_SUBNET]).collect();
        self.network.set_service_ports(service_ports(&table));
        *has_proxy_table = true;
        self.change_table(move |dataplane| dataplane.apply(&network, namespace.into_file(), table)).await?;
        self.mark_lost(&state.lost_tasks).await
    }

    /// Changes the table of the proxy. `has_proxy_table` must be locked.
    async fn change_table(
        &self,
        change: impl FnOnce(Dataplane) -> Result<Vec<ListenFailure>, dataplane::Error> + Send + 'static,
    ) -> Result<(), NetworkError> {
        let dataplane = self.dataplane.clone();
        let result = spawn_blocking(move || change(dataplane)).await?;
        self.set_port_failures(result?);
        Ok(())
    }

    async fn mark_lost(&self, tasks: &[TaskId]) -> Result<(), NetworkError> {
        if tasks.is_empty() {
            return Ok(());
        }
        let tasks = tasks.iter().map(TaskId::to_string).collect();
        self.change_table(move |dataplane| dataplane.mark_lost(tasks)).await
    }

    fn clear_port_failures(&self) {
        self.withheld_ports.send_replace(Vec::new());
        self.set_port_failures(Vec::new());
    }

    fn set_port_failures(&self, mut reported: Vec<ListenFailure>) {
        reported.extend(self.withheld_ports.borrow().iter().cloned());
        let known = self.port_failures.borrow().clone();
        let now = clock::now();
        let failures = port_failures::update(&known, reported, now);
        if failures == known {
            return;
        }
        for PortFailure { port, error, .. } in failures.iter().filter(|failure| failure.since == now) {
            tracing::warn!(port, %error, "a port cannot be published on this node");
        }
        self.port_failures.send_replace(failures);
        if known.is_empty() {
            tokio::spawn(self.clone().poll_port_failures());
        }
    }

    /// Updates the port failures until there are none: the data plane retries by itself, and announces no success.
    async fn poll_port_failures(self) {
        loop {
            tokio::time::sleep(PORT_CHECK_INTERVAL).await;
            let has_proxy_table = self.has_proxy_table.lock().await;
            if !*has_proxy_table || self.port_failures.borrow().is_empty() {
                return;
            }
            let dataplane = self.dataplane.clone();
            // A process that does not answer is restarted by its handle.
            if let Ok(Ok(reported)) = spawn_blocking(move || dataplane.apply_deltas(Vec::new())).await {
                self.set_port_failures(reported);
            }
        }
    }

    /// Removes all networks and published ports of the cluster.
    pub async fn leave(&self) {
        let dataplane = self.dataplane.clone();
        *self.has_proxy_table.lock().await = false;
        if let Err(error) = spawn_blocking(move || dataplane.stop()).await {
            tracing::warn!(%error, "cannot stop serving published ports");
        }
        self.network.set_service_ports(BTreeSet::new());
        self.clear_port_failures();
        self.services.send_replace(BTreeSet::new());
        self.applied.send_replace(BTreeSet::new());
        self.probe_targets.send_replace(ProbeTargets::default());
        self.cluster_networks.send_replace(Vec::new());
        self.dns_server.set_overlays(&[]);
        if let Err(error) = self.network.leave_cluster().await {
            tracing::warn!(error = format::error_chain(&error), "cannot remove all networks");
        }
    }
}

fn named_services(state: &NetworkState) -> BTreeSet<(NetworkId, ServiceId)> {
    let overlays = state.overlays.iter();
    overlays.flat_map(|overlay| overlay.services.iter().map(|service| (overlay.id, service.id))).collect()
}

fn overlay(overlay: &agent::Overlay) -> Result<Overlay, NetworkError> {
    let net = |address, prefix| {
        Ipv4Net::new(address, prefix).ok_or(NetworkError::InvalidSubnet { address, prefix })
    };
    let peers = all_peers(overlay).iter().map(peer).collect();
    let routed = overlay.subnets().filter(|_| !overlay.additional_subnets.is_empty());
    Ok(Overlay {
        network_id: overlay.id.to_string(),
        vni: overlay.vni,
        port: overlay.data_path_port,
        subnet: net(overlay.subnet.base, overlay.subnet.prefix)?,
        overflow_subnet: Ipv4Net::new(Subnet::INGRESS_OVERFLOW.base, Subnet::INGRESS_OVERFLOW.prefix)
            .filter(|_| overlay.is_ingress),
        mtu: overlay.mtu,
        node_addresses: overlay
            .ingress_number
            .map(|number| net(node_address(number), 32))
            .transpose()?
            .into_iter()
            .collect(),
        routes: overlay
            .is_ingress
            .then(|| net(NODE_SUBNET.0, PROXIES_PREFIX))
            .into_iter()
            .chain(routed.map(|subnet| net(subnet.base, subnet.prefix)))
            .collect::<Result<_, _>>()?,
        peers,
        virtual_ips: virtual_ips(overlay),
        // Otherwise services of different networks could reach each other through the ingress network.
        is_isolated: overlay.is_ingress,
        transparent_proxies: Ipv4Net::new(NODE_SUBNET.0, PROXIES_PREFIX)
            .filter(|_| overlay.is_ingress && network::supports_transparent_proxies()),
        translated_proxies: overlay.proxy_subnet.map(|subnet| net(subnet.base, subnet.prefix)).transpose()?,
    })
}

/// Returns the containers and the proxies of other nodes.
fn all_peers(overlay: &agent::Overlay) -> Vec<agent::Peer> {
    let proxies = overlay.ingress_peers.iter().map(node_peer);
    let proxies = proxies.map(|Peer { address, node, .. }| agent::Peer {
        address,
        node,
        task: None,
        is_node_down: false,
    });
    overlay.peers.iter().copied().chain(proxies).collect()
}

fn peer(peer: &agent::Peer) -> Peer {
    Peer { address: peer.address, mac: mac_of(peer.address), node: peer.node }
}

/// Returns the endpoint on the ingress network of the node with a number and a data path address.
pub(crate) fn node_peer(&(number, node): &(u32, IpAddr)) -> Peer {
    Peer { address: node_address(number), mac: mac_of(node_address(number)), node }
}

/// Returns the virtual IPs of services, with the addresses of their ready tasks as backends.
fn virtual_ips(overlay: &agent::Overlay) -> Vec<VirtualIp> {
    let mut tasks: BTreeMap<ServiceId, Vec<Ipv4Addr>> = BTreeMap::new();
    for endpoint in overlay.endpoints.iter().filter(|endpoint| endpoint.is_ready) {
        tasks.entry(endpoint.service).or_default().push(endpoint.address);
    }
    let services = overlay.services.iter().filter_map(|service| Some((service.id, service.virtual_ip?)));
    services
        .map(|(id, address)| VirtualIp { address, backends: tasks.get(&id).cloned().unwrap_or_default() })
        .collect()
}

/// Returns the address of a node's proxy on the ingress network.
pub(crate) fn node_address(number: u32) -> Ipv4Addr {
    Ipv4Addr::from_bits(NODE_SUBNET.0.to_bits() + number)
}
