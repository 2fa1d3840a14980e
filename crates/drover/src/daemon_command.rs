//! `drover daemon`: starts the daemon of this host, serves the Engine API, and shuts down on a signal.

use std::io::IsTerminal;
use std::time::Duration;

use anyhow::{Context, bail};
use container::kernel_check::{Kernel, TooOld};
use daemon::data_root::{DirectoryLock, engine_id, lock_directory};
use daemon::listeners::{Listeners, SocketStore};
use daemon::{BuildKitDirectories, Daemon, Listen, TcpEndpoint, TcpService, registry};
use docker_api::backend::Connection;
use docker_api::{Access, Listener};
use futures_util::{FutureExt, StreamExt};
use nix::sys::resource::{Resource, getrlimit, setrlimit};
use node_metrics::trace_export::TraceExporter;
use tokio::signal::unix::{SignalKind, signal};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio_stream::wrappers::ReceiverStream;

use crate::config::{Config, LOCK_FILE};
use crate::reexec::{InheritedState, Reexec};
use crate::wiring::{self, Assembly, DATAPLANE_SOCKET, SOCKET_STORE_SOCKET, dataplane_handle};
use crate::{service_manager, unauthenticated_api};

/// The file in the run directory that the daemon with the stored sockets locks.
const SOCKET_STORE_LOCK: &str = "listeners.lock";
const HEAP_TRIM_INTERVAL: Duration = Duration::from_secs(60);

/// Runs the daemon until it gets a stop signal. Containers keep running without it.
pub async fn run(mut config: Config) -> anyhow::Result<()> {
    require_root()?;
    let mut inherited = InheritedState::take();
    prepare_host(&mut config)?;
    let (_lock, engine_id) = open_directories(&config).await?;
    let mut terminate = signal(SignalKind::terminate()).context("listen for the stop signal")?;
    let mut interrupt = signal(SignalKind::interrupt()).context("listen for the interrupt signal")?;
    let (_store_lock, store) = open_socket_store(&config).await?.unzip();
    let mut listeners = Listeners::open(&config.api, service_manager::passed_descriptors(), store).await?;
    let assembly = wiring::assemble(&config, engine_id).await?;
    let daemon = assembly.daemon.clone();
    inherited.unlock(&daemon).await;
    let mut tasks = Tasks::default();
    tasks.spawn_until_stopped(inherited.reap_children());
    tasks.start_maintenance(&config, &daemon)?;
    tasks.start_servers(&config, assembly, &mut listeners).await;
    tasks.spawn_until_stopped(reduce_resident_memory());
    tracing::info!(data_root = %config.data_root.display(), listen = ?config.api.listen, config_file = ?config.file, "ready");
    service_manager::notify_ready();
    let (is_restart, reexec) = tokio::select! {
        _ = terminate.recv() => (false, None),
        // The `RestartKillSignal` of the unit, or Ctrl-C.
        _ = interrupt.recv() => (!std::io::stderr().is_terminal(), None),
        reexec = Reexec::wait(&daemon) => (true, Some(reexec)),
    };
    tracing::info!("shutting down; containers keep running");
    listeners.hide();
    tasks.stop().await;
    if is_restart {
        daemon.member.stop_for_restart().await;
    } else {
        daemon.member.stop().await;
    }
    // The new binary would not learn of a signal that has arrived meanwhile.
    let is_stopped = [terminate, interrupt].iter_mut().any(|signal| signal.recv().now_or_never().is_some());
    match reexec.filter(|_| !is_stopped) {
        Some(reexec) => reexec.exec(daemon.updater.path(), &listeners.activated),
        None => Ok(()),
    }
}

/// Releases what only the start has needed, and later what peaks of load leave behind.
async fn reduce_resident_memory() {
    daemon::resident_memory::set_malloc_thresholds();
    while tokio::task::spawn_blocking(daemon::resident_memory::trim_heap).await.is_ok() {
        tokio::time::sleep(HEAP_TRIM_INTERVAL).await;
    }
}

