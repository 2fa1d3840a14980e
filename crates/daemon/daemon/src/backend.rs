//! Implementation of [`docker_api::Backend`] over the components of the daemon, one file per kind of object.

mod audit;
mod binary;
mod build;
mod connection;
mod disk_space;
mod image;
mod log;
mod monitoring;
mod network;
mod node_backup;
mod registry_info;
mod swarm;
mod swarm_import;
mod system;
mod volume;

use std::sync::Arc;

use ::image::ImageStore;
use docker_api::backend::ContainerEngine;
use docker_api::{ApiError, Backend, Status};

use crate::audit_log::AuditLog;
use membership::Member;
use node_metrics::NodeMetrics;
use task_runtime::host::HostProperties;
use task_runtime::image_gc::ImageGc;
use task_runtime::log_archive::LogArchive;

use crate::tcp_endpoint::MissingAddresses;
pub use build::{BuildHost, BuildKitDirectories};
pub use system::security_options;

/// The components of this host, on which the Engine API operates.
pub struct Daemon {
    pub id: String,
    pub host: HostProperties,
    /// The data directory, as shown by `docker info`.
    pub data_root: String,
    /// Problems of the configuration and of the kernel, as shown by `docker info`.
    pub warnings: Vec<String>,
    pub missing_addresses: MissingAddresses,
    pub network_settings: ::network::Settings,
    pub images: ImageStore,
    pub buildkit: Arc<buildkit_server::Server>,
    /// Containers with their networks and volumes.
    pub engine: engine::Engine,
    pub image_gc: Arc<ImageGc>,
    pub log_archive: Arc<LogArchive>,
    pub disk: Arc<task_runtime::PressureMonitor>,
    /// `None` if it could not be opened.
    pub registry: Option<registry_server::Registry>,
    pub updater: crate::self_update::Updater,
    pub importer: Arc<import_node::Importer>,
    pub repositories: backup_repository::Client,
    pub audit_log: Arc<AuditLog>,
    pub node_metrics: Arc<NodeMetrics>,
    pub reporter: problem::node_report::Reporter,
    /// The cluster membership of this host.
    pub member: Arc<Member>,
    /// The networks of the cluster that are in use on this host.
    pub overlays: task_runtime::Overlays,
}

thread_safe::declare!(Daemon {
    id,
    host,
    data_root,
    warnings,
    missing_addresses,
    network_settings,
    images,
    buildkit,
    engine,
    image_gc,
    log_archive,
    disk,
    registry,
    updater,
    importer,
    repositories,
    audit_log,
    node_metrics,
    reporter,
    member,
    overlays
});

impl Daemon {
    fn dispatcher(&self) -> Result<dispatcher::Dispatcher, ApiError> {
        let not_a_manager = || ApiError::new(Status::Unavailable, "this node is no longer a manager");
        self.member.dispatcher().ok_or_else(not_a_manager)
    }
}

impl Backend for Daemon {
    fn container_engine(self: Arc<Self>) -> Arc<dyn ContainerEngine> {
        Arc::new(self.engine.clone())
    }
}
