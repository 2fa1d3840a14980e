//! Containers on this host.

use async_trait::async_trait;
use bytes::Bytes;
use engine::{
    AttachOptions, DiskUsageQuery, Error, LogsOptions, RemoveOptions, Session, StopOptions, TerminalSize,
    WaitCondition,
};
use engine_json::Filters;
use engine_json::container::{
    ContainerCreated, ContainersPruned, CreateBody, FilesystemChange, Inspect, Stats, Summary, Top,
    UpdateBody, UpdateResponse,
};
use futures_util::future::BoxFuture;
use futures_util::stream::{self, BoxStream, StreamExt};

use crate::backend::stream::from_chunks;
use crate::backend::{ByteStream, Connection};

/// Operations on the containers of this host, including those of tasks.
#[async_trait]
pub trait Containers: Send + Sync + 'static {
    /// Returns all containers, including exited ones, latest first.
    async fn containers(&self, sizes: DiskUsageQuery) -> Vec<Summary>;

    /// Returns the id of a container.
    fn container_id(&self, name: &str) -> Result<String, Error>;

    /// Returns the details of a container.
    async fn container(&self, name: &str, sizes: DiskUsageQuery) -> Result<Inspect, Error>;

    /// Creates a container; an empty name means a generated one.
    async fn create_container(&self, name: &str, body: CreateBody) -> Result<ContainerCreated, Error>;

    /// Starts a container; [`NotModified`](engine::ErrorKind::NotModified) if it is running.
    async fn start_container(&self, name: &str) -> Result<(), Error>;

    /// Stops a container; [`NotModified`](engine::ErrorKind::NotModified) if it is not running.
    async fn stop_container(&self, name: &str, options: StopOptions) -> Result<(), Error>;

    /// Stops a container, if it is running, and starts it.
    async fn restart_container(&self, name: &str, options: StopOptions) -> Result<(), Error>;

    /// Sends a signal, by name or number, to a container's init process; empty means `KILL`.
    async fn kill_container(&self, name: &str, signal: &str) -> Result<(), Error>;

    /// Pauses a container (cgroup freezer).
    async fn pause_container(&self, name: &str) -> Result<(), Error>;

    /// Resumes a paused container.
    async fn unpause_container(&self, name: &str) -> Result<(), Error>;

    /// Starts to wait: the returned future does not miss events after this call. It resolves to the exit code.
    async fn wait_container(
        &self,
        name: &str,
        condition: WaitCondition,
    ) -> Result<BoxFuture<'static, i32>, Error>;

    /// Sets the size of a container's terminal.
    async fn resize_container(&self, name: &str, size: TerminalSize) -> Result<(), Error>;

    async fn rename_container(&self, name: &str, new_name: &str) -> Result<(), Error>;

    /// Changes the resource limits and the restart policy of a container.
    async fn update_container(&self, name: &str, update: UpdateBody) -> Result<UpdateResponse, Error>;

    /// Removes a container.
    async fn remove_container(&self, name: &str, options: RemoveOptions) -> Result<(), Error>;

    /// Removes containers that are not running. Supports the filters `until`, `label` and `label!`.
    async fn prune_containers(&self, filters: Filters) -> Result<ContainersPruned, Error>;

    /// Attaches to the process of a container.
    async fn attach_container(&self, name: &str, options: AttachOptions) -> Result<Session, Error>;

    /// Returns the log of a container.
    async fn container_logs(&self, name: &str, options: LogsOptions) -> Result<LogOutput, Error>;

    /// Connects to a TCP port of a container, from its own network namespace.
    async fn connect_to_port(&self, name: &str, port: u16) -> Result<Connection, Error>;

    /// Returns the resource usage of a container, without a previous reading; all 0 if it is not running.
    async fn container_stats(&self, name: &str) -> Result<Stats, Error>;

    /// Returns the processes of a container like `ps` with these arguments; none means `-ef`.
    async fn container_top(&self, name: &str, ps_arguments: &str) -> Result<Top, Error>;

    /// Returns the files of a container that differ from its image.
    async fn container_changes(&self, name: &str) -> Result<Vec<FilesystemChange>, Error>;

    /// Exports the root file system of a container.
    async fn export_container(&self, name: &str) -> Result<ByteStream, Error>;
}

