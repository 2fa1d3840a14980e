//! The handle of the engine, with its shared state and its dependencies.

use std::path::PathBuf;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime};

use container::Containers;
use container_config::DaemonDefaults;
use engine_json::Time;
use image::ImageStore;
use local_network::LocalNetworks;
use network::Network;
use tokio::sync::watch;
use volume::Volumes;

use crate::events::Events;
use crate::exec::ExecRegistry;
use crate::lifecycle::LifecycleState;
use crate::networks::ContainerDns;
use crate::overlays::ClusterNetworks;
use crate::record::Record;
use crate::table::{ContainerEntry, ContainerTable};
use crate::{ContainerId, Error};

/// The pause before a failed write of a record is retried.
const WRITE_RETRY_BACKOFF: Duration = Duration::from_secs(5);

/// The configuration of the engine.
#[derive(Debug, Clone, Default)]
pub struct Config {
    /// The directory of container records, one file each. It must survive a restart.
    pub root: PathBuf,
    /// What new containers get unless they set it themselves.
    pub defaults: DaemonDefaults,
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

pub(crate) struct Inner {
    pub config: Config,
    pub dependencies: Dependencies,
    pub events: Events,
    pub execs: ExecRegistry,
    /// Serializes updates of the DNS names of networks.
    pub dns_update_lock: Mutex<()>,
    /// The volumes that existing services are bound to, with the names of these.
    pub bound_volumes: watch::Sender<engine_json::Labels>,
    table: Mutex<ContainerTable>,
}

impl Engine {
    /// Returns an engine without containers.
    pub(crate) fn new(config: Config, dependencies: Dependencies) -> Engine {
        let (events, execs) = (Events::default(), ExecRegistry::default());
        let (dns_update_lock, table) = (Mutex::default(), Mutex::default());
        let bound_volumes = watch::Sender::default();
        let inner = Inner { config, dependencies, events, execs, dns_update_lock, bound_volumes, table };
        Engine { inner: Arc::new(inner) }
    }

    /// Returns the defaults of new containers.
    pub fn defaults(&self) -> &DaemonDefaults {
        &self.inner.config.defaults
    }

    /// Returns the event stream.
    pub fn events(&self) -> &Events {
        &self.inner.events
    }

    /// Locks the container table. The guard must not be held across an `.await`.
    pub(crate) fn table(&self) -> MutexGuard<'_, ContainerTable> {
        self.inner.table.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the ID of a container by ID, name or an unambiguous prefix of the ID.
    pub fn id(&self, name_or_id: &str) -> Result<ContainerId, Error> {
        self.entry(name_or_id).map(|entry| entry.id.clone())
    }

    /// Returns a container by ID, by name or by an unambiguous prefix of its ID.
    pub(crate) fn entry(&self, name_or_id: &str) -> Result<Arc<ContainerEntry>, Error> {
        self.table().find(name_or_id)
    }

    /// Returns the runtime that executes the containers.
    pub fn containers(&self) -> &Containers {
        &self.inner.dependencies.containers
    }

    pub(crate) fn images(&self) -> &ImageStore {
        &self.inner.dependencies.images
    }

    /// Returns the volumes for the cluster, as [`Volumes::inventory`].
    pub fn volume_inventory(&self) -> watch::Receiver<volume::VolumeInventory> {
        self.volumes().inventory()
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

    /// Changes a record as requested by a user. If it cannot be written to disk, it is unchanged.
    pub(crate) fn change(
        &self,
        entry: &ContainerEntry,
        change: impl FnOnce(&mut Record),
    ) -> Result<(), Error> {
        let mut record = entry.record();
        let mut changed = record.clone();
        change(&mut changed);
        self.write(&changed)?;
        *record = changed;
        Ok(())
    }

    /// Writes a record to disk.
    pub(crate) fn write(&self, record: &Record) -> Result<(), Error> {
        let root = &self.inner.config.root;
        record.write(root).map_err(|error| {
            Error::from(error).context(format!("write the container's record into {}", root.display()))
        })
    }

    /// Records what has happened to a container, and writes the record if it has changed.
    ///
    /// If writing fails, for example on a full disk, it is retried in the background. An unreadable record is never
    /// overwritten.
    pub(crate) fn update_record(&self, entry: &ContainerEntry, change: impl FnOnce(&mut Record)) {
        let mut record = entry.record();
        let before = record.clone();
        change(&mut record);
        if *record != before
            && entry.record_error.is_none()
            && let Err(error) = self.write(&record)
            && !entry.is_unwritten.swap(true, Ordering::Relaxed)
        {
            tracing::warn!(container = entry.id.as_str(), %error, "the record of a container is written later");
            self.write_later(entry.id.clone());
        }
    }

    /// Retries to write the record of a container until it succeeds or the container is removed.
    fn write_later(&self, id: ContainerId) {
        let engine = self.clone();
        tokio::spawn(async move {
            loop {
                tokio::time::sleep(WRITE_RETRY_BACKOFF).await;
                let Ok(entry) = engine.entry(&id) else { return };
                // Otherwise, the record could be written again after the container was removed.
                let _guard = entry.operation_lock.lock().await;
                if entry.lifecycle().state == LifecycleState::Removed {
                    return;
                }
                let record = entry.record();
                if engine.write(&record).is_ok() {
                    entry.is_unwritten.store(false, Ordering::Relaxed);
                    return;
                }
            }
        });
    }
}

/// Runs a blocking operation on tokio's thread pool for such operations.
pub(crate) async fn run_blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    join_result(tokio::task::spawn_blocking(work).await)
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
