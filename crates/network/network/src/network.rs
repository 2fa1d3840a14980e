//! The handle for all networks of one host.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr, TcpListener};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use netlink::TableMonitor;
use tokio::io::Interest;
use tokio::io::unix::AsyncFd;

use crate::connection_reset::{Losses, flush_or_reset};
use crate::controller::NetworkController;
use crate::namespace::{NamespaceHandle, run_on_thread};
use crate::transparent_proxy::listen_on_unused_port;
use crate::{
    Attachment, AttachmentStatus, Bridge, ContainerListeners, ContainerSockets, EndpointDelta, Error,
    FirewallDrop, Ipv4Net, Ipv6Subnet, LocalAttachment, LocalAttachmentStatus, LocalInterface, LocalNetwork,
    Overlay, PathFault, Peer, Protocol, ProxiedDestinations, ReconcileResult, Report, Resolver,
    ResolverSockets, Settings, Transport, Uplink,
};

/// The configuration of a host's networks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Config {
    /// The directory for namespaces and stored attachments; emptied by a reboot or by [`Network::destroy`].
    pub run_directory: PathBuf,
    /// The node's address towards other nodes, if any; its link carries the overlays.
    pub underlay: Option<IpAddr>,
    pub settings: Settings,
    /// The subnets of stored local networks, which the host's own bridges avoid.
    pub local_subnets: Vec<Ipv4Net>,
    pub tunnel: crate::tunnel::Config,
}

impl Config {
    /// Returns the defaults for a run directory and a node address, if any.
    pub fn new(run: impl Into<PathBuf>, underlay: Option<IpAddr>) -> Config {
        let run_directory = run.into();
        Config {
            tunnel: crate::tunnel::Config::in_directory(&run_directory),
            run_directory,
            underlay,
            settings: Settings::default(),
            local_subnets: Vec::new(),
        }
    }
}

/// The networks of one host; clones share them.
#[derive(Debug, Clone)]
pub struct Network {
    controller: Arc<NetworkController>,
}

thread_safe::declare!(Network { controller });

impl Network {
    /// The interval of checks by [`Network::reconcile_forever`].
    pub const RECONCILE_INTERVAL: Duration = Duration::from_millis(2500);

    /// Opens the networks of the calling thread's host: takes over what an earlier process created, and
    /// creates what is missing.
    pub fn open(config: Config) -> Result<Network, Error> {
        Ok(Network { controller: Arc::new(NetworkController::open(config)?) })
    }

    /// Creates a container's namespace with its interfaces and published ports, on [`Bridge::Isolated`] if it
    /// needs egress.
    ///
    /// Idempotent: it does nothing if the container has the same attachment, and creates the namespace again
    /// if it has another. The overlays must have been applied before.
    pub async fn attach(
        &self,
        container_id: &str,
        attachment: &Attachment,
    ) -> Result<AttachmentStatus, Error> {
        self.attach_on(Uplink::default(), container_id, attachment).await
    }

    /// Does the same on the given bridge.
    pub async fn attach_on(
        &self,
        uplink: Uplink,
        container_id: &str,
        attachment: &Attachment,
    ) -> Result<AttachmentStatus, Error> {
        let (controller, id, attachment) =
            (self.controller.clone(), container_id.to_owned(), attachment.clone());
        let operation = move || controller.attach(&id, &attachment, uplink);
        run_on_thread(self.controller.namespace(), "attach a container", operation).await
    }

    /// Removes a container's namespace and published ports; idempotent. Its connections get a second to deliver their
    /// data, and are then reset.
    pub async fn detach(&self, container_id: &str) -> Result<(), Error> {
        let (controller, id) = (self.controller.clone(), container_id.to_owned());
        let operation = move || {
            if let Err(error) = flush_or_reset(&controller.namespace_of(&id)?) {
                tracing::warn!(
                    error = &error as &dyn std::error::Error,
                    "cannot end a container's connections"
                );
            }
            controller.detach_local(&id).and(controller.detach(&id))
        };
        run_on_thread(self.controller.namespace(), "detach a container", operation).await
    }

    /// Resets the TCP connections that the containers and the proxy of this host have with lost endpoints. Returns the
    /// nodes that are down, but whose connections were kept since they answer.
    pub async fn reset_connections(&self, losses: Losses) -> Result<BTreeSet<IpAddr>, Error> {
        let controller = self.controller.clone();
        let operation = move || controller.reset_connections(&losses);
        run_on_thread(self.controller.namespace(), "reset connections", operation).await
    }

