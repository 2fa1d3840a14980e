//! Runs one task by moving its observed state towards the desired state, step by step.

use std::sync::Arc;
use std::time::Duration;

use model::{ContainerStatus, TaskId, TaskState, TaskStatus, Timestamp};
use tokio::sync::{Semaphore, mpsc, watch};

use crate::backoff;
use crate::runtime::{Error, Exit, Runtime, StartedContainer, TaskAssignment};
use crate::step::{RunnerStep, next_step};

/// The time that a stopped task waits for the preparation of its container. Creating one is fast; if it takes longer,
/// an image is being pulled, and the preparation is cancelled.
const PREPARE_CANCEL_TIMEOUT: Duration =
    if cfg!(test) { Duration::from_millis(50) } else { Duration::from_secs(5) };
/// The time that a stopping task waits until no node routes traffic to it any more. It only expires if a node fails
/// and is not known to be down yet.
const ENDPOINT_REMOVAL_TIMEOUT: Duration =
    if cfg!(test) { Duration::from_millis(200) } else { Duration::from_secs(5) };
/// The number of attempts to remove a container, which take about 15 seconds.
const REMOVE_ATTEMPTS_MAX: u32 = 8;
/// The maximum length of a reported error, which is stored in the cluster state.
const ERR_CHARS_MAX: usize = 2000;

/// A status reported by a runner to the agent.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct StatusReport {
    pub task: TaskId,
    pub status: TaskStatus,
}

/// Runs one task until its assignment is withdrawn.
pub(crate) struct Runner {
    pub runtime: Arc<dyn Runtime>,
    pub assignments: watch::Receiver<TaskAssignment>,
    pub status: TaskStatus,
    pub reports: mpsc::UnboundedSender<StatusReport>,
    /// Limits the number of containers that are created or started concurrently on this node.
    pub permits: Arc<Semaphore>,
    /// The log revision that all live nodes have applied.
    pub applied_by_all: watch::Receiver<u64>,
    pub clock: fn() -> Timestamp,
}

impl Runner {
    /// Runs until the assignment is withdrawn, and then removes the container.
    pub async fn run(mut self) {
        let task = self.assignments.borrow().task.id;
        while self.assignments.has_changed().is_ok() {
            let desired = self.assignments.borrow_and_update().task.desired_state;
            match next_step(desired, self.status.state) {
                RunnerStep::Accept => self.report(TaskState::Accepted, "accepted", ""),
                RunnerStep::Prepare => self.prepare().await,
                RunnerStep::Start => self.start().await,
                RunnerStep::WaitForExit => self.wait_for_exit().await,
                RunnerStep::Stop => self.stop().await,
                RunnerStep::ReportShutdown => self.report(TaskState::Shutdown, "shutdown", ""),
                RunnerStep::WaitForStart | RunnerStep::Done => {
                    let _withdrawn = self.assignments.changed().await;
                }
            }
        }
        if self.status.state >= TaskState::Preparing && !self.status.state.is_terminal() {
            self.stop().await;
        }
        remove_container(&*self.runtime, task).await;
    }

    async fn prepare(&mut self) {
        let assignment = self.assignments.borrow().clone();
        if assignment.is_missing_secrets() {
            tracing::info!(task = %assignment.task.id, "waiting for a manager to send the secrets and configs of a task");
            let _withdrawn = self.assignments.changed().await;
            return;
        }
        self.report(TaskState::Preparing, "preparing", "");
        let permit = tokio::select! {
            permit = self.permits.clone().acquire_owned() => permit,
            () = wait_for_stop(&mut self.assignments) => return,
        };
        let runtime = self.runtime.clone();
        let preparation = runtime.prepare(&assignment);
        tokio::pin!(preparation);
        let result = tokio::select! {
            result = &mut preparation => result,
            () = wait_for_stop(&mut self.assignments) => {
                // Otherwise the container could be created after its removal.
                let _given_up = tokio::time::timeout(PREPARE_CANCEL_TIMEOUT, preparation).await;
                return;
            }
        };
        drop(permit);
        match result {
            Ok(()) => {
                self.status.container = Some(ContainerStatus { pid: 0, exit_code: 0 });
                self.report(TaskState::Ready, "prepared", "");
            }
            Err(error) => {
                self.release().await;
                self.report(TaskState::Rejected, "preparing", &error.message);
            }
        }
    }

    async fn start(&mut self) {
        let task = self.assignments.borrow().task.id;
        self.report(TaskState::Starting, "starting", "");
        let started = {
            let _permit = self.permits.acquire().await;
            self.runtime.start(task).await
        };
        match started {
            Ok(StartedContainer { pid, ports }) => {
                if let Some(container) = &mut self.status.container {
                    container.pid = pid;
                }
                self.status.ports = ports.into();
                self.wait_until_ready(task).await;
            }
            Err(error) => self.failed_to_start(&error).await,
        }
    }

