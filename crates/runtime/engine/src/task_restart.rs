//! Restarts of the containers of tasks. The engine passes each request to the runner of the task, which alone stops and
//! starts the container.

use std::time::Duration;

use container::{InMemoryFile, Started};
use container_config::restart::UserAction;
use tokio::sync::oneshot;

use crate::engine::{json_time, run_blocking};
use crate::events::Action;
use crate::lifecycle::LifecycleState;
use crate::table::ContainerEntry;
use crate::{ContainerId, Engine, Error, ErrorKind, StopOptions};

/// The time in which the runner has to take a request. It takes none while the task starts or stops.
const ACCEPT_TIMEOUT: Duration = Duration::from_secs(3);

/// A request that the runner has not taken yet.
pub(crate) struct PendingRestart {
    options: StopOptions,
    accept: oneshot::Sender<oneshot::Receiver<Result<(), Error>>>,
}

/// A user's request to restart the container of a task.
pub struct TaskRestart {
    pub options: StopOptions,
    pub reply: oneshot::Sender<Result<(), Error>>,
}

/// Asks the runner of a task for a restart, and waits until the container runs again.
pub(crate) async fn request(entry: &ContainerEntry, options: StopOptions) -> Result<(), Error> {
    let name = entry.name();
    let refusal =
        |reason: &str| Error::conflict(format!("container {name} is a task of a service, and {reason}"));
    if entry.lifecycle().state != LifecycleState::Running {
        return Err(refusal("does not run: use `service update --force`"));
    }
    let (accept, accepted) = oneshot::channel();
    entry.pending_restart.send_replace(Some(PendingRestart { options, accept }));
    let Ok(Ok(reply)) = tokio::time::timeout(ACCEPT_TIMEOUT, accepted).await else {
        return Err(refusal("is starting or stopping: try again later"));
    };
    reply.await.unwrap_or_else(|_| Err(refusal("its restart was interrupted: see `service ps`")))
}

impl Engine {
    /// Waits for a request to restart a task; forever without its container. Cancellation loses no request.
    pub async fn next_task_restart(&self, id: &ContainerId) -> TaskRestart {
        let Ok(entry) = self.entry(id) else { return std::future::pending().await };
        let mut pending = entry.pending_restart.subscribe();
        loop {
            // Cannot fail: the sender is part of the entry.
            let _ = pending.wait_for(Option::is_some).await;
            let (reply, result) = oneshot::channel();
            if let Some(PendingRestart { options, accept }) = entry.pending_restart.send_replace(None)
                && accept.send(result).is_ok()
            {
                return TaskRestart { options, reply };
            }
        }
    }

    /// Stops the container of a task unless it has exited. A later stop of the task has its whole grace period.
    pub async fn stop_task_for_restart(&self, id: &ContainerId, options: StopOptions) -> Result<(), Error> {
        let (entry, signal) = (self.entry(id)?, options.parse_signal()?);
        match self.stop_inner(&entry, signal, options.timeout).await {
            Err(error) if error.kind() != ErrorKind::NotModified => Err(error),
            Ok(()) | Err(_) => Ok(()),
        }
    }

    /// Starts the stopped container of a task in its network namespace. `files` are those of its creation, in the same order.
    pub async fn start_task_again(
        &self,
        id: &ContainerId,
        files: Vec<InMemoryFile>,
    ) -> Result<Started, Error> {
        let entry = self.entry(id)?;
        let _guard = entry.operation_lock.lock().await;
        entry.check_usable()?;
        let (engine, record) = (self.clone(), entry.record().clone());
        run_blocking(move || engine.volume_service().acquire(&record)).await?;
        self.follow_moved_volumes(&entry).await?;
        // The spec has their mounts already.
        let record = entry.record().clone();
        self.write_task_files(&record, files).await?;
        let _admitted = self.inner.start_gate.admit(&entry).await;
        let started = self.containers().start(id).await;
        self.containers().remove_in_memory_files(id).await;
        let started = started?;
        entry.set_user_action(UserAction::Untouched);
        self.records().update(&entry, |record| {
            record.is_stopped_by_user = false;
            record.started_at = json_time(started.at);
        });
        entry.lifecycle.send_modify(|lifecycle| lifecycle.state = LifecycleState::Running);
        self.monitor(entry.clone(), started, None);
        self.publish_event(&entry, Action::Start, []);
        self.publish_event(&entry, Action::Restart, []);
        Ok(started)
    }
}
