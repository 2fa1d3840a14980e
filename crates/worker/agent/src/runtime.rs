//! The interface between the agent and its host.

use std::pin::Pin;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use futures_util::Stream;
use model::{
    CheckFailure, EndCause, ErrorDetail, Listeners, MountReport, NodeDescription, PortFailure, PublishedPort,
    Secret, Task, TaskId, TaskTemplate, Timestamp,
};
use tokio::sync::watch;
use wire::assignment::AssignedImage;

use crate::{NetworkChange, NetworkState};

/// The container runtime and networks of a host, as used by the agent.
#[async_trait]
pub trait Runtime: Send + Sync + 'static {
    /// Pulls the image, attaches the networks and creates the container. If it fails, everything created so far is
    /// removed. If the task is stopped in the meantime, the future is dropped, and `stop`, `release` and `remove`
    /// clean up.
    async fn prepare(&self, assignment: &TaskAssignment) -> Result<(), Error>;

    /// Gets the image and the project files of a task whose `prepare` has to wait. A runtime without images has nothing to do.
    async fn pull_image(&self, _assignment: &TaskAssignment) -> Result<(), Error> {
        Ok(())
    }

    /// Starts the container created by `prepare`. This has no effect on a running container.
    async fn start(&self, task: TaskId) -> Result<StartedContainer, Error>;

    /// Waits until the container is healthy. Returns immediately if there is no health check, an error if the container is
    /// unhealthy, and never if it exits first.
    async fn wait_until_ready(&self, task: TaskId) -> Result<(), Error>;

    /// Returns the listeners of a started container, or `None` if they cannot be observed.
    async fn listeners(&self, _assignment: &TaskAssignment) -> Option<Listeners> {
        None
    }

    /// Waits until the listeners of the container differ from `last`. Returns `None` if that cannot be observed.
    async fn wait_for_listener(&self, _assignment: &TaskAssignment, _last: &Listeners) -> Option<Listeners> {
        std::future::pending().await
    }

    /// Waits until the verdict on the health check of a running container differs from `last`; forever without a check.
    async fn wait_for_check(&self, _task: TaskId, _last: Option<CheckFailure>) -> Option<CheckFailure> {
        std::future::pending().await
    }

    /// Waits until the container has exited.
    async fn wait(&self, task: TaskId) -> Result<Exit, Error>;

    /// Returns the interface for restarts, if users can request them on this host.
    fn restarter(&self) -> Option<&dyn crate::Restarter> {
        None
    }

    /// Records that the container has to stop, so that standalone containers wait for it before they use its volumes. A
    /// runtime without such containers ignores this.
    fn mark_stopping(&self, _task: TaskId) {}

    /// Waits until the container has no connection in `scope`, at most for the drain timeout of its service.
    async fn drain(&self, assignment: &TaskAssignment, scope: &crate::DrainScope);

    /// Sends the stop signal, and SIGKILL after the grace period. Returns after the container has exited.
    async fn stop(&self, assignment: &TaskAssignment) -> Result<Exit, Error>;

    /// Releases the resources that only a running container needs. Its files and logs are kept.
    async fn release(&self, task: TaskId);

    /// Keeps the last output of a task that has ended without a request, as evidence. This is idempotent.
    async fn record_failure(&self, _task: &Task) {}

    /// Removes the container with its files; the host may archive its log. This is idempotent.
    async fn remove(&self, task: TaskId) -> Result<(), Error>;

    /// Returns the task containers on this host, including those created before a restart.
    async fn list_containers(&self) -> Result<Vec<TaskContainer>, Error>;

    /// Returns `true` if the host has restarted since the previous daemon.
    fn has_host_restarted(&self) -> bool {
        false
    }

    /// Moves the anonymous volumes of a task's container into the slot volume, if its template has one by now.
    async fn move_to_slot_volume(&self, _assignment: &TaskAssignment) -> Result<(), Error> {
        Ok(())
    }

    /// Returns the exclusive and the anonymous mounts of a task's container, if it has any.
    async fn mount_report(&self, _task: TaskId) -> Option<MountReport> {
        None
    }

    /// Waits until that report differs from the last one.
    async fn wait_for_mount_report(
        &self,
        _task: TaskId,
        _last: Option<Arc<MountReport>>,
    ) -> Option<MountReport> {
        std::future::pending().await
    }

    /// Returns what the host directories of a task contain, as far as that differs from its last report.
    async fn examine_host_directories(
        &self,
        _assignment: &TaskAssignment,
        _last: Option<&MountReport>,
    ) -> Vec<DirectoryContents> {
        Vec::new()
    }

    /// Waits until there is such a difference.
    async fn wait_for_host_directories(
        &self,
        _assignment: &TaskAssignment,
        _last: Option<&MountReport>,
    ) -> Vec<DirectoryContents> {
        std::future::pending().await
    }

    /// Returns a host directory of a task whose data is not at its path, as while its disk is not mounted.
    async fn missing_directory(&self, _assignment: &TaskAssignment) -> Option<String> {
        None
    }

    /// Returns `true` if the container of a task mounts databases, and certainly none of their files was written since a time.
    async fn has_unchanged_databases(&self, _task: TaskId, _since: Timestamp) -> bool {
        false
    }

    /// Returns the running containers of tasks that share a volume or a writable host directory with this task.
    async fn volume_users(&self, assignment: &TaskAssignment) -> Result<Vec<VolumeUser>, Error>;

    /// Fetches an image unless this host has it. A runtime without an image store has every image.
    async fn keep_image(&self, image: &AssignedImage) -> Result<HeldImage, Error> {
        Ok(HeldImage { id: image.name.clone(), is_in_registry: true, is_foreign: false })
    }

    /// Waits until this host lacks the image with this id.
    async fn wait_for_image_removal(&self, _id: &str) {
        std::future::pending::<()>().await;
    }

    /// Waits until this host gets an image for a name by other means, such as `load` or a task.
    async fn wait_for_image(&self, _name: &str) {
        std::future::pending::<()>().await;
    }

    /// Returns the log lines of a task's container.
    async fn logs(&self, task: TaskId, options: LogOptions) -> Result<LogStream, Error>;

    /// Applies the complete state of networks and published ports, independent of the present one.
    async fn apply_networks(&self, state: NetworkState) -> Result<(), Error>;

    /// Applies a difference to the present state of networks and published ports. After an error, the complete state
    /// has to be applied.
    async fn change_networks(&self, change: NetworkChange) -> Result<(), Error>;

    /// Returns the time for which containers of this host may still use a DNS answer with the address of a task.
    fn dns_answer_lifetime(&self, _address: std::net::Ipv4Addr) -> std::time::Duration {
        std::time::Duration::ZERO
    }

    /// Returns the description of this host, without the parts that have a watch of their own.
    fn description(&self) -> NodeDescription;

    /// Returns the volumes of this host, now and after each change.
    fn volumes(&self) -> watch::Receiver<model::VolumeInventory>;

    /// Sets the volumes that existing services are bound to, with the names of these. They do not count as unused. A
    /// runtime that removes no volumes ignores this.
    fn set_bound_volumes(&self, _volumes: model::Labels) {}

    /// Sets the longest pause for an export of each volume that has such a limit.
    fn set_max_pauses(&self, _milliseconds: std::collections::BTreeMap<String, u32>) {}

    /// Sets whether tasks may reach nothing outside the cluster. It applies to running tasks, and to all that are prepared later.
    fn set_confined(&self, _is_confined: bool) {}

    /// Returns the target of a mount through which a confined task would write outside the cluster.
    async fn unconfined_mount(&self, _assignment: &TaskAssignment) -> Option<String> {
        None
    }

    /// Sets the project archives that the project volumes are to have, and whether updates accept conflicts. A task that is
    /// prepared later gets their files.
    fn set_project_sources(
        &self,
        _sources: model::Labels,
        _accepted_conflicts: std::collections::BTreeMap<String, bool>,
    ) {
    }

    /// Returns the digest of this node's report, which is 0 while there is nothing to report.
    fn report_digest(&self) -> u64 {
        0
    }

    /// Returns the published ports on which this host cannot listen, now and after each change. A runtime that opens
    /// no ports has none.
    fn port_failures(&self) -> watch::Receiver<Vec<PortFailure>> {
        watch::channel(Vec::new()).1
    }

    /// Returns the status of the tunnel, now and after each change; `None` without one, or while it is not known yet.
    fn tunnel_status(&self) -> watch::Receiver<Option<model::TunnelStatus>> {
        watch::channel(None).1
    }

    /// Returns the addresses of the nodes that do not answer over the data path, now and after each change.
    fn unreachable_nodes(&self) -> watch::Receiver<std::collections::BTreeSet<std::net::IpAddr>> {
        watch::channel(Default::default()).1
    }

    /// Returns the smallest MTU of the paths to other nodes if it is below that of the link, now and after each change.
    fn path_mtu(&self) -> watch::Receiver<Option<u32>> {
        watch::channel(None).1
    }
}

