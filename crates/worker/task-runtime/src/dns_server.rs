//! DNS for the containers of this host: each container sends its queries inside its own network namespace, and this
//! process answers them.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::os::fd::OwnedFd;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use agent::{NamedService, NetworkChange, ServiceEndpoint};
use async_trait::async_trait;
use container_config::health::PROBE_VARIABLE;
use dataplane::{Dataplane, FdStore};
use dns::{Client, Server, Upstream, Zone};
use engine::{DnsDefaults, NetworkLink};
use engine_json::{NetworkService, NetworkTask, container_id};
use model::{Attachment, NetworkId, PortSpec};
use network::{
    AttachmentStatus, Bridge, LocalAttachmentStatus, Network, ProcessList, RESOLVER, Resolver,
    ResolverSockets,
};

use crate::NetworkError;

/// The DNS server of this host's containers. Networks of any kind can have a zone, by network id.
#[derive(Clone)]
pub struct DnsServer {
    network: Network,
    /// Returns the process list of a container.
    processes: Arc<dyn Fn(&str) -> ProcessList + Send + Sync>,
    server: Server,
    defaults: Arc<DnsDefaults>,
    /// Holds the DNS sockets of containers while there is no daemon.
    fd_store: FdStore,
    /// Containers of an earlier process that wait until the zones of their overlays are set. Before that, the answer
    /// to their queries would be NXDOMAIN.
    pending: Arc<Mutex<BTreeMap<String, Option<ResolverSockets>>>>,
    /// The overlays that have a zone.
    overlay_zones: Arc<Mutex<BTreeSet<NetworkId>>>,
    /// The stacks of tasks, by container.
    stacks: Arc<Mutex<BTreeMap<String, String>>>,
    /// Held while the upstream servers of containers are chosen and set, so that a new container misses no change.
    upstreams: Arc<Mutex<()>>,
}

impl DnsServer {
    /// Creates the server over the network of this host. `dataplane` stores its sockets.
    pub fn new(
        network: Network,
        processes: impl Fn(&str) -> ProcessList + Send + Sync + 'static,
        dataplane: Dataplane,
        defaults: DnsDefaults,
    ) -> Self {
        let server = Server::new(dns::Config::default());
        Self {
            network,
            processes: Arc::new(processes),
            server,
            defaults: Arc::new(defaults),
            fd_store: FdStore::new(dataplane),
            pending: Arc::default(),
            overlay_zones: Arc::default(),
            stacks: Arc::default(),
            upstreams: Arc::default(),
        }
    }

    /// Continues to serve the containers of an earlier process; those on overlays once
    /// [`resume_pending`](Self::resume_pending) is called.
    pub async fn resume(&self) {
        let mut stored = self.stored_sockets().await;
        for (id, attached) in self.network.attached() {
            let Some(resolver) = &attached.resolver else { continue };
            let sockets = stored.remove(&id);
            if attached.overlays.is_empty() && !self.is_standalone_on_overlay(&id) {
                self.resume_container(&id, &attached, resolver, sockets).await;
            } else {
                self.lock_pending().insert(id, sockets);
            }
        }
        // The remaining sockets belong to containers that have exited meanwhile.
        stored.keys().for_each(|id| self.fd_store.remove(id));
    }

    /// Returns `true` if the container is a standalone container on an overlay.
    fn is_standalone_on_overlay(&self, id: &str) -> bool {
        let interfaces = self.network.local_attachment(id).unwrap_or_default().interfaces;
        interfaces.iter().any(|it| it.gateway.is_unspecified() && it.network.parse::<NetworkId>().is_ok())
    }

    /// Restores the stacks of the containers that wait for [`resume_pending`](Self::resume_pending).
    pub(crate) fn restore_stacks(&self, stacks: &BTreeMap<model::TaskId, String>) {
        let pending = self.lock_pending();
        if !pending.is_empty() {
            let stacks = stacks.iter().map(|(task, stack)| (container_id(*task), stack.clone()));
            self.lock_stacks().extend(stacks.filter(|(id, _)| pending.contains_key(id)));
        }
    }

    /// Sets the stack of a container that is about to be served.
    pub(crate) fn set_stack(&self, id: &str, stack: &str) {
        self.lock_stacks().insert(id.to_owned(), stack.to_owned());
    }

    fn lock_stacks(&self) -> MutexGuard<'_, BTreeMap<String, String>> {
        // Each step leaves the map consistent.
        self.stacks.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Serves the containers that wait for the zones of their overlays.
    pub async fn resume_pending(&self) {
        let waiting = std::mem::take(&mut *self.lock_pending());
        for (id, sockets) in waiting {
            if let Some(attached) = self.network.attachment(&id)
                && let Some(resolver) = &attached.resolver
            {
                self.resume_container(&id, &attached, resolver, sockets).await;
            }
        }
    }