fn prepare_host(config: &mut Config) -> Result<(), TooOld> {
    raise_open_files_limit();
    crate::memory_pressure::protect_process();
    config.warnings.extend(check_kernel(config)?);
    crate::runtime::prepare_host(config);
    for warning in &config.warnings {
        tracing::warn!("{warning}");
    }
    Ok(())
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

/// Creates the data root and the run directory. Returns the lock of the data root, and the id of this engine.
async fn open_directories(config: &Config) -> anyhow::Result<(DirectoryLock, String)> {
    let root = &config.data_root;
    daemon::data_root::version::check(root)?;
    let sockets = config.api.listen.iter().filter_map(|address| match address {
        Listen::Unix(path) => Some(path.as_path()),
        Listen::Tcp(_) => None,
    });
    daemon::data_root::create(root, config.data_root_target.as_deref(), &sockets.collect::<Vec<_>>())?;
    let lock = lock_directory(root, LOCK_FILE, "--data-root").await?;
    daemon::data_root::version::record(root);
    unauthenticated_api::record(&config.api.unconfirmed_addresses, root)?;
    let engine_id = engine_id::read_or_create(root);
    daemon::data_root::create_run_directory(&config.exec_root)?;
    Ok((lock, engine_id))
}

/// Returns the store of sockets with its lock, unless another daemon has it.
async fn open_socket_store(config: &Config) -> anyhow::Result<Option<(DirectoryLock, SocketStore)>> {
    let lock = match lock_directory(&config.exec_root, SOCKET_STORE_LOCK, "--exec-root").await {
        Ok(lock) => lock,
        Err(error) => {
            tracing::warn!(
                error = format::error_chain(&error),
                "cannot store the socket of the Engine API: containers that have it mounted lose it when this daemon exits"
            );
            return Ok(None);
        }
    };
    take_ports_from_proxy(config).await?;
    let process = dataplane_handle(config, SOCKET_STORE_SOCKET, 1)?;
    Ok(Some((lock, SocketStore { process, lock_file: config.exec_root.join(SOCKET_STORE_LOCK) })))
}

/// Makes the proxy of published ports close those of the daemon. It has one if an earlier release has published it, or if the
/// configuration has changed.
async fn take_ports_from_proxy(config: &Config) -> anyhow::Result<()> {
    let (proxy, ports) = (dataplane_handle(config, DATAPLANE_SOCKET, 1)?, config.daemon_ports().reserved);
    let closed = tokio::task::spawn_blocking(move || proxy.close_tcp_ports(&ports)).await;
    if let Err(error) = closed.context("ask the proxy for its ports")? {
        tracing::warn!(%error, "cannot check whether the proxy of published ports has a port of the daemon");
    }
    Ok(())
}

/// The tasks that run on every host. Those of managers are [`membership::CONTROLLERS`].
#[derive(Default)]
struct Tasks {
    running: JoinSet<()>,
    stop: watch::Sender<bool>,
}

impl Tasks {
    fn start_maintenance(&mut self, config: &Config, daemon: &Daemon) -> anyhow::Result<()> {
        let (image_gc, stopped) = (daemon.image_gc.clone(), self.stop.subscribe());
        let (builds, logs) = (BuildKitDirectories(daemon.buildkit.clone()), daemon.log_archive.clone());
        self.running.spawn(async move { image_gc.run(&builds, &logs, stopped).await });
        self.spawn_until_stopped(daemon.log_archive.clone().enforce_limits_forever());
        let member = daemon.member.clone();
        let is_in_cluster = move || member.membership().node.is_some();
        self.spawn_until_stopped(daemon.engine.clone().expire_volumes_forever(is_in_cluster));
        let network = daemon.engine.network().clone();
        self.spawn_until_stopped(async move { network.reconcile_forever().await });
        let member = daemon.member.clone();
        self.spawn_until_stopped(async move { member.supervise().await });
        if config.backups.is_some() {
            self.spawn_until_stopped(daemon::report_backups(daemon.reporter.clone(), daemon.member.clone()));
        }
        let (metrics, reporter) = (daemon.node_metrics.clone(), daemon.reporter.clone());
        self.spawn_until_stopped(async move { metrics.sample(&reporter).await });
        if let Some(traces) = &config.monitoring.traces {
            let exporter = TraceExporter::new(&traces.endpoint, daemon.host.description().hostname)
                .context("create the client for traces")?;
            let dataplane = dataplane_handle(config, DATAPLANE_SOCKET, 1)?;
            self.spawn_until_stopped(async move { exporter.run(dataplane).await });
        }
        Ok(())
    }

    /// Serves the proxied virtual IPs, the registry, the metrics and the Engine API.
    async fn start_servers(&mut self, config: &Config, assembly: Assembly, listeners: &mut Listeners) {
        let Assembly { daemon, registry, dataplane, manager_connections } = assembly;
        let network = daemon.engine.network().clone();
        self.spawn_until_stopped(task_runtime::send_container_listeners_forever(network, dataplane));
        if let Some(server) =
            registry::listen(registry, daemon.engine.network().clone(), daemon.clone(), &config.api).await
        {
            self.running.spawn(server.run(self.stop.subscribe()));
        }
        if let Some(address) = &config.monitoring.metrics_addr {
            listeners.tcp.push(TcpEndpoint::open(address, TcpService::Metrics).await);
        }
        for endpoint in listeners.tcp.drain(..) {
            self.running.spawn(endpoint.serve(daemon.clone(), self.stop.subscribe()));
        }
        let connections =
            ReceiverStream::new(manager_connections).map(|stream| Box::new(stream) as Connection);
        let managers = (Listener::Managers(connections.boxed()), Access::Forwarded);
        for (listener, access) in listeners.unix.drain(..).chain([managers]) {
            self.running.spawn(docker_api::serve(listener, access, daemon.clone(), self.stop.subscribe()));
        }
    }

    /// Spawns work that has nothing to complete at a shutdown.
    fn spawn_until_stopped(&mut self, work: impl Future<Output: Send> + Send + 'static) {
        let mut stopped = self.stop.subscribe();
        self.running.spawn(async move {
            tokio::select! {
                _ = work => {}
                _ = stopped.wait_for(|is_stopped| *is_stopped) => {}
            }
        });
    }

    async fn stop(mut self) {
        self.stop.send_replace(true);
        while self.running.join_next().await.is_some() {}
    }
}