/// What a task has in the host directory at a path.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DirectoryContents {
    Empty(String),
    Filled(String),
    /// Files that the task has written.
    Written(model::TaskVolume),
}

/// A task assigned to this node, with all objects needed to run it.
#[derive(Debug, Clone, PartialEq)]
pub struct TaskAssignment {
    pub task: Arc<Task>,
    pub spec: Arc<TaskTemplate>,
    /// The task's networks, as far as they are known to this node.
    pub networks: Vec<wire::assignment::AssignedNetwork>,
    /// The secrets and configs of the task, as far as they are known to this node.
    pub secrets: Vec<Arc<Secret>>,
    /// The log index of the assignment; 0 if it was read from the journal.
    pub log_index: u64,
}

impl TaskAssignment {
    /// Returns `true` if the journal is not enough to prepare the task. It has no secrets, configs and credentials. And
    /// after a power loss it may show a task as new that has ended since, and whose bound volumes may have moved.
    pub(crate) fn needs_manager(&self) -> bool {
        let is_missing_secrets = self.secrets.len() < self.spec.task.container.secrets.len();
        let is_bound = !self.task.volumes.is_empty();
        self.log_index == 0 && (is_missing_secrets || self.spec.registry_auth.is_some() || is_bound)
    }

    /// Returns the name of the task's container.
    pub fn container_name(&self) -> String {
        wire::assignment::container_name(&self.task, &self.spec.service_name)
    }
}

