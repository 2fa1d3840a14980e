//! The daemon of one host: connects its components, serves the Engine API, and shuts down on a signal.

use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Arc;

use anyhow::{Context, bail};
use audit_log::AuditLog;
use backup_schedule::BackupSchedule;
use builder::Builder;
use container::Containers;
use content_exchange::{ContentExchange, ContentProvider};
use data_root::{engine_id, lock_directory};
use dataplane::Dataplane;
use docker_api::backend::Connection;
use docker_api::{Access, Listener};
use futures_util::{FutureExt, StreamExt};
use identity::Tunnel;
use image::ImageStore;
use kernel_check::{Kernel, TooOld};
use local_network::LocalNetworks;
use membership::{ControllerResources, Member, NodeParts};
use network::Network;
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use node_metrics::NodeMetrics;
use node_metrics::trace_export::TraceExporter;
use task_runtime::host::HostProperties;
use task_runtime::image_gc::ImageGc;
use task_runtime::{DnsServer, Overlays, PressureMonitor, embedded_image};
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;
use tokio_stream::wrappers::ReceiverStream;
use volume::Volumes;

use crate::config::{Config, LOCK_FILE, Listen};
use crate::engine::{BuildHost, Engine};
use crate::listeners::{Listeners, SocketStore};
use crate::reexec::{self, InheritedState, Reexec};
use crate::registry::{self, ClusterLink, NodeRegistry};
use crate::tcp_endpoint::{MissingAddresses, TcpEndpoint, TcpService};
use crate::{service_manager, unauthenticated_api};

/// The number of connections of managers that wait to be served.
const CONNECTIONS_CAPACITY: usize = 64;

/// The control sockets of the processes that outlive the daemon, in the run directory.
pub const DATAPLANE_SOCKET: &str = "dataplane.sock";
pub const SOCKET_STORE_SOCKET: &str = "listeners.sock";
/// The file in the run directory that the daemon with the stored sockets locks.
const SOCKET_STORE_LOCK: &str = "listeners.lock";