    async fn resume_container(
        &self,
        id: &str,
        attached: &AttachmentStatus,
        resolver: &Resolver,
        stored: Option<ResolverSockets>,
    ) {
        if let Err(error) = self.serve_on(id, attached, resolver, stored).await {
            tracing::warn!(
                container = id,
                error = format::error_chain(&error),
                "DNS queries of a container are not answered"
            );
        }
    }

    /// Returns the sockets that an earlier process had open, by container.
    async fn stored_sockets(&self) -> BTreeMap<String, ResolverSockets> {
        let fd_store = self.fd_store.clone();
        let stored = blocking_task::spawn_blocking(move || fd_store.stored()).await;
        let stored = stored.map_err(std::io::Error::other).flatten().unwrap_or_else(|error| {
            tracing::warn!(%error, "DNS queries of containers from before the start of this daemon are not answered");
            BTreeMap::new()
        });
        let pair = |(id, sockets): (String, Vec<OwnedFd>)| {
            let [udp, tcp] = sockets.try_into().ok()?;
            Some((id, ResolverSockets { udp: udp.into(), tcp: tcp.into() }))
        };
        stored.into_iter().filter_map(pair).collect()
    }

    /// Stores the sockets of a container, so that they outlive this process.
    fn store_sockets(&self, id: &str, sockets: &ResolverSockets) {
        let duplicate = || Ok([sockets.udp.try_clone()?.into(), sockets.tcp.try_clone()?.into()]);
        match duplicate() {
            Ok(copies) => self.fd_store.store(id, copies.into()),
            Err::<_, std::io::Error>(error) => {
                tracing::warn!(container = id, %error, "its DNS queries will fail while there is no daemon");
            }
        }
    }

    fn lock_pending(&self) -> MutexGuard<'_, BTreeMap<String, Option<ResolverSockets>>> {
        // Each step leaves the map consistent.
        self.pending.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Answers the DNS queries of a container. Other names are forwarded: see [`Upstream::select`].
    pub async fn serve(
        &self,
        id: &str,
        attached: &AttachmentStatus,
        resolver: &Resolver,
    ) -> Result<(), NetworkError> {
        self.serve_on(id, attached, resolver, None).await
    }

    async fn serve_on(
        &self,
        id: &str,
        attached: &AttachmentStatus,
        resolver: &Resolver,
        stored: Option<ResolverSockets>,
    ) -> Result<(), NetworkError> {
        let is_new = stored.is_none();
        if is_new {
            // The sockets of the earlier process would replace those that are opened now.
            self.lock_pending().remove(id);
        }
        let sockets = self.network.open_resolver(id, resolver, stored).await?;
        if is_new {
            self.store_sockets(id, &sockets);
        }
        let ResolverSockets { udp, tcp } = sockets;
        let (network, container) = (self.network.clone(), id.to_owned());
        let enter = move || network.container_namespace(&container).map_err(io::Error::other)?.enter();
        let _upstreams = self.upstreams.lock().unwrap_or_else(PoisonError::into_inner);
        self.server
            .serve(id, self.client(id, attached, resolver), (udp, tcp), Arc::new(enter))
            .map_err(NetworkError::Dns)
    }

    /// Chooses the upstream servers of all served containers again, after a change of their confinement.
    pub(crate) fn update_upstreams(&self) {
        let _upstreams = self.upstreams.lock().unwrap_or_else(PoisonError::into_inner);
        for (id, attached) in self.network.attached() {
            if let Some(resolver) = &attached.resolver {
                self.server.replace(&id, self.client(&id, &attached, resolver));
            }
        }
    }

    /// Returns the networks of a container, and the upstream servers for other names.
    fn client(&self, id: &str, attached: &AttachmentStatus, resolver: &Resolver) -> Client {
        let local = self.network.local_attachment(id).unwrap_or_default();
        let has_default_route = attached.bridge_address.is_some() || local.default_route_network.is_some();
        // The packet filter does not stop the queries that this process sends from the host.
        let is_confined = self.network.is_confined()
            && attached.interface.as_ref().is_some_and(|it| it.bridge == Bridge::Isolated);
        let upstream =
            upstream(&resolver.servers, &self.defaults.nameservers, has_default_route && !is_confined);
        let host_gateway = self.host_gateway(attached, &local);
        let overlays = attached.overlays.iter().map(|overlay| overlay.network_id.clone());
        let locals = local.interfaces.into_iter().map(|interface| interface.network);
        let stack = self.lock_stacks().get(id).cloned();
        let addresses = attached.overlays.iter().map(|overlay| overlay.address).collect();
        let health_check =
            Some(dns::HealthCheck { processes: (self.processes)(id), variable: PROBE_VARIABLE });
        Client {
            networks: overlays.chain(locals).collect(),
            stack,
            upstream,
            addresses,
            health_check,
            host_gateway,
        }
    }