    /// Restores stored local networks and the containers attached to them. Returns the networks whose link cannot be
    /// created or does not exist yet, with the errors; later checks retry them. Must be called once, before other
    /// calls about local networks.
    pub async fn restore_locals(&self, networks: Vec<LocalNetwork>) -> Result<Vec<(String, Error)>, Error> {
        let controller = self.controller.clone();
        let operation = move || controller.restore_locals(networks).inspect(|_| controller.open_firewall());
        run_on_thread(self.controller.namespace(), "take over the networks of this host", operation).await
    }

    /// Creates a local network.
    pub async fn create_local(&self, network: &LocalNetwork) -> Result<(), Error> {
        let (controller, network) = (self.controller.clone(), network.clone());
        let operation = move || controller.make_local(&network).inspect(|()| controller.open_firewall());
        run_on_thread(self.controller.namespace(), "make a network", operation).await
    }

    /// Removes a local network; idempotent. Fails if containers are attached to it.
    pub async fn remove_local(&self, network_id: &str) -> Result<(), Error> {
        let (controller, id) = (self.controller.clone(), network_id.to_owned());
        run_on_thread(self.controller.namespace(), "remove a network", move || controller.remove_local(&id))
            .await
    }

    /// Attaches a container to exactly the desired local networks; after an error, its attachments are as
    /// before. The container must have a namespace. [`Network::detach`] removes the attachments.
    pub async fn attach_local(
        &self,
        container_id: &str,
        desired: &LocalAttachment,
    ) -> Result<LocalAttachmentStatus, Error> {
        let (controller, id, desired) = (self.controller.clone(), container_id.to_owned(), desired.clone());
        run_on_thread(self.controller.namespace(), "connect a container", move || {
            controller.attach_local(&id, &desired)
        })
        .await
    }

    /// Returns the attachment of a container to local networks.
    pub fn local_attachment(&self, container_id: &str) -> Option<LocalAttachmentStatus> {
        self.controller.locals.attachment_of(container_id)
    }

    /// Returns the interfaces on one local network, with the IDs of their containers.
    pub fn local_interfaces(&self, network_id: &str) -> Vec<(String, LocalInterface)> {
        self.controller.locals.interfaces_on(network_id)
    }

    /// Returns the attachments of all containers to local networks.
    pub fn local_attachments(&self) -> BTreeMap<String, LocalAttachmentStatus> {
        self.controller.locals.attachments()
    }

    /// Returns the subnets of the host's addresses, its gateways and the destinations of its routes, as last checked
    /// or as at [`Network::set_underlay`].
    pub fn host_networks(&self) -> Arc<[Ipv4Net]> {
        self.controller.reported_networks()
    }

    /// Lists the networks of [`Network::host_networks`] as they are now.
    pub async fn list_host_networks(&self) -> Result<Arc<[Ipv4Net]>, Error> {
        let controller = self.controller.clone();
        let operation = move || controller.refresh_host_networks().map(|()| controller.reported_networks());
        run_on_thread(self.controller.namespace(), "list the networks of this host", operation).await
    }

    /// Returns the settings with which the networks were opened.
    pub fn settings(&self) -> &Settings {
        &self.controller.settings
    }

    /// Returns the IPv6 subnet of the default bridge.
    pub fn default_ipv6_subnet(&self) -> Option<&Ipv6Subnet> {
        self.controller.default_ipv6.as_ref()
    }

    /// Returns the subnets that a new local network avoids: those of the host, and of the overlays on it.
    pub async fn subnets_in_use(&self) -> Result<Vec<Ipv4Net>, Error> {
        let controller = self.controller.clone();
        run_on_thread(self.controller.namespace(), "list the routes", move || controller.subnets_in_use())
            .await
    }

    /// Opens sockets inside a container's namespace and redirects its DNS queries for [`RESOLVER`] to them,
    /// replacing a former redirection.
    ///
    /// Sockets that an earlier process opened for the container can be passed in `existing`. The resolver is
    /// stored and returned by [`Network::attached`]; the sockets are closed with the process unless another
    /// one keeps them.
    ///
    /// [`RESOLVER`]: crate::RESOLVER
    pub async fn open_resolver(
        &self,
        container_id: &str,
        resolver: &Resolver,
        existing: Option<ResolverSockets>,
    ) -> Result<ResolverSockets, Error> {
        let (controller, id, resolver) = (self.controller.clone(), container_id.to_owned(), resolver.clone());
        let operation = move || controller.open_resolver(&id, &resolver, existing);
        run_on_thread(self.controller.namespace(), "open a container's resolver", operation).await
    }

