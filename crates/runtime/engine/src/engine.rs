//! The handle of the engine, with its shared state and its dependencies.

use std::path::PathBuf;
use std::sync::{Arc, MutexGuard};
use std::time::{Duration, SystemTime};

use container::Containers;
use container_config::DaemonDefaults;
use engine_json::Time;
use image::ImageStore;
use local_network::LocalNetworks;
use network::Network;
use volume::Volumes;

use crate::docker_directory::DockerDirectory;
use crate::events::Events;
use crate::exec::ExecRegistry;
use crate::networks::ContainerDns;
use crate::overlays::ClusterNetworks;
use crate::record_store::RecordStore;
use crate::start_gate::StartGate;
use crate::table::{ContainerEntry, ContainerTable, SharedTable};
use crate::{ContainerId, Error, NetworkService, VolumeService};

/// The configuration of the engine.
#[derive(Debug, Clone, Default)]
pub struct Config {
    /// The directory of container records, one file each. It must survive a restart.
    pub root: PathBuf,
    /// The data root, which gets the files that collectors expect in that of Docker.
    pub data_root: Option<PathBuf>,
    /// What new containers get unless they set it themselves.
    pub defaults: DaemonDefaults,
    /// The time for which an anonymous volume with data outlives the container of its task.
    pub anonymous_volume_age_max: Duration,
}

/// The components that containers are built from. All are handles on shared state.
#[derive(Clone)]
pub struct Dependencies {
    pub containers: Containers,
    pub images: ImageStore,
    pub volumes: Volumes,
    pub network: Network,
    /// The user-defined networks of this host.
    pub local_networks: LocalNetworks,
    /// The embedded DNS server.
    pub dns: Arc<dyn ContainerDns>,
    /// The networks of the cluster.
    pub cluster_networks: Arc<dyn ClusterNetworks>,
}

/// The containers of one host. Clones share the same state.
#[derive(Clone)]
pub struct Engine {
    pub(crate) inner: Arc<Inner>,
}

thread_safe::declare!(Engine { inner });

pub(crate) struct Inner {
    config: Config,
    pub dependencies: Dependencies,
    pub events: Events,
    pub execs: ExecRegistry,
    pub table: SharedTable,
    pub start_gate: StartGate,
    pub standbys: crate::standby::Standbys,
    pub deliveries: crate::project_delivery::Deliveries,
    records: RecordStore,
    volume_service: VolumeService,
    network_service: NetworkService,
}

impl Engine {
    /// Returns an engine without containers.
    pub(crate) fn new(
        config: Config,
        dependencies: Dependencies,
        docker_directory: DockerDirectory,
    ) -> Engine {
        let (events, table) = (Events::default(), SharedTable::default());
        docker_directory.redirect_devices(&dependencies.volumes);
        let inner = Inner {
            execs: ExecRegistry::default(),
            start_gate: StartGate::default(),
            standbys: crate::standby::Standbys::default(),
            deliveries: Default::default(),
            records: RecordStore::new(config.root.clone(), docker_directory, table.clone()),
            volume_service: VolumeService::new(dependencies.volumes.clone(), table.clone(), events.clone()),
            network_service: NetworkService::new(dependencies.clone(), table.clone(), events.clone()),
            config,
            dependencies,
            events,
            table,
        };
        Engine { inner: Arc::new(inner) }
    }

    /// Returns the operations on volumes.
    pub fn volume_service(&self) -> &VolumeService {
        &self.inner.volume_service
    }

    /// Returns the operations on networks.
    pub fn network_service(&self) -> &NetworkService {
        &self.inner.network_service
    }

    pub(crate) fn docker_directory(&self) -> &DockerDirectory {
        &self.inner.records.docker_directory
    }

    pub(crate) fn records(&self) -> &RecordStore {
        &self.inner.records
    }

    /// Returns the defaults of new containers.
    pub fn defaults(&self) -> &DaemonDefaults {
        &self.inner.config.defaults
    }

    pub(crate) fn anonymous_volume_age_max(&self) -> Duration {
        self.inner.config.anonymous_volume_age_max
    }

    /// Returns the event stream.
    pub fn events(&self) -> &Events {
        &self.inner.events
    }

    /// Locks the container table. The guard must not be held across an `.await`.
    pub(crate) fn table(&self) -> MutexGuard<'_, ContainerTable> {
        self.inner.table.lock()
    }

    /// Returns the ID of a container by ID, name or an unambiguous prefix of the ID.
    pub fn id(&self, name_or_id: &str) -> Result<ContainerId, Error> {
        self.entry(name_or_id).map(|entry| entry.id.clone())
    }

    /// Returns a container by ID, by name or by an unambiguous prefix of its ID.
    pub(crate) fn entry(&self, name_or_id: &str) -> Result<Arc<ContainerEntry>, Error> {
        self.inner.table.find(name_or_id)
    }

    /// Returns the runtime that executes the containers.
    pub fn containers(&self) -> &Containers {
        &self.inner.dependencies.containers
    }

    pub(crate) fn images(&self) -> &ImageStore {
        &self.inner.dependencies.images
    }

    pub(crate) fn volumes(&self) -> &Volumes {
        &self.inner.dependencies.volumes
    }

    /// Returns the networks of this host.
    pub fn network(&self) -> &Network {
        &self.inner.dependencies.network
    }

    /// Returns the user-defined networks of this host.
    pub fn local_networks(&self) -> &LocalNetworks {
        &self.inner.dependencies.local_networks
    }

    pub(crate) fn dns(&self) -> &dyn ContainerDns {
        &*self.inner.dependencies.dns
    }

    pub(crate) fn cluster_networks(&self) -> &dyn ClusterNetworks {
        &*self.inner.dependencies.cluster_networks
    }

    /// Runs an operation to completion, even if the future of the client's request is dropped.
    pub(crate) async fn run_to_completion<T, F>(&self, work: impl FnOnce(Engine) -> F) -> T
    where
        T: Send + 'static,
        F: Future<Output = T> + Send + 'static,
    {
        join_result(tokio::spawn(work(self.clone())).await)
    }
}

/// Runs a blocking operation on tokio's thread pool for such operations.
pub(crate) async fn run_blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    join_result(blocking_task::spawn_blocking(work).await)
}

/// Returns the result of a joined task, and propagates its panic.
fn join_result<T>(result: Result<T, tokio::task::JoinError>) -> T {
    match result {
        Ok(value) => value,
        Err(error) => std::panic::resume_unwind(error.into_panic()),
    }
}

/// Converts a system time to the time type of the Engine API.
pub(crate) fn json_time(time: SystemTime) -> Time {
    time.into()
}