    /// Returns the IPv4 address of `--host-gateway-ip`, or else the gateway of a container.
    fn host_gateway(&self, attached: &AttachmentStatus, local: &LocalAttachmentStatus) -> Option<Ipv4Addr> {
        let configured = self.defaults.host_gateway.iter().find_map(|address| match address {
            IpAddr::V4(address) => Some(*address),
            IpAddr::V6(_) => None,
        });
        let egress =
            local.interfaces.iter().find(|it| Some(&it.network) == local.default_route_network.as_ref());
        configured.or(attached.interface.as_ref().map(|it| it.gateway)).or(egress.map(|it| it.gateway))
    }

    pub(crate) fn failed_lookups(&self) -> Vec<dns::FailedLookup> {
        let mut failed = self.server.failed_lookups();
        if self.network.is_confined() {
            // Outside names are meant to fail.
            failed.retain(|lookup| !lookup.name.contains('.'));
        }
        failed
    }

    pub(crate) fn answer_lifetime(&self, address: Ipv4Addr) -> std::time::Duration {
        self.server.answer_lifetime(address)
    }

    /// Stops serving a container.
    pub fn stop_serving(&self, id: &str) {
        self.lock_pending().remove(id);
        self.lock_stacks().remove(id);
        self.server.stop(id);
        self.fd_store.remove(id);
    }

    /// Sets the zones of the cluster's overlays, and removes the former ones that are not among them.
    pub fn set_overlays(&self, overlays: &[agent::Overlay]) {
        let mut overlay_zones = self.lock_overlay_zones();
        let named_overlays = overlays.iter().filter(|overlay| !overlay.is_ingress);
        let named_overlays: BTreeMap<NetworkId, &agent::Overlay> =
            named_overlays.map(|overlay| (overlay.id, overlay)).collect();
        for id in overlay_zones.extract_if(.., |id| !named_overlays.contains_key(id)) {
            self.server.remove_zone(&id.to_string());
        }
        for (id, agent::Overlay { name, services, endpoints, attachments, .. }) in named_overlays {
            self.server.put_zone(&id.to_string(), zone(name, services, endpoints, attachments));
            overlay_zones.insert(id);
        }
    }

    /// Applies changes of tasks and services to the zones of overlays. Queries see none or all of the change of a zone.
    pub fn apply_change(&self, change: &NetworkChange) {
        for id in change.networks() {
            self.server.change_zone(&id.to_string(), |zone| change_zone(zone, id, change));
        }
    }

    /// Returns the services whose names resolve on an overlay, by name.
    pub(crate) fn services_on(&self, network: NetworkId) -> BTreeMap<String, NetworkService> {
        self.server.zone(&network.to_string()).as_deref().map(services_json).unwrap_or_default()
    }

    fn lock_overlay_zones(&self) -> MutexGuard<'_, BTreeSet<NetworkId>> {
        // Each zone is replaced as a whole.
        self.overlay_zones.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[async_trait]
impl engine::ContainerDns for DnsServer {
    async fn serve_container(&self, container: &str, servers: Vec<IpAddr>) -> Result<(), engine::Error> {
        let resolver = Resolver { servers };
        let missing = || engine::Error::internal(&NetworkError::NotAttached(container.to_owned()));
        let attached = self.network.attachment(container).ok_or_else(missing)?;
        if self.server.replace(container, self.client(container, &attached, &resolver)) {
            return Ok(());
        }
        DnsServer::serve(self, container, &attached, &resolver)
            .await
            .map_err(|error| engine::Error::internal(&error))
    }

    fn defaults(&self) -> DnsDefaults {
        DnsDefaults::clone(&self.defaults)
    }

    fn stop_container(&self, container: &str) {
        DnsServer::stop_serving(self, container);
    }

    fn set_network_names(&self, network_id: &str, name: &str, endpoints: Vec<engine::NamedEndpoint>) {
        if endpoints.is_empty() {
            return self.server.remove_zone(network_id);
        }
        let mut zone = Zone::new(name, &[], &[]);
        for engine::NamedEndpoint { names, address, ipv6_address } in endpoints {
            zone.add(dns::ContainerRecord { names, address }, None);
            if let Some(ipv6_address) = ipv6_address {
                zone.add_ipv6_address(address, ipv6_address);
            }
        }
        self.server.put_zone(network_id, zone);
    }

