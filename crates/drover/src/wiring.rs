//! Creates the components of the daemon from its configuration, and connects them.

use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Arc;

use anyhow::Context;
use backup_schedule::Backups;
use builder::Builder;
use container::Containers;
use content_exchange::{ContentExchange, ContentProvider};
use daemon::audit_log::AuditLog;
use daemon::registry::{ClusterLink, NodeRegistry, RegistryOptions};
use daemon::{BuildHost, Daemon, MissingAddresses, NodeParts};
use dataplane::Dataplane;
use identity::{AnyManager, GrpcStream};
use image::{ImageStore, LocalRegistry};
use local_network::LocalNetworks;
use membership::{ControllerResources, LocalState, Member};
use network::Network;
use node_metrics::NodeMetrics;
use problem_monitor::notification::{HttpTransport, Notifier};
use task_runtime::host::HostProperties;
use task_runtime::image_gc::ImageGc;
use task_runtime::log_archive::LogArchive;
use task_runtime::{DnsServer, Overlays, PressureMonitor, embedded_image};
use tokio::sync::{mpsc, watch};
use volume::Volumes;

use crate::config::Config;
use crate::reexec;

/// The number of connections of managers that wait to be served.
const CONNECTIONS_CAPACITY: usize = 64;

/// The control sockets of the processes that outlive the daemon, in the run directory.
pub const DATAPLANE_SOCKET: &str = "dataplane.sock";
pub const SOCKET_STORE_SOCKET: &str = "listeners.sock";
const WIREGUARD_SOCKET: &str = "wireguard.sock";

/// A daemon that serves no requests yet.
pub struct Assembly {
    pub daemon: Arc<Daemon>,
    pub registry: Option<NodeRegistry>,
    pub dataplane: Dataplane,
    /// The connections of managers to the Engine API of this host.
    pub manager_connections: mpsc::Receiver<GrpcStream>,
}

/// Opens all components, and resumes the membership of this host.
pub async fn assemble(config: &Config, id: String) -> anyhow::Result<Assembly> {
    let (api_connections, manager_connections) = mpsc::channel(CONNECTIONS_CAPACITY);
    let (managers, cluster) = ClusterLink::new();
    let (parts, registry) = open_node_parts(config, &id, &cluster, managers, api_connections).await?;
    let buildkit = open_buildkit(config, &id, &parts).await;
    let node_metrics = Arc::new(NodeMetrics::new(parts.engine.clone(), parts.dataplane.clone()));
    let (environment, resources) = (Arc::new(parts.clone()), controller_resources(config));
    let member = Member::open(environment, resources, file_system::real(), &config.data_root).await;
    cluster.set_member(&member);
    parts.overlays.set_if_unknown(match member.membership().state == LocalState::Inactive {
        true => task_runtime::ClusterAccess::Inactive,
        false => task_runtime::ClusterAccess::Stopped,
    });
    let importer = import_node::Importer::new(parts.images.clone(), parts.engine.volume_service().clone());
    let daemon = Arc::new(Daemon {
        id,
        host: parts.host,
        data_root: config.data_root.display().to_string(),
        warnings: config.warnings.clone(),
        missing_addresses: MissingAddresses::default(),
        network_settings: config.networks.settings.clone(),
        images: parts.images,
        buildkit,
        engine: parts.engine,
        image_gc: parts.image_gc,
        log_archive: parts.log_archive,
        disk: parts.disk,
        reporter: parts.reporter,
        registry: registry.as_ref().map(NodeRegistry::handle),
        updater: reexec::updater(config)?,
        importer: Arc::new(importer),
        repositories: repository_client(config),
        audit_log: Arc::new(AuditLog::new(config.data_root.join("audit.log"))),
        node_metrics,
        member,
        overlays: parts.overlays,
    });
    Ok(Assembly { daemon, registry, dataplane: parts.dataplane, manager_connections })
}