    /// Opens a handle to observe the TCP sockets of a container.
    pub async fn container_sockets(&self, container_id: &str) -> Result<ContainerSockets, Error> {
        let path = self.controller.namespace_of(container_id)?;
        let open = move || ContainerSockets::open(&path);
        run_on_thread(self.controller.namespace(), "open a socket in a container", open).await
    }

    /// Begins to observe which addresses refuse the connections of a container. Returns `None` if it has no namespace.
    pub async fn refusal_monitor(&self, container_id: &str) -> Result<Option<crate::RefusalMonitor>, Error> {
        let path = self.controller.namespace_of(container_id)?;
        let open = move || crate::RefusalMonitor::open(&path);
        run_on_thread(self.controller.namespace(), "open a socket in a container", open).await
    }

    /// Begins to observe whether the container with this process answers its clients. Returns `None` if it has exited.
    pub async fn response_monitor(
        &self,
        pid: i32,
        processes: crate::ProcessList,
    ) -> Result<Option<crate::ResponseMonitor>, Error> {
        let open = move || crate::ResponseMonitor::open(pid, processes);
        run_on_thread(self.controller.namespace(), "open a socket in a container", open).await
    }

    /// Applies the desired overlays, in clear text. One that is no longer listed is removed with its last container.
    ///
    /// All overlays are applied even if some fail; the first error is returned.
    pub async fn apply(&self, desired: &[Overlay]) -> Result<(), Error> {
        self.apply_over(Transport::default(), desired).await
    }

    /// Does the same over any transport, and sets up or removes the tunnel before. Overlays and their containers
    /// change the transport without closing a connection.
    pub async fn apply_over(&self, transport: Transport, desired: &[Overlay]) -> Result<(), Error> {
        let (controller, desired) = (self.controller.clone(), desired.to_vec());
        let operation = move || controller.apply(&transport, &desired);
        run_on_thread(self.controller.namespace(), "apply overlays", operation).await
    }

