//! Exec processes: further processes in containers.

use async_trait::async_trait;
use engine::{Error, Session, TerminalSize};
use engine_json::container::{ExecBody, ExecCreated, ExecInspect, ExecStart};

/// Operations on exec processes.
#[async_trait]
pub trait Execs: Send + Sync + 'static {
    /// Creates an exec process, without starting it.
    async fn create_exec(&self, container: &str, body: ExecBody) -> Result<ExecCreated, Error>;

    /// Starts an exec process, and attaches to it unless it is started detached.
    async fn start_exec(&self, id: &str, start: ExecStart) -> Result<Option<Session>, Error>;

    /// Sets the size of an exec process's terminal.
    async fn resize_exec(&self, id: &str, size: TerminalSize) -> Result<(), Error>;

    /// Returns the details of an exec process.
    async fn exec(&self, id: &str) -> Result<ExecInspect, Error>;
}

#[async_trait]
impl Execs for engine::Engine {
    async fn create_exec(&self, container: &str, body: ExecBody) -> Result<ExecCreated, Error> {
        self.exec_create(container, body)
    }

    async fn start_exec(&self, id: &str, start: ExecStart) -> Result<Option<Session>, Error> {
        self.exec_start(id, start).await
    }

    async fn resize_exec(&self, id: &str, size: TerminalSize) -> Result<(), Error> {
        self.exec_resize(id, size).await
    }

    async fn exec(&self, id: &str) -> Result<ExecInspect, Error> {
        self.exec_inspect(id).await
    }
}