async fn open_node_parts(
    config: &Config,
    id: &str,
    cluster: &ClusterLink,
    managers: watch::Sender<Option<AnyManager>>,
    api_connections: mpsc::Sender<GrpcStream>,
) -> anyhow::Result<(NodeParts, Option<NodeRegistry>)> {
    let host = detect_host(config);
    let content_exchange = ContentExchange::default();
    let images = open_images(config, id, content_exchange.clone()).await?;
    let dataplane = dataplane_handle(config, DATAPLANE_SOCKET, host.cpus as usize)?;
    let (engine, dns_server, overlays) = open_engine(config, &images, &dataplane).await?;
    let image_gc = open_image_gc(config, &images, &engine, cluster)?;
    dns_server.resume().await;
    let registry =
        NodeRegistry::open(registry_options(config, id), cluster, &content_exchange, &images).await;
    let mut content_providers: Vec<Box<dyn ContentProvider>> = vec![Box::new(images.clone())];
    content_providers.extend(registry.as_ref().map(NodeRegistry::content));
    let disk = Arc::new(PressureMonitor::new(config.data_root.clone()));
    let logs = config.data_root.join("log-archive");
    let parts = NodeParts {
        host,
        image_gc,
        log_archive: LogArchive::new(logs, config.log_retention, engine.containers().clone(), disk.clone()),
        disk,
        images,
        content_exchange,
        reporter: Default::default(),
        content_providers: content_providers.into(),
        managers,
        api_connections,
        network: engine.network().clone(),
        engine,
        dns_server,
        overlays,
        dataplane,
    };
    Ok((parts, registry))
}

fn detect_host(config: &Config) -> HostProperties {
    let ports = config.daemon_ports();
    HostProperties::detect(
        config.hostname.clone(),
        config.labels.clone(),
        config.generic_resources.clone(),
        ports,
    )
}

async fn open_buildkit(config: &Config, id: &str, parts: &NodeParts) -> Arc<buildkit_server::Server> {
    let root = config.data_root.join("build");
    let builder = Builder::new(parts.engine.clone(), parts.images.clone(), root.clone()).await;
    let host = BuildHost {
        id: id.to_owned(),
        network: parts.network.clone(),
        gateway: config.dns.defaults.host_gateway.first().copied(),
        image_gc: parts.image_gc.clone(),
    };
    buildkit_server::Server::new(builder, parts.images.clone(), Box::new(host), root.join("context-cache"))
}

fn registry_options(config: &Config, engine_id: &str) -> RegistryOptions {
    RegistryOptions {
        root: config.data_root.join("registry"),
        layer_bytes_max: config.registries.image_config().limits.layer_bytes_max,
        local: local_registry(config, engine_id),
    }
}

/// Returns where the daemon reaches its own registry, unless that is disabled.
fn local_registry(config: &Config, engine_id: &str) -> Option<LocalRegistry> {
    // Daemons may share the run directory, and the path of a socket has to be short.
    let suffix: String = engine_id.chars().filter(char::is_ascii_alphanumeric).take(8).collect();
    let socket = config.exec_root.join(format!("registry-{suffix}.sock"));
    config.registry_port.map(|port| LocalRegistry {
        port,
        socket,
        is_port_read_only: config.is_registry_port_read_only,
    })
}

fn controller_resources(config: &Config) -> ControllerResources {
    let connector = Arc::new(acme::HttpsConnector { proxies: config.registries.proxies().clone() });
    ControllerResources {
        acme: connector.clone(),
        dns: connector,
        backups: Backups::new(repository_client(config), config.backups.clone()),
        volume_access: None,
        state_history: Arc::default(),
        autoscaling: Arc::default(),
        problems: Arc::default(),
        notifier: Notifier::new(Arc::new(HttpTransport { proxies: config.registries.proxies().clone() })),
    }
}

fn repository_client(config: &Config) -> backup_repository::Client {
    backup_repository::Client::new("/proc/self/exe".into(), config.registries.proxies().clone())
}

async fn open_engine(
    config: &Config,
    images: &ImageStore,
    dataplane: &Dataplane,
) -> anyhow::Result<(engine::Engine, DnsServer, Overlays)> {
    let containers = open_containers(config).await?;
    let (network, volumes) = open_network_and_volumes(config).await?;
    let locals = LocalNetworks::open(config.data_root.join("networks"), network.clone());
    let runtime = containers.clone();
    let processes = move |id: &str| runtime.process_list(id);
    let names = DnsServer::new(network.clone(), processes, dataplane.clone(), config.dns.defaults.clone());
    let overlays = Overlays::new(network.clone());
    let dependencies = engine::Dependencies {
        containers,
        images: images.clone(),
        volumes,
        network,
        local_networks: locals.await.context("restore the networks of this host")?,
        dns: Arc::new(names.clone()),
        cluster_networks: Arc::new(overlays.clone()),
    };
    let records = engine::Config {
        root: config.data_root.join("engine"),
        data_root: Some(config.data_root.clone()),
        anonymous_volume_age_max: config.anonymous_volume_age_max,
        defaults: config.container_defaults.clone(),
    };
    let engine = engine::Engine::open(records, dependencies).await.context("restore the containers")?;
    Ok((engine, names, overlays))
}