/// An image that this host has.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HeldImage {
    pub id: String,
    /// Set if a registry outside of the cluster has it under the requested name.
    pub is_in_registry: bool,
    /// Set if the image is for a platform that the node cannot run.
    pub is_foreign: bool,
}

/// The properties of a started container.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct StartedContainer {
    pub pid: u32,
    /// The ports published in host mode, as allocated.
    pub ports: Vec<PublishedPort>,
}

/// The exit of a container.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Exit {
    /// The exit status; 128 plus the signal number if the process was killed by a signal.
    pub code: i32,
    /// Absent if the runtime cannot tell whether the program was asked to stop. A stop by the agent is one by a `User`.
    pub cause: Option<EndCause>,
}

/// An existing container of a task.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TaskContainer {
    pub task: TaskId,
    pub phase: ContainerPhase,
}

/// A running container of a task that shares a volume or host directory with a new task.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VolumeUser {
    pub task: TaskId,
    /// The name of the container.
    pub container: String,
    /// The name of the volume, or the path on the host.
    pub volume: String,
    pub is_writer: bool,
    pub database: DatabasePresence,
    pub processes: ObservedProcesses,
    /// Set unless it has started after the task that asks, or is that task.
    pub is_older: bool,
    pub is_same_service: bool,
    /// Set if no container of the new task's service is known to have run on the volume.
    pub is_first_use: bool,
    /// Set if the new task has other mount options than the volume.
    pub has_other_options: bool,
}

/// What the container of a [`VolumeUser`] shows, compared with that of the task that asks.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ObservedProcesses {
    /// Set while it may not have had the time to open a database.
    pub is_starting: bool,
    pub has_database_open: bool,
    pub has_same_database_open: bool,
    /// Set if the two tasks are configured with different directories for their databases.
    pub has_other_directory: bool,
    pub has_same_executable_and_target: bool,
}

/// Whether a [`VolumeUser`] has a database in the very directory to which the new task can write.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DatabasePresence {
    None,
    /// It has only just started, and may be about to open one.
    Pending,
    /// It has one open below the top of the directory, which other programs may share.
    Nested,
    /// The whole directory is exclusive.
    Whole,
}

/// The lifecycle phase of a container.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ContainerPhase {
    Created,
    /// Running, with its process id.
    Running(u32),
    Exited(Exit),
}

/// Selects lines of a container's log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogOptions {
    /// Waits for new lines at the end.
    pub follow: bool,
    pub stdout: bool,
    pub stderr: bool,
    /// The earliest time; absent means from the start.
    pub since: Option<Timestamp>,
    /// The latest time; absent means no limit.
    pub until: Option<Timestamp>,
    /// The number of last lines; absent means all.
    pub tail: Option<usize>,
    /// Only lines with this text, ignoring case; empty means all.
    pub text: String,
}

/// A line of a container's log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogLine {
    /// 1 for standard output, 2 for standard error.
    pub stream: u8,
    pub at: Timestamp,
    /// Includes the line terminator.
    pub line: Bytes,
}

/// The lines of a container's log.
pub type LogStream = Pin<Box<dyn Stream<Item = Result<LogLine, Error>> + Send>>;

/// An error of the host, with a message for the user.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{message}")]
pub struct Error {
    /// Includes the causes.
    pub message: String,
    /// The cause of a task's end by this error, if it is more than a failed step.
    pub cause: Option<EndCause>,
    /// What else is known about a failed start.
    pub detail: Option<ErrorDetail>,
}

impl Error {
    /// Creates an error with this message.
    pub fn new(message: impl Into<String>) -> Self {
        Self { message: message.into(), cause: None, detail: None }
    }

    /// Creates the error of a failed health check, in Swarm's words.
    pub fn unhealthy() -> Self {
        Self::with_cause(EndCause::Unhealthy, "dockerexec: unhealthy container")
    }

    /// Creates an error that ends a task for this cause.
    pub fn with_cause(cause: EndCause, message: impl Into<String>) -> Self {
        Self { message: message.into(), cause: Some(cause), detail: None }
    }

    /// Sets the detail.
    pub fn with_detail(self, detail: Option<ErrorDetail>) -> Self {
        Self { detail, ..self }
    }
}