/// Runs the daemon until it gets a stop signal. Containers keep running without it.
pub async fn run(mut config: Config) -> anyhow::Result<()> {
    require_root()?;
    let mut inherited = InheritedState::take();
    raise_open_files_limit();
    config.warnings.extend(check_kernel(&config)?);
    crate::runtime::prepare_host(&mut config);
    for warning in &config.warnings {
        tracing::warn!("{warning}");
    }
    data_root::version::check(&config.data_root)?;
    let sockets = config.api.listen.iter().filter_map(|address| match address {
        Listen::Unix(path) => Some(path.as_path()),
        Listen::Tcp(_) => None,
    });
    data_root::create(&config.data_root, config.data_root_target.as_deref(), &sockets.collect::<Vec<_>>())?;
    let _lock = lock_directory(&config.data_root, LOCK_FILE, "--data-root").await?;
    data_root::version::record(&config.data_root);
    unauthenticated_api::record(&config.api.unconfirmed_addresses, &config.data_root)?;
    let engine_id = engine_id::read_or_create(&config.data_root);
    data_root::create_run_directory(&config.exec_root)?;
    let mut terminate = signal(SignalKind::terminate()).context("listen for the stop signal")?;
    let mut interrupt = signal(SignalKind::interrupt()).context("listen for the interrupt signal")?;
    let store_lock = lock_directory(&config.exec_root, SOCKET_STORE_LOCK, "--exec-root").await;
    if let Err(error) = &store_lock {
        let error = format!("{error:#}");
        tracing::warn!(
            error,
            "cannot store the socket of the Engine API: containers that have it mounted lose it when this daemon exits"
        );
    }
    if store_lock.is_ok() {
        crate::daemon_ports::take_from_proxy(&config).await?;
    }
    let socket_store =
        store_lock.is_ok().then(|| dataplane_handle(&config, SOCKET_STORE_SOCKET, 1)).transpose()?;
    let lock_file = config.exec_root.join(SOCKET_STORE_LOCK);
    let socket_store = socket_store.map(|process| SocketStore { process, lock_file });
    let mut listeners = Listeners::open(&config.api, socket_store).await?;
    let (api_connections, connections_of_managers) = mpsc::channel(CONNECTIONS_CAPACITY);
    let (engine, network, registry) = assemble(&config, engine_id, api_connections).await?;
    inherited.unlock(&engine).await;
    let reaper = tokio::spawn(inherited.reap_children());
    let engine = Arc::new(engine);
    let (stop, stopped) = watch::channel(false);
    let mut serving = JoinSet::new();
    if let Some(server) = registry::listen(registry, network.clone(), engine.clone()).await {
        serving.spawn(server.run(stopped.clone()));
    }
    let (collector, shutdown) = (engine.image_gc.clone(), stopped.clone());
    serving.spawn(async move { collector.run(shutdown).await });
    let mut shutdown = stopped.clone();
    serving.spawn(async move {
        tokio::select! {
            never = network.reconcile_forever() => match never {},
            _ = shutdown.wait_for(|is_over| *is_over) => {}
        }
    });
    let (member, mut shutdown) = (engine.member.clone(), stopped.clone());
    serving.spawn(async move {
        tokio::select! {
            () = member.supervise() => {}
            _ = shutdown.wait_for(|is_over| *is_over) => {}
        }
    });
    let (monitoring, mut shutdown) = (monitor(&config, engine.clone())?, stopped.clone());
    serving.spawn(async move {
        tokio::select! {
            () = monitoring => {}
            _ = shutdown.wait_for(|is_over| *is_over) => {}
        }
    });
    if let Some(address) = &config.monitoring.metrics_addr {
        listeners.tcp.push(TcpEndpoint::open(address, TcpService::Metrics).await);
    }
    for endpoint in std::mem::take(&mut listeners.tcp) {
        serving.spawn(endpoint.serve(engine.clone(), stopped.clone()));
    }
    let connections =
        ReceiverStream::new(connections_of_managers).map(|tunnel| Box::new(tunnel) as Connection);
    let managers = Listener::Managers(connections.boxed());
    serving.spawn(docker_api::serve(managers, Access::Forwarded, engine.clone(), stopped.clone()));
    for (listener, access) in std::mem::take(&mut listeners.unix) {
        serving.spawn(docker_api::serve(listener, access, engine.clone(), stopped.clone()));
    }
    tracing::info!(data_root = %config.data_root.display(), listen = ?config.api.listen, config_file = ?config.file, "ready");
    service_manager::notify_ready();
    let reexec = tokio::select! {
        _ = terminate.recv() => None,
        _ = interrupt.recv() => None,
        reexec = Reexec::wait(&engine) => Some(reexec),
    };
    tracing::info!("shutting down; containers keep running");
    listeners.hide();
    stop.send_replace(true);
    while serving.join_next().await.is_some() {}
    engine.member.stop().await;
    reaper.abort();
    // The new binary would not learn of a signal that has arrived meanwhile.
    let is_stopped = [terminate, interrupt].iter_mut().any(|signal| signal.recv().now_or_never().is_some());
    match reexec.filter(|_| !is_stopped) {
        Some(reexec) => reexec.exec(engine.updater.path(), &listeners.activated),
        None => Ok(()),
    }
}

pub fn require_root() -> anyhow::Result<()> {
    if !nix::unistd::geteuid().is_root() {
        bail!(
            "the daemon creates namespaces, mounts and cgroups, which needs root privileges: start it as root"
        );
    }
    Ok(())
}

/// Raises the soft limit to the hard one. Each client and each container takes descriptors, and shells allow only 1,024.
fn raise_open_files_limit() {
    let raised = getrlimit(Resource::RLIMIT_NOFILE)
        .and_then(|(_, hard)| setrlimit(Resource::RLIMIT_NOFILE, hard, hard));
    if let Err(error) = raised {
        tracing::warn!(%error, "cannot raise the limit of open files");
    }
}

/// Returns a warning for each feature that the kernel lacks.
pub fn check_kernel(config: &Config) -> Result<Vec<String>, TooOld> {
    Kernel::read(config.data_root_target.as_ref().unwrap_or(&config.data_root)).check()
}

/// Records resource usage and the cluster state, makes scheduled backups, orders certificates, and exports traces,
/// until it is dropped.
fn monitor(config: &Config, engine: Arc<Engine>) -> anyhow::Result<impl Future<Output = ()> + use<>> {
    let hostname = engine.host.description().hostname;
    let exporter =
        config.monitoring.traces.as_ref().map(|traces| TraceExporter::new(&traces.endpoint, hostname));
    let exporter = exporter.transpose().context("create the client for traces")?;
    let dataplane = dataplane_handle(config, DATAPLANE_SOCKET, 1)?;
    Ok(async move {
        let export = async {
            match &exporter {
                Some(exporter) => match exporter.run(dataplane).await {},
                None => std::future::pending().await,
            }
        };
        tokio::select! {
            never = engine.node_metrics.sample() => match never {},
                        () = export => {}
        }
    })
}