fn open_image_gc(
    config: &Config,
    images: &ImageStore,
    engine: &engine::Engine,
    cluster: &ClusterLink,
) -> anyhow::Result<Arc<ImageGc>> {
    let (file, cluster) = (config.data_root.join("images-of-services.json"), Box::new(cluster.clone()));
    let collector = ImageGc::open(images.clone(), engine.clone(), file, config.watermark, cluster);
    Ok(Arc::new(collector.context("open the record of services' images")?))
}

async fn open_images(config: &Config, engine_id: &str, peers: ContentExchange) -> anyhow::Result<ImageStore> {
    let mut images = config.registries.image_config();
    images.registry.local_registry = local_registry(config, engine_id);
    let images = image::Config { root: config.data_root.join("images"), peers: Arc::new(peers), ..images };
    let images = ImageStore::open(images).await.context("open the images")?;
    let own_binary = std::env::current_exe().context("find this program")?;
    let name = embedded_image::NAME.parse().context("name the embedded image")?;
    let digest_cache = std::env::var_os("DROVER_DIGEST_CACHE").map(Into::into);
    images
        .install_embedded_with(&name, &own_binary, digest_cache)
        .await
        .context("install the embedded image")?;
    Ok(images)
}

pub async fn open_containers(config: &Config) -> anyhow::Result<Containers> {
    let own_binary = std::env::current_exe().context("find this program")?;
    let containers = container::Config {
        root: config.data_root.join("containers"),
        run: config.exec_root.join("c"),
        shim: vec![own_binary.into(), "shim".into()],
        cgroup_parent: config.runtime.cgroup_parent.clone(),
    };
    Containers::open_with(containers, config.runtime.options.clone()).await.context("open the containers")
}

/// Returns the handle of a process that outlives the daemon, with the name of its socket.
pub fn dataplane_handle(config: &Config, socket: &str, threads: usize) -> anyhow::Result<Dataplane> {
    let program = std::env::current_exe().context("find this program")?;
    Ok(Dataplane::new(dataplane::Config {
        build: build_id(&program)?,
        program,
        socket: config.exec_root.join(socket),
        threads,
        log_level: config.monitoring.log_level.clone(),
        access_log: config.data_root.join("access.log"),
        trace_ratio: config.monitoring.traces.as_ref().map_or(0.0, |traces| traces.sample_ratio),
    }))
}

/// Returns an id of this build of the binary.
fn build_id(program: &Path) -> anyhow::Result<String> {
    let file =
        std::fs::metadata(program).with_context(|| format!("read the metadata of {}", program.display()))?;
    Ok(format!("{}:{}:{}:{}.{}", file.dev(), file.ino(), file.size(), file.mtime(), file.mtime_nsec()))
}

pub async fn open_network_and_volumes(config: &Config) -> anyhow::Result<(Network, Volumes)> {
    let (run, root) = (config.exec_root.join("net"), config.data_root.join("volumes"));
    let (settings, locals) = (config.networks.settings.clone(), config.data_root.join("networks"));
    let program = std::env::current_exe().context("find this program")?;
    let tunnel = network::tunnel::Config {
        directory: config.data_root.join("swarm/tunnel"),
        build: build_id(&program)?,
        program,
        socket: config.exec_root.join(WIREGUARD_SOCKET),
    };
    let docker_subnets = config.docker_subnets.clone();
    let result = tokio::task::spawn_blocking(move || {
        let local_subnets = LocalNetworks::stored_subnets(&locals);
        let own = network::Config { run_directory: run, underlay: None, settings, local_subnets, tunnel };
        let local_subnets = [own.local_subnets.clone(), docker_subnets].concat();
        let network = match Network::open(network::Config { local_subnets, ..own.clone() }) {
            // The subnets of dockerd may include those of networks that it has removed.
            Err(network::Error::NoFreeSubnet { .. }) => Network::open(own),
            result => result,
        };
        let network = network.context("open this host's network")?;
        let volumes = Volumes::open(&root).context("open the volumes")?;
        anyhow::Ok((network, volumes))
    });
    result.await.context("open this host's network and volumes")?
}
