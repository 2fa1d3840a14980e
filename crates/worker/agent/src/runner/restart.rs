//! Restarts the container of a running task on a user's request.
//!
//! The task stays `Running`, with [`CheckFailure::Restarting`] until it is ready again. That status withdraws its
//! endpoints, and an agent that finds it in the journal repeats the restart.

use std::sync::Arc;
use std::time::Duration;

use model::{CheckFailure, ContainerStatus, Listeners, TaskId, TaskState};
use tokio::time::Instant;

use super::{AdmissionStep, Runner, sleep_until, wait_for_expiry, wait_for_listener, wait_for_stop};
use crate::agent::JOURNAL_WRITE_INTERVAL;
use crate::drain::{self, DrainScope};
use crate::restarter::{RestartOptions, RestartRequest, Restarter};
use crate::runtime::{Error, Runtime, TaskAssignment};

/// The time that a task waits for its former ports. It may have become a standby.
const LISTEN_TIMEOUT: Duration = Duration::from_secs(60);
/// The time that a reply waits for readiness: more than the default interval of health checks, less than clients wait.
const REPLY_TIMEOUT: Duration = Duration::from_secs(40);
/// The time that a reply waits for managers to store the readiness.
const STORE_TIMEOUT: Duration = Duration::from_secs(1);

/// Waits for a request; forever if the runtime has no restarts.
pub(super) async fn next_request(runtime: &dyn Runtime, task: TaskId) -> RestartRequest {
    match runtime.restarter() {
        Some(restarter) => restarter.next_request(task).await,
        None => std::future::pending().await,
    }
}

impl Runner {
    pub(super) fn is_restarting(&self) -> bool {
        self.status.check_failure == Some(CheckFailure::Restarting)
    }

    pub(super) async fn handle_restart(&mut self, request: RestartRequest) {
        let reason = refusal(&self.assignments.borrow());
        if let Some(reason) = reason {
            return (request.reply)(Err(Error::new(reason)));
        }
        self.report_check(Some(CheckFailure::Restarting));
        Box::pin(self.restart(request)).await;
    }

    /// Repeats the restart of a previous agent. A container that still runs may have got its stop signal.
    pub(super) async fn resume_restart(&mut self) {
        let request = RestartRequest { options: RestartOptions::default(), reply: Box::new(|_| {}) };
        Box::pin(self.restart(request)).await;
    }

    async fn restart(&mut self, request: RestartRequest) {
        let RestartRequest { options, reply } = request;
        let runtime = self.runtime.clone();
        let Some(restarter) = runtime.restarter() else { return self.report_check(None) };
        let Some(started) = self.stop_and_start(restarter, options).await else { return };
        match started {
            Ok(()) => {
                let task = self.assignments.borrow().task.clone();
                let has_replica = drain::has_ready_replica(&task, &self.networks.borrow().items);
                // The client may restart that replica next.
                let limit = if has_replica { REPLY_TIMEOUT } else { Duration::ZERO };
                let mut serving = std::pin::pin!(self.return_to_service());
                match tokio::time::timeout(limit, &mut serving).await {
                    Ok(result) => reply(result),
                    Err(_) => {
                        reply(Ok(()));
                        let _is_in_status = serving.await;
                    }
                }
            }
            Err(error) => {
                reply(Err(error.clone()));
                let _gone_either_way = self.stop_container().await;
                self.failed_to_start(&error).await;
            }
        }
    }

    /// Waits until the task gets traffic again.
    async fn return_to_service(&mut self) -> Result<(), Error> {
        if let Some(exit) = self.wait_until_ready().await {
            self.release().await;
            self.report_exit(Ok(exit));
        }
        if self.is_restarting() || self.status.state.is_terminal() {
            return Err(Error::new("the task has stopped before it was ready again: see `service ps`"));
        }
        let mut assignments = self.assignments.clone();
        let stored = async { drop(assignments.wait_for(|it| !it.task.is_restarting()).await) };
        let _has_no_manager = tokio::time::timeout(STORE_TIMEOUT, stored).await.is_err();
        Ok(())
    }

    /// Returns `None` if the task has to stop.
    async fn stop_and_start(
        &mut self,
        restarter: &dyn Restarter,
        options: RestartOptions,
    ) -> Option<Result<(), Error>> {
        let mut assignments = self.assignments.clone();
        let stopped = tokio::select! {
            biased;
            () = wait_for_stop(&mut assignments) => return None,
            error = wait_for_expiry(self.lease.as_ref()) => Err(error),
            stopped = self.drain_and_stop(restarter, options) => stopped,
        };
        self.start_again(restarter, stopped).await
    }

