//! The interface of the host for restarts of the container of a task: on request of a user, or after a crash without managers.

use async_trait::async_trait;
use model::TaskId;

use crate::runtime::{Error, TaskAssignment};

/// Restarts containers with their files, volumes and addresses.
#[async_trait]
pub trait Restarter: Send + Sync {
    /// Waits for a request. Cancellation loses none.
    async fn next_request(&self, task: TaskId) -> RestartRequest;

    /// Stops the container unless it has exited. The future is dropped if the task has to stop meanwhile.
    async fn stop_for_restart(&self, task: TaskId, options: RestartOptions) -> Result<(), Error>;

    /// Starts the stopped container, and returns its process id.
    async fn start_again(&self, assignment: &TaskAssignment) -> Result<u32, Error>;
}

/// A user's request for a restart.
pub struct RestartRequest {
    pub options: RestartOptions,
    /// Dropped without a call if the restart is interrupted.
    pub reply: Box<dyn FnOnce(Result<(), Error>) + Send>,
}

/// The way in which the container is stopped. Absent values are those of the service.
#[derive(Debug, Clone, Default)]
pub struct RestartOptions {
    pub signal: Option<String>,
    /// Negative values mean unlimited.
    pub timeout_seconds: Option<i64>,
}