    fn set_links(&self, container: &str, links: Vec<NetworkLink>) {
        let convert =
            |NetworkLink { network_id, alias, target }| dns::Link { network: network_id, alias, target };
        self.server.set_links(container, links.into_iter().map(convert).collect());
    }
}

/// Returns the upstream servers for names outside the zones.
fn upstream(servers: &[IpAddr], defaults: &[IpAddr], has_default_route: bool) -> Upstream {
    // A query to the resolver's own address from inside the container would be a loop.
    let servers: Vec<IpAddr> = servers.iter().copied().filter(|server| *server != RESOLVER).collect();
    Upstream::select(&servers, defaults, has_default_route)
}

/// Parses the configured nameservers, and ignores those that are not IP addresses.
pub fn parse_resolver(servers: &[String]) -> Resolver {
    Resolver { servers: servers.iter().filter_map(|server| server.parse::<IpAddr>().ok()).collect() }
}

pub(crate) fn zone(
    network: &str,
    services: &[NamedService],
    endpoints: &[ServiceEndpoint],
    attachments: &[Attachment],
) -> Zone {
    let standalone = attachments.iter().map(|attachment| dns::ContainerRecord {
        names: attachment.names.clone(),
        address: attachment.address,
    });
    let mut zone = Zone::new(network, &[], &standalone.collect::<Vec<_>>());
    add_records(&mut zone, services, endpoints);
    zone
}

/// Applies a change to the zone of a network. Removals come first, since an address may pass to another service.
pub(crate) fn change_zone(zone: &mut Zone, id: NetworkId, change: &NetworkChange) {
    let [before, after] = change.replaced_on(id);
    let delta = change.overlays.get(&id).map(|overlay| &overlay.endpoints);
    let removed = before.into_iter().flat_map(|overlay| &overlay.endpoints);
    for endpoint in removed.chain(delta.into_iter().flat_map(|delta| &delta.removed)) {
        zone.remove(endpoint.address);
    }
    for service in before.into_iter().flat_map(|overlay| &overlay.services) {
        zone.remove_service(service.id.bits());
    }
    if let Some(overlay) = after {
        add_records(zone, &overlay.services, &overlay.endpoints);
    }
    if let Some(delta) = delta {
        add_records(zone, &[], &delta.added);
    }
}

fn add_records(zone: &mut Zone, services: &[NamedService], endpoints: &[ServiceEndpoint]) {
    for service in services {
        let record = dns::Service {
            names: [std::slice::from_ref(&service.name), &service.aliases].concat(),
            stack: service.stack.clone(),
            virtual_ip: service.virtual_ip,
            tasks: Vec::new(),
            ports: service.ports.iter().map(srv_port).collect(),
        };
        zone.add_service(service.id.bits(), record);
    }
    for endpoint in endpoints {
        if endpoint.is_running {
            zone.add(dns_record(endpoint), Some(endpoint.service.bits()));
        }
        if !endpoint.is_ready {
            zone.add_starting(dns_record(endpoint), endpoint.service.bits());
        }
    }
}

fn services_json(zone: &Zone) -> BTreeMap<String, NetworkService> {
    let task_json = |task: dns::ContainerRecord| NetworkTask {
        name: task.names.into_iter().next().unwrap_or_default(),
        endpoint_ip: task.address.to_string(),
        ..NetworkTask::default()
    };
    let services = zone.services().map(|(name, virtual_ip, tasks)| {
        let vip = virtual_ip.map(|address| address.to_string()).unwrap_or_default();
        let tasks = tasks.into_iter().map(task_json).collect();
        (name.to_owned(), NetworkService { vip, ports: Vec::new(), local_lb_index: 0, tasks })
    });
    services.collect()
}

fn srv_port(port: &PortSpec) -> dns::Port {
    dns::Port { name: port.name.clone(), protocol: port.protocol.as_str(), number: port.target }
}

/// Returns the record of a task's container, with all its names.
fn dns_record(endpoint: &ServiceEndpoint) -> dns::ContainerRecord {
    let names = vec![endpoint.name.clone(), short_id(endpoint.task), endpoint.hostname.clone()];
    dns::ContainerRecord { names, address: endpoint.address }
}

/// Returns the id of a task's container as users see it.
pub fn short_id(task: model::TaskId) -> String {
    format::short_id(&container_id(task)).to_owned()
}

#[cfg(test)]
mod tests;