/// Output in the encoding of the response.
pub struct LogOutput {
    /// Set for raw output, which comes from a terminal; otherwise the streams are multiplexed in frames.
    pub is_raw: bool,
    pub bytes: BoxStream<'static, Bytes>,
}

#[async_trait]
impl Containers for engine::Engine {
    async fn containers(&self, sizes: DiskUsageQuery) -> Vec<Summary> {
        self.list(sizes).await
    }

    fn container_id(&self, name: &str) -> Result<String, Error> {
        self.id(name).map(|id| id.to_string())
    }

    async fn container(&self, name: &str, sizes: DiskUsageQuery) -> Result<Inspect, Error> {
        self.inspect(name, sizes).await
    }

    async fn create_container(&self, name: &str, body: CreateBody) -> Result<ContainerCreated, Error> {
        self.create(Some(name), body).await
    }

    async fn start_container(&self, name: &str) -> Result<(), Error> {
        self.start(name).await
    }

    async fn stop_container(&self, name: &str, options: StopOptions) -> Result<(), Error> {
        self.stop(name, options).await
    }

    async fn restart_container(&self, name: &str, options: StopOptions) -> Result<(), Error> {
        self.restart(name, options).await
    }

    async fn kill_container(&self, name: &str, signal: &str) -> Result<(), Error> {
        self.kill(name, Some(signal)).await
    }

    async fn pause_container(&self, name: &str) -> Result<(), Error> {
        self.pause(name).await
    }

    async fn unpause_container(&self, name: &str) -> Result<(), Error> {
        self.unpause(name).await
    }

    async fn wait_container(
        &self,
        name: &str,
        condition: WaitCondition,
    ) -> Result<BoxFuture<'static, i32>, Error> {
        Ok(Box::pin(self.wait(name, condition)?))
    }

    async fn resize_container(&self, name: &str, size: TerminalSize) -> Result<(), Error> {
        self.resize(name, size).await
    }

    async fn rename_container(&self, name: &str, new_name: &str) -> Result<(), Error> {
        self.rename(name, new_name).await
    }

    async fn update_container(&self, name: &str, update: UpdateBody) -> Result<UpdateResponse, Error> {
        self.update(name, update).await
    }

    async fn remove_container(&self, name: &str, options: RemoveOptions) -> Result<(), Error> {
        self.remove(name, options).await
    }

    async fn prune_containers(&self, filters: Filters) -> Result<ContainersPruned, Error> {
        self.prune(filters).await
    }

    async fn attach_container(&self, name: &str, options: AttachOptions) -> Result<Session, Error> {
        self.attach(name, &options).await
    }

    async fn container_logs(&self, name: &str, options: LogsOptions) -> Result<LogOutput, Error> {
        let logs = self.logs(name, &options)?;
        let is_raw = logs.is_raw();
        let chunks = stream::unfold(logs, |mut logs| async move {
            let chunk = logs.next().await?;
            Some((Bytes::from(chunk), logs))
        });
        Ok(LogOutput { is_raw, bytes: chunks.boxed() })
    }

    async fn connect_to_port(&self, name: &str, port: u16) -> Result<Connection, Error> {
        Ok(Box::new(engine::Engine::connect_to_port(self, name, port).await?))
    }

    async fn container_stats(&self, name: &str) -> Result<Stats, Error> {
        self.stats(name).await
    }

    async fn container_top(&self, name: &str, ps_arguments: &str) -> Result<Top, Error> {
        self.top(name, ps_arguments).await
    }

    async fn container_changes(&self, name: &str) -> Result<Vec<FilesystemChange>, Error> {
        self.changes(name).await
    }

    async fn export_container(&self, name: &str) -> Result<ByteStream, Error> {
        Ok(from_chunks(self.export(name).await?))
    }
}