    /// Waits until a started container is healthy or has to stop.
    async fn wait_until_ready(&mut self, task: TaskId) {
        let runtime = self.runtime.clone();
        let ready = tokio::select! {
            ready = runtime.wait_until_ready(task) => ready,
            () = wait_for_stop(&mut self.assignments) => return,
        };
        match ready {
            Ok(()) => self.report(TaskState::Running, "started", ""),
            Err(error) => {
                let assignment = self.assignments.borrow().clone();
                let _gone_either_way = self.runtime.stop(&assignment).await;
                self.failed_to_start(&error).await;
            }
        }
    }

    async fn failed_to_start(&mut self, error: &Error) {
        self.release().await;
        self.report(TaskState::Failed, "starting", &error.message);
    }

    async fn wait_for_exit(&mut self) {
        let task = self.assignments.borrow().task.id;
        let runtime = self.runtime.clone();
        tokio::select! {
            exit = runtime.wait(task) => {
                if exit.is_err() {
                    // The state of the container is unknown, so it is stopped before the task is reported as failed.
                    let assignment = self.assignments.borrow().clone();
                    let _gone_either_way = self.runtime.stop(&assignment).await;
                }
                self.release().await;
                self.report_exit(exit);
            }
            _changed = self.assignments.changed() => {}
        }
    }

    async fn stop(&mut self) {
        let assignment = self.assignments.borrow().clone();
        if self.status.state == TaskState::Running {
            let runtime = self.runtime.clone();
            tokio::select! {
                () = self.drain(&assignment) => {}
                _ended = runtime.wait(assignment.task.id) => {}
            }
        }
        let stopped = self.runtime.stop(&assignment).await;
        self.release().await;
        match stopped {
            Ok(exit) => {
                if let Some(container) = &mut self.status.container {
                    container.pid = 0;
                    container.exit_code = exit.code;
                }
                self.report(TaskState::Shutdown, "shutdown", "");
            }
            Err(error) => self.report(TaskState::Failed, "shutdown", &error.message),
        }
    }

    /// Drains the container: waits until no node routes traffic to it, and then until it has no open connections or
    /// requests. Both waits are limited.
    async fn drain(&self, assignment: &TaskAssignment) {
        if assignment.task.addresses.is_empty() || !assignment.task.desired_state.is_stop() {
            return;
        }
        let mut applied_revision = self.applied_by_all.clone();
        // The assignment may come from an old journal, so any revision sent by a manager is sufficient.
        let revision =
            if mutant::is_active("stop-before-withdrawal") { 0 } else { assignment.revision.max(1) };
        let withdrawn = applied_revision.wait_for(|applied| *applied >= revision);
        if tokio::time::timeout(ENDPOINT_REMOVAL_TIMEOUT, withdrawn).await.is_err() {
            let task = assignment.task.id;
            tracing::warn!(%task, "stopping a task although some nodes may still route traffic to it");
        }
        self.runtime.drain(assignment).await;
    }

    fn report_exit(&mut self, exit: Result<Exit, Error>) {
        if let (Ok(exit), Some(container)) = (&exit, &mut self.status.container) {
            container.pid = 0;
            container.exit_code = exit.code;
        }
        match exit {
            Ok(Exit { code: 0, .. }) => self.report(TaskState::Complete, "finished", ""),
            Ok(Exit { code, out_of_memory: false }) => {
                self.report(TaskState::Failed, "started", &format!("task: non-zero exit ({code})"));
            }
            Ok(Exit { code, out_of_memory: true }) => self.report(
                TaskState::Failed,
                "started",
                &format!("task: non-zero exit ({code}): it used more memory than its limit"),
            ),
            Err(error) => self.report(TaskState::Failed, "started", &error.message),
        }
    }

    async fn release(&self) {
        let task = self.assignments.borrow().task.id;
        self.runtime.release(task).await;
    }

    fn report(&mut self, state: TaskState, message: &str, err: &str) {
        self.status.state.advance_to(state);
        self.status.at = (self.clock)();
        self.status.message = message.into();
        self.status.err = err.chars().take(ERR_CHARS_MAX).collect::<String>().into();
        let task = self.assignments.borrow().task.id;
        // The agent only drops its receiver when the process ends.
        let _agent_gone = self.reports.send(StatusReport { task, status: self.status.clone() });
    }
}

/// Removes the container of a task. This is retried, since a mount or volume can be busy for a moment.
pub(crate) async fn remove_container(runtime: &dyn Runtime, task: TaskId) {
    runtime.release(task).await;
    for attempt in 1..=REMOVE_ATTEMPTS_MAX {
        match runtime.remove(task).await {
            Ok(()) => return,
            Err(error) => {
                tracing::warn!(%task, %error, attempt, "could not remove the container of a removed task")
            }
        }
        tokio::time::sleep(backoff::delay(attempt, rand::random())).await;
    }
    tracing::error!(%task, "the container of a removed task remains until the daemon is restarted");
}

/// Waits until the task should stop or its assignment is withdrawn.
async fn wait_for_stop(assignments: &mut watch::Receiver<TaskAssignment>) {
    let is_stop = |assignment: &TaskAssignment| assignment.task.desired_state.is_stop();
    let _withdrawn = assignments.wait_for(is_stop).await;
}

#[cfg(test)]
mod tests;
