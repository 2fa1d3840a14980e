//! The [`NodeEnvironment`] of the daemon: its real containers, images and networks.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;

use agent::Agent;
use async_trait::async_trait;
use content_exchange::{ContentExchange, ContentProvider, Exchange};
use dataplane::Dataplane;
use docker_host::{DockerHost, SwarmPorts};
use engine::Engine;
use identity::{AnyManager, GrpcStream, Role, Tls};
use image::ImageStore;
use membership::{
    BackgroundWork, DataPathAddress, Disconnect, EnvironmentError, NodeEnvironment, WorkerEnvironment,
};
use model::{DaemonPorts, NodeDescription, NodeId};
use network::Network;
use task_runtime::image_gc::ImageGc;
use task_runtime::log_archive::LogArchive;
use task_runtime::{Cluster, ClusterAccess, DnsServer, Networks, Overlays, PressureMonitor, Runtime};
use tokio::sync::{mpsc, watch};

use crate::host_report::{report_host, report_tags};

/// Number of containers that are created or started concurrently, per CPU. Creating one mostly waits for the kernel.
const STARTS_PER_CPU: u64 = 32;

/// The components that a node uses, in a cluster or not.
#[derive(Clone)]
pub struct NodeParts {
    pub host: task_runtime::host::HostProperties,
    pub images: ImageStore,
    pub image_gc: Arc<ImageGc>,
    pub log_archive: Arc<LogArchive>,
    pub disk: Arc<PressureMonitor>,
    /// The images of other nodes.
    pub content_exchange: ContentExchange,
    /// The content that other nodes can read from this one.
    pub content_providers: Arc<[Box<dyn ContentProvider>]>,
    /// Receives the connections of managers to the Engine API of this host.
    pub api_connections: mpsc::Sender<GrpcStream>,
    /// The managers, for components that ask them; set while the host is part of a cluster.
    pub managers: watch::Sender<Option<AnyManager>>,
    pub engine: Engine,
    pub network: Network,
    /// DNS for containers.
    pub dns_server: DnsServer,
    /// The overlays of the cluster, for standalone containers.
    pub overlays: Overlays,
    /// The proxy of published ports.
    pub dataplane: Dataplane,
    /// The evidence of problems on this node.
    pub reporter: problem::node_report::Reporter,
}

/// The components that a worker uses.
struct WorkerParts {
    parts: NodeParts,
    runtime: Arc<Runtime>,
    manager_port: u16,
    content_port: u16,
}

#[async_trait]
impl NodeEnvironment for NodeParts {
    async fn describe(&self) -> Result<NodeDescription, EnvironmentError> {
        let host_networks = self.network.list_host_networks().await?;
        Ok(self.host.description_with_networks(&host_networks))
    }

    async fn set_underlay(&self, address: IpAddr) -> Result<(), EnvironmentError> {
        Ok(self.network.set_underlay(Some(address)).await?)
    }

    fn swarm_ports(&self) -> Option<SwarmPorts> {
        SwarmPorts::find()
    }

    fn start_concurrency(&self) -> usize {
        (self.host.cpus * STARTS_PER_CPU) as usize
    }

    fn api_connections(&self) -> mpsc::Sender<GrpcStream> {
        self.api_connections.clone()
    }

    fn for_worker(&self, node: NodeId, manager_port: u16) -> Arc<dyn WorkerEnvironment> {
        let mut host = self.host.clone();
        let has_swarm = DockerHost::find().is_some_and(|docker| docker.is_in_swarm());
        let content_port = if has_swarm { SwarmPorts::CONTENT_ALTERNATIVE } else { DaemonPorts::CONTENT };
        host.ports.reserved.extend([manager_port, content_port]);
        let networks = Networks::new(self.network.clone(), self.dns_server.clone(), self.dataplane.clone())
            .with_reserved_ports(host.ports.reserved.clone());
        let runtime = Arc::new(Runtime {
            node,
            host,
            images: self.images.clone(),
            image_gc: self.image_gc.clone(),
            log_archive: self.log_archive.clone(),
            disk: self.disk.clone(),
            engine: self.engine.clone(),
            networks,
            reporter: self.reporter.clone(),
            evidence: task_runtime::TaskEvidence::default(),
        });
        Arc::new(WorkerParts { parts: self.clone(), runtime, manager_port, content_port })
    }
}

