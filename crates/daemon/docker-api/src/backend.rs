//! The operations of this host that the Engine API needs, one trait per kind of object.
//!
//! [`engine::Engine`] implements those of [`ContainerEngine`], with its own types. They are traits since a container
//! engine needs root privileges and the kernel, which the tests of requests and responses do without.
//!
//! The daemon implements [`Backend`], and fails with an [`ApiError`]. The routes are in `docker-api`.

mod archive;
mod audit;
mod binary;
mod build;
mod container;
mod error;
mod event;
mod exec;
mod image;
mod logs;
mod monitoring;
mod network;
mod node;
mod node_backup;
mod standby;
mod stream;
mod swarm;
mod swarm_import;
mod system;
mod volume;

use std::sync::Arc;

pub use archive::Archives;
pub use audit::AuditLog;
pub use binary::Binaries;
pub use build::{Builds, ForwardedBuild};
pub use container::{Containers, LogOutput};
pub use error::{ApiError, Status};
pub use event::EventSource;
pub use exec::Execs;
pub use image::{ImageRemoveRequest, Images, ImportRequest};
pub use logs::{LogLine, LogsRequest, TaskLogs};
pub use monitoring::Monitoring;
pub use network::{Networks, NodeNetworks};
pub use node::NodeConnections;
pub use node_backup::BackupOperations;
pub use standby::Standbys;
pub use stream::{ByteStream, Connection, Duplex, EventStream, ProgressStream};
pub use swarm::{Backups, LocalState, Membership, RestoreRequest, Swarm};
pub use swarm_import::SwarmImport;
pub use system::{DiskUsageRequest, System};
pub use volume::{RemoteVolume, RemoteVolumes, Volumes};

/// The container engine of this host.
///
/// A client may disconnect at any time, and its operation is dropped then. Names are passed as the client wrote them:
/// a name, an id or a prefix of an id.
pub trait ContainerEngine:
    Containers + Archives + Execs + Networks + Volumes + Standbys + EventSource
{
}

impl<T: Containers + Archives + Execs + Networks + Volumes + Standbys + EventSource> ContainerEngine for T {}

/// What the daemon adds to its container engine: images, and the host as a node of a cluster.
///
/// An operation is dropped when its client disconnects. The exceptions are the three changes of cluster membership,
/// which run to completion.
pub trait Backend:
    System
    + Swarm
    + Images
    + Builds
    + Binaries
    + SwarmImport
    + BackupOperations
    + TaskLogs
    + Monitoring
    + NodeNetworks
    + NodeConnections
    + RemoteVolumes
    + AuditLog
{
    /// Returns the container engine.
    fn container_engine(self: Arc<Self>) -> Arc<dyn ContainerEngine>;
}