    /// Starts the container if it was `stopped`. Returns `None` if the task has to stop.
    pub(super) async fn start_again(
        &mut self,
        restarter: &dyn Restarter,
        stopped: Result<(), Error>,
    ) -> Option<Result<(), Error>> {
        let admission = match stopped {
            Ok(()) => self.wait_for_admission(AdmissionStep::Start).await?,
            Err(error) => Err(error),
        };
        let assignment = self.assignments.borrow().clone();
        let started = match admission {
            Ok(_permits) => restarter.start_again(&assignment).await,
            Err(error) => Err(error),
        };
        Some(started.map(|pid| self.status.container = Some(ContainerStatus { pid, exit_code: 0 })))
    }

    async fn drain_and_stop(&self, restarter: &dyn Restarter, options: RestartOptions) -> Result<(), Error> {
        let mut assignments = self.assignments.clone();
        let _is_withdrawn = assignments.wait_for(|it| !it.needs_manager()).await.is_err();
        // Until the journal has the status, the next agent would take the exit for the end of the task.
        tokio::time::sleep(10 * JOURNAL_WRITE_INTERVAL).await;
        let assignment = assignments.borrow().clone();
        if !assignment.task.addresses.is_empty() {
            self.wait_for_withdrawal().await;
            let scope = DrainScope::of(&assignment, &self.networks.borrow().items);
            let seconds = options.timeout_seconds.and_then(|it| u64::try_from(it).ok());
            let deadline = seconds.and_then(|it| Instant::now().checked_add(Duration::from_secs(it)));
            tokio::select! {
                biased;
                () = self.runtime.drain(&assignment, &scope) => {}
                () = sleep_until(deadline) => {}
            }
        }
        restarter.stop_for_restart(assignment.task.id, options).await
    }

    /// Waits until a started container is healthy and, after a restart, listens again. Managers may require no port of it.
    pub(super) async fn readiness(&self) -> Result<(), Error> {
        let assignment = self.assignments.borrow().clone();
        self.runtime.wait_until_ready(assignment.task.id).await?;
        let Some(before) = self.status.listeners.as_ref().filter(|_| self.is_restarting()) else {
            return Ok(());
        };
        let listening = async {
            let mut current = Some(self.listeners().await.unwrap_or_default());
            while let Some(last) = current.filter(|current| !listens_again(before, current)) {
                current = wait_for_listener(&*self.runtime, &assignment, Some(Arc::new(last))).await;
            }
        };
        let _is_standby = tokio::time::timeout(LISTEN_TIMEOUT, listening).await.is_err();
        Ok(())
    }
}

/// Returns the reason why the container of a task is not restarted.
fn refusal(assignment: &TaskAssignment) -> Option<&'static str> {
    let TaskAssignment { task, spec, .. } = assignment;
    if task.is_job || task.desired_state == TaskState::Complete || spec.one_off.is_some() {
        Some("the container of a job or a one-off task cannot be restarted: run it again")
    } else if assignment.needs_manager() {
        Some("the task cannot start again until its node reaches a manager: try again later")
    } else {
        None
    }
}

/// Returns `true` if a task has opened the known ports that it had open before, and any port if it had one.
fn listens_again(before: &Listeners, current: &Listeners) -> bool {
    !current.closed.intersects(&before.open) && (before.open.is_empty() || !current.open.is_empty())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn restarted_task_waits_only_for_ports_that_it_had_open() {
        let listeners = |open: &[u16], closed: &[u16]| Listeners {
            open: open.iter().copied().collect(),
            closed: closed.iter().copied().collect(),
            ..Listeners::default()
        };
        for (before, current, expected) in [
            (listeners(&[], &[80]), listeners(&[], &[80]), true),
            (listeners(&[80], &[]), listeners(&[], &[]), false),
            (listeners(&[80, 90], &[]), listeners(&[90], &[80]), false),
            (listeners(&[80, 40_000], &[443]), listeners(&[80], &[443]), true),
        ] {
            assert_eq!(listens_again(&before, &current), expected, "{before:?} {current:?}");
        }
    }

    #[test]
    fn jobs_are_not_restarted() {
        let mut assignment = crate::fake::assignment("1→a running");
        assert_eq!(refusal(&assignment), None);

        Arc::make_mut(&mut assignment.task).is_job = true;

        assert!(refusal(&assignment).is_some());
    }
}