#[async_trait]
impl WorkerEnvironment for WorkerParts {
    fn runtime(&self) -> Arc<dyn agent::Runtime> {
        self.runtime.clone()
    }

    fn peer_port(&self) -> u16 {
        self.content_port
    }

    async fn connect(&self, agent: &mut Agent, tls: &Tls, data_path: DataPathAddress) -> BackgroundWork {
        let Self { parts, runtime, manager_port, content_port } = self;
        let content = SocketAddr::new(data_path.local, *content_port);
        let managers = AnyManager::new(tls.clone(), agent.managers());
        let attachments = agent::Attachments::new(managers.clone());
        let cluster =
            Cluster { node: runtime.node, managers: attachments, networks: runtime.networks.clone() };
        parts.overlays.set(ClusterAccess::Active(Arc::new(cluster)));
        parts.managers.send_replace(Some(managers));
        let providers = parts.content_providers.clone();
        let (managers, nodes) = (agent.managers(), agent.cluster_nodes());
        let exchange = parts
            .content_exchange
            .join(content, data_path.public, tls.clone(), managers, nodes, providers)
            .await;
        let (overlays, runtime) = (parts.overlays.clone(), runtime.clone());
        let (has_session, peer_routes) = (agent.has_session(), agent.peer_routes());
        let exchange = exchange.map(|exchange| exchange.with_routes(peer_routes));
        let host_report = report_host(parts.reporter.clone(), parts.disk.clone(), tls.clone());
        let (tls, port) = (tls.clone(), *manager_port);
        let manager_port = move || (tls.identity().role() == Role::Manager).then_some(port);
        Box::pin(async move {
            tokio::select! {
                never = overlays.release_unused_forever() => match never {},
                never = overlays.reattach_forever(&runtime.engine) => never,
                never = runtime.engine.network_service().remove_idle_instances_forever() => never,
                never = runtime.engine.deliver_project_files_forever() => match never {},
                never = host_report => never,
                never = report_tags(&runtime.reporter, &runtime.images, runtime.node) => never,
                never = runtime.evidence.report_forever(&runtime.engine, runtime.disk.directory(), &runtime.reporter) => never,
                never = runtime.networks.monitor(&runtime.reporter, &manager_port, content.port(), has_session) => never,
                never = runtime.networks.report_requests_forever(&runtime.reporter) => never,
                never = runtime.networks.reset_connections_forever() => never,
                never = runtime.networks.send_heartbeats_forever() => never,
                never = exchange_content(exchange) => never,
            }
        })
    }

    async fn check_tunnel(
        &self,
        managers: watch::Receiver<BTreeMap<NodeId, String>>,
    ) -> Result<(), EnvironmentError> {
        Ok(self.runtime.networks.check_tunnel(managers).await?)
    }

    fn disconnect(&self, reason: Disconnect) {
        match reason {
            Disconnect::Stop => self.parts.overlays.set(ClusterAccess::Unknown),
            Disconnect::Leave => {
                self.parts.overlays.set(ClusterAccess::Inactive);
                self.parts.managers.send_replace(None);
            }
        }
    }

    async fn remove_networks(&self) {
        self.runtime.networks.leave().await;
        self.runtime.engine.network_service().remove_idle_instances_now().await;
        // The last task is gone, and the managers of another cluster must not read its log.
        self.parts.log_archive.clear().await;
        self.parts.images.forget_cluster().await;
    }
}

/// Exchanges image content with the other nodes.
async fn exchange_content(exchange: std::io::Result<Exchange>) -> Infallible {
    match exchange {
        Ok(exchange) => exchange.run().await,
        Err(error) => tracing::error!(%error, "this node cannot exchange image content with others"),
    }
    std::future::pending().await
}