async fn assemble(
    config: &Config,
    id: String,
    api_connections: mpsc::Sender<Tunnel>,
) -> anyhow::Result<(Engine, Network, Option<NodeRegistry>)> {
    let host = HostProperties::detect(
        config.hostname.clone(),
        config.labels.clone(),
        config.generic_resources.clone(),
        crate::daemon_ports::configured(config),
    );
    let content_exchange = ContentExchange::default();
    let images = open_images(config, &id, content_exchange.clone()).await?;
    let dataplane = dataplane_handle(config, DATAPLANE_SOCKET, host.cpus as usize)?;
    let (engine, names, overlays) = open_engine(config, &images, &dataplane).await?;
    let network = engine.network().clone();
    let (managers, cluster) = ClusterLink::new();
    let collector = open_image_gc(config, &images, &engine, &cluster)?;
    let disk = Arc::new(PressureMonitor::new(config.data_root.clone()));
    names.resume().await;
    let builder = Builder::new(engine.clone(), images.clone(), config.data_root.join("build")).await;
    let gateway = config.dns.defaults.host_gateway.first().copied();
    let build_host =
        BuildHost { id: id.clone(), network: network.clone(), gateway, image_gc: collector.clone() };
    let copies = config.data_root.join("build/context-cache");
    let buildkit = buildkit_server::Server::new(builder, images.clone(), Box::new(build_host), copies);
    let registry = NodeRegistry::open(config, &id, &cluster, &content_exchange, &images).await;
    let mut content_providers: Vec<Box<dyn ContentProvider>> = vec![Box::new(images.clone())];
    content_providers.extend(registry.as_ref().map(NodeRegistry::content));
    let node_metrics = Arc::new(NodeMetrics::new(engine.clone(), dataplane.clone()));
    let parts = NodeParts {
        host: host.clone(),
        image_gc: collector.clone(),
        disk: disk.clone(),
        images: images.clone(),
        content_exchange,
        content_providers: content_providers.into(),
        managers,
        api_connections,
        engine: engine.clone(),
        network: network.clone(),
        dns_server: names,
        overlays: overlays.clone(),
        dataplane,
    };
    let member =
        Member::open(Arc::new(parts), controller_resources(config), file_system::real(), &config.data_root)
            .await;
    cluster.set_member(&member);
    overlays.set_inactive_if_unknown();
    let audit_log = Arc::new(AuditLog::new(config.data_root.join("audit.log")));
    let engine = Engine {
        id,
        host,
        data_root: config.data_root.display().to_string(),
        warnings: config.warnings.clone(),
        missing_addresses: MissingAddresses::default(),
        network_settings: config.networks.settings.clone(),
        images,
        buildkit,
        engine,
        image_gc: collector,
        disk,
        registry: registry.as_ref().map(NodeRegistry::handle),
        updater: reexec::updater(config)?,
        audit_log,
        node_metrics,
        member,
        overlays,
    };
    Ok((engine, network, registry))
}

fn controller_resources(config: &Config) -> ControllerResources {
    ControllerResources {
        acme: Arc::new(acme::HttpsConnector { proxies: config.registries.proxies().clone() }),
        backups: config.backups.clone().map(BackupSchedule::new),
        state_history: Arc::default(),
    }
}

async fn open_engine(
    config: &Config,
    images: &ImageStore,
    dataplane: &Dataplane,
) -> anyhow::Result<(engine::Engine, DnsServer, Overlays)> {
    let containers = open_containers(config).await?;
    let (network, volumes) = open_network_and_volumes(config).await?;
    let locals = LocalNetworks::open(config.data_root.join("networks"), network.clone());
    let names = DnsServer::new(network.clone(), dataplane.clone(), config.dns.defaults.clone());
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
    let records =
        engine::Config { root: config.data_root.join("engine"), defaults: config.container_defaults.clone() };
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
    images.registry.local_registry = registry::local_registry(config, engine_id);
    let images = image::Config { root: config.data_root.join("images"), peers: Arc::new(peers), ..images };
    let images = ImageStore::open(images).await.context("open the images")?;
    let own_binary = std::env::current_exe().context("find this program")?;
    let name = embedded_image::NAME.parse().context("name the embedded image")?;
    images.install_embedded(&name, &own_binary).await.context("install the embedded image")?;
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
    let result = tokio::task::spawn_blocking(move || {
        let local_subnets = LocalNetworks::stored_subnets(&locals);
        let network =
            Network::open(network::Config { run_directory: run, underlay: None, settings, local_subnets })
                .context("open this host's network")?;
        let volumes = Volumes::open(&root).context("open the volumes")?;
        anyhow::Ok((network, volumes))
    });
    result.await.context("open this host's network and volumes")?
}
