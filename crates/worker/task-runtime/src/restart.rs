//! Connects the restarts of the engine with the runners of the agent.

use agent::{RestartOptions, RestartRequest, Restarter, RuntimeError, TaskAssignment};
use async_trait::async_trait;
use engine::{StopOptions, TaskRestart};
use model::TaskId;

use crate::{Runtime, container_id, end_cause, expansion, runtime_error};

#[async_trait]
impl Restarter for Runtime {
    async fn next_request(&self, task: TaskId) -> RestartRequest {
        let TaskRestart { options, reply } = self.engine.next_task_restart(&container_id(task)).await;
        RestartRequest {
            options: RestartOptions { signal: options.signal, timeout_seconds: options.timeout },
            reply: Box::new(move |result: Result<(), RuntimeError>| {
                let _client_gone = reply.send(result.map_err(|error| engine::Error::conflict(error.message)));
            }),
        }
    }

    async fn stop_for_restart(&self, task: TaskId, options: RestartOptions) -> Result<(), RuntimeError> {
        self.evidence.unwatch(task);
        let options = StopOptions { signal: options.signal, timeout: options.timeout_seconds };
        let stopped = self.engine.stop_task_for_restart(&container_id(task), options).await;
        stopped.map_err(|error| runtime_error(&error))
    }

    async fn start_again(&self, assignment: &TaskAssignment) -> Result<u32, RuntimeError> {
        let (_, files) = expansion::expand(assignment, self.node, &self.host.description())?;
        let started = self.engine.start_task_again(&container_id(assignment.task.id), files).await;
        let started = started.map_err(|error| end_cause::engine_error(&error))?;
        self.engine.network_service().update_instance_names();
        Ok(u32::try_from(started.pid).unwrap_or(0))
    }
}