    /// Runs a blocking operation on the tunnel.
    pub async fn with_tunnel<T: Send + 'static>(
        &self,
        operation: impl FnOnce(&mut crate::tunnel::Tunnel) -> T + Send + 'static,
    ) -> Result<T, Error> {
        let controller = self.controller.clone();
        let operation = move || Ok(operation(&mut controller.lock_tunnel()));
        run_on_thread(self.controller.namespace(), "use the tunnel", operation).await
    }

    /// Adds and removes endpoints of applied overlays, at a cost independent of the number of other
    /// endpoints.
    ///
    /// After an error, the overlays must be applied again.
    pub async fn apply_deltas(&self, deltas: Vec<EndpointDelta>) -> Result<(), Error> {
        let controller = self.controller.clone();
        run_on_thread(self.controller.namespace(), "change overlays", move || {
            controller.apply_deltas(&deltas)
        })
        .await
    }

    /// Sets the destinations, by overlay, whose TCP connections are redirected to the listeners of
    /// [`Network::container_listeners`]. Established connections go on.
    pub async fn set_proxied(
        &self,
        destinations: BTreeMap<String, ProxiedDestinations>,
    ) -> Result<(), Error> {
        let controller = self.controller.clone();
        let operation = move || controller.set_proxied(destinations);
        run_on_thread(self.controller.namespace(), "redirect connections to the proxy", operation).await
    }

    /// Returns the listeners in containers on overlays with proxied destinations, now and after each change.
    pub fn container_listeners(&self) -> tokio::sync::watch::Receiver<ContainerListeners> {
        self.controller.redirects.listeners.subscribe()
    }

    /// Sets the caller's log index of the configuration applied last, for [`Network::log_index`].
    pub fn set_log_index(&self, log_index: u64) {
        self.controller.log_index.store(log_index, Ordering::Relaxed);
    }

    /// Returns the log index set last; 0 if none was set.
    pub fn log_index(&self) -> u64 {
        self.controller.log_index.load(Ordering::Relaxed)
    }

    /// Sets the ports on which services are published. [`Network::report`] tells which of them the host's firewall
    /// blocks.
    pub fn set_service_ports(&self, ports: BTreeSet<(Protocol, u16)>) {
        self.controller.firewall.set_service_ports(ports);
    }

    /// Removes some of these ports, and then adds others.
    pub fn change_service_ports(
        &self,
        removed: &BTreeSet<(Protocol, u16)>,
        added: BTreeSet<(Protocol, u16)>,
    ) {
        self.controller.firewall.change_service_ports(removed, added);
    }

    /// Sets the TCP ports on which the daemon serves other nodes. They are checked while overlays have such nodes.
    pub fn set_daemon_ports(&self, ports: Vec<u16>) {
        self.controller.firewall.set_daemon_ports(ports);
    }

    /// Sets or removes the node's underlay address, which overlays need.
    ///
    /// Existing overlays change when they are applied again.
    pub async fn set_underlay(&self, underlay: Option<IpAddr>) -> Result<(), Error> {
        let controller = self.controller.clone();
        run_on_thread(self.controller.namespace(), "set the node's address", move || {
            controller.connect(underlay)
        })
        .await
    }

    /// Opens the namespace of an overlay.
    pub fn overlay_namespace(&self, network_id: &str) -> Result<NamespaceHandle, Error> {
        let overlay = self.controller.find_overlay(network_id);
        overlay.ok_or_else(|| Error::UnknownOverlay { network: network_id.to_owned() })?.namespace()
    }

    /// Opens the namespace of a container.
    pub fn container_namespace(&self, container_id: &str) -> Result<NamespaceHandle, Error> {
        let handle = NamespaceHandle::open(&self.controller.namespace_of(container_id)?)?;
        handle.ok_or_else(|| Error::NotAttached { container: container_id.to_owned() })
    }

    /// Listens on a port of 127.0.0.1 while no other program does. Programs can bind the port at any time; new
    /// connections are then theirs, until they close it.
    ///
    /// Fails if the kernel lacks transparent proxying (`nft_tproxy` and `nft_socket`). A previous listener gets no new
    /// connections any more.
    pub async fn listen_on_unused_port(&self, port: u16) -> Result<TcpListener, Error> {
        let controller = self.controller.clone();
        run_on_thread(self.controller.namespace(), "listen on an unused port", move || {
            listen_on_unused_port(&controller.transparent_proxy, port)
        })
        .await
    }

    /// Directs no more connections to the listener of [`Network::listen_on_unused_port`]. Established ones go on.
    pub async fn release_unused_port(&self) -> Result<(), Error> {
        let controller = self.controller.clone();
        let operation = move || controller.transparent_proxy.remove().map_err(Error::from);
        run_on_thread(self.controller.namespace(), "release a port", operation).await
    }

    /// Returns the attachment of a container; `None` if it has no namespace.
    pub fn attachment(&self, container_id: &str) -> Option<AttachmentStatus> {
        self.controller.attachment(container_id)
    }

    /// Returns the attachments of all containers with a namespace.
    pub fn attached(&self) -> BTreeMap<String, AttachmentStatus> {
        self.controller.attached()
    }

    /// Sets whether the containers on [`Bridge::Isolated`] are kept from opening connections to the host and to the
    /// outside. Their overlays and published ports keep working. Blocks for one transaction; after an error, the next
    /// check tries again.
    pub fn set_confined(&self, is_confined: bool) -> Result<(), Error> {
        self.controller.set_confined(is_confined)
    }

    /// Returns the setting of [`Network::set_confined`], also that of an earlier process.
    pub fn is_confined(&self) -> bool {
        self.controller.table.is_confined()
    }

    /// Returns the subnet of one of the host's own bridges.
    pub fn subnet_of(&self, bridge: Bridge) -> Ipv4Net {
        self.address_on(bridge).network()
    }

    /// Returns the host's address on one of its own bridges.
    pub fn address_on(&self, bridge: Bridge) -> Ipv4Net {
        self.controller.bridge_address(bridge)
    }

    /// Reconciles the kernel's state with the desired state: checks the namespaces with change notifications,
    /// and repairs and logs differences.
    ///
    /// Anything that programs inside containers added is left alone, including a default route that replaced
    /// the original one. What they removed is restored.
    pub async fn reconcile(&self) -> Result<ReconcileResult, Error> {
        let controller = self.controller.clone();
        run_on_thread(self.controller.namespace(), "repair the networks", move || controller.reconcile())
            .await
    }

    /// Reconciles forever, at intervals of [`Network::RECONCILE_INTERVAL`], and at once when an nftables table is
    /// deleted: without NAT, the host answers the packets of its containers' connections with resets.
    pub async fn reconcile_forever(&self) -> std::convert::Infallible {
        const ACTION: &str = "subscribe to changes of nftables";
        /// A repair replaces tables too, and must not repeat without a pause.
        const PAUSE: Duration = Duration::from_millis(250);
        // SAFETY: the monitor owns its only descriptor, and closes it only when it is dropped.
        let register = |monitor| unsafe { AsyncFd::register(monitor) }.map_err(std::io::Error::from);
        let open = || TableMonitor::open().map_err(Error::kernel(ACTION));
        let monitor = run_on_thread(self.controller.namespace(), ACTION, open)
            .await
            .and_then(|monitor| register(monitor).map_err(Error::kernel(ACTION)))
            .inspect_err(|error| tracing::warn!(%error, "deleted tables are restored with a delay"))
            .ok();
        loop {
            let deletion = async {
                monitor.as_ref()?.async_io(Interest::READABLE, TableMonitor::read_deletions).await.ok()
            };
            let pause = tokio::select! {
                Some(()) = deletion => PAUSE,
                () = tokio::time::sleep(Network::RECONCILE_INTERVAL) => Duration::ZERO,
            };
            if let Err(error) = self.reconcile().await {
                tracing::warn!(error = &error as &dyn std::error::Error, "cannot check the networks");
            }
            tokio::time::sleep(pause).await;
        }
    }

    /// Checks everything without repairing, and returns present differences and earlier repairs. It also names
    /// what only the administrator can change: overlapping subnets, and MTUs that the path to a node does not carry.
    pub async fn report(&self) -> Result<Vec<Report>, Error> {
        let controller = self.controller.clone();
        run_on_thread(self.controller.namespace(), "check the networks", move || controller.report()).await
    }

    /// Returns the traffic that the host's firewall drops, and that only the administrator can accept.
    pub async fn firewall_drops(&self) -> Result<Vec<FirewallDrop>, Error> {
        let controller = self.controller.clone();
        run_on_thread(self.controller.namespace(), "check the firewall", move || controller.firewall_drops())
            .await
    }

    /// Probes the paths to the `node_addresses` that other hosts have in an overlay. Returns the faults by node.
    /// The peers name their nodes by data path address, also if the overlay uses the tunnel.
    pub async fn probe_paths(
        &self,
        network_id: &str,
        peers: &[Peer],
    ) -> Result<Vec<(IpAddr, PathFault)>, Error> {
        let (controller, id, peers) = (self.controller.clone(), network_id.to_owned(), peers.to_vec());
        run_on_thread(self.controller.namespace(), "probe nodes", move || controller.probe_paths(&id, &peers))
            .await
    }

    /// Returns the smallest MTU that [`Network::probe_paths`] has found below that of the node's link, if overlays can
    /// adapt to it.
    pub fn path_mtu(&self) -> Option<u32> {
        self.controller.path_mtu()
    }

    /// Returns for each tunnel address whether its node answers VXLAN packets of full size on the path that overlays do
    /// not use: the tunnel if both nodes are in [`crate::tunnel::Phase::Prepared`], and clear text in [`crate::tunnel::Phase::Sending`].
    pub async fn probe_next_path(&self, addresses: Vec<Ipv4Addr>) -> Result<Vec<bool>, Error> {
        let controller = self.controller.clone();
        let operation = move || controller.probe_next_path(&addresses);
        run_on_thread(self.controller.namespace(), "probe nodes", operation).await
    }

    /// Returns for each address in an overlay whether it answers small packets.
    pub async fn ping(&self, network_id: String, addresses: Vec<Ipv4Addr>) -> Result<Vec<bool>, Error> {
        let controller = self.controller.clone();
        let operation = move || controller.ping(&network_id, &addresses);
        run_on_thread(self.controller.namespace(), "probe nodes", operation).await
    }

    /// Removes everything that belongs to the node's cluster: overlays, containers on [`Bridge::Isolated`],
    /// the tunnel with its keys, and the underlay address. Containers on [`Bridge::Open`] keep their attachments there.
    pub async fn leave_cluster(&self) -> Result<(), Error> {
        let controller = self.controller.clone();
        run_on_thread(self.controller.namespace(), "remove the overlays", move || controller.disconnect())
            .await
    }

    /// Removes all networks of the host; the handle must not be used afterwards.
    ///
    /// Forwarding is turned off again if it was off, and no bridge or tunnel of other software exists.
    pub async fn destroy(&self) -> Result<(), Error> {
        let controller = self.controller.clone();
        let operation = move || controller.destroy_locals().and(controller.destroy());
        run_on_thread(self.controller.namespace(), "remove the networks", operation).await
    }
}
