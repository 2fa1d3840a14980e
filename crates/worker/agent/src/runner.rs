//! Runs one task by moving its observed state towards the desired state, step by step.

mod crash;
mod mounts;
mod restart;

use std::sync::Arc;
use std::time::Duration;

use model::{
    CheckFailure, ContainerSpec, ContainerStatus, EndCause, EndpointPhase, ErrorDetail, Listeners,
    PredefinedNetwork, StatusText, TaskId, TaskState, TaskStatus, Timestamp,
};
use timing::SessionTiming;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, watch};
use tokio::time::Instant;

use crate::drain::{self, DrainScope};
use crate::exit::{self, Outcome};
use crate::lease::Lease;
use crate::network_reconciler::NetworkSnapshot;
use crate::peers::PeerStatuses;
use crate::runtime::{Error, Exit, Runtime, StartedContainer, TaskAssignment};
use crate::step::{RunnerStep, next_step};
use crate::task_assignment::defers_container;
use crate::unresponsive;
use crate::volume_gate::{Admission, VolumeGate};

pub(crate) use crash::PendingExit;

/// The time that a stopped task waits for the preparation of its container. Creating one is fast; if it takes longer,
/// an image is being pulled, and the preparation is cancelled.
const PREPARE_CANCEL_TIMEOUT: Duration =
    if cfg!(test) { Duration::from_millis(50) } else { Duration::from_secs(5) };
/// The time that a stopping task waits until no node routes traffic to it any more. That includes the lifetime of DNS
/// answers. It only expires without a manager, or if a node fails and is not known to be down yet.
const ENDPOINT_REMOVAL_TIMEOUT: Duration =
    if cfg!(test) { Duration::from_millis(200) } else { Duration::from_secs(5) };
/// The interval at which a task that may not start yet checks again.
const ADMISSION_INTERVAL: Duration = Duration::from_millis(50);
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

/// The steps that a task must be admitted to.
#[derive(Debug, Clone, Copy)]
enum AdmissionStep {
    Prepare,
    Start,
}

/// Held during an [`AdmissionStep`].
type Permits = [Option<OwnedSemaphorePermit>; 2];

/// Runs one task until its assignment is withdrawn.
pub(crate) struct Runner {
    pub runtime: Arc<dyn Runtime>,
    pub assignments: watch::Receiver<TaskAssignment>,
    pub status: TaskStatus,
    /// The cause of an exit before this agent, if the agent knows it better than the runtime.
    pub recovered_cause: Option<EndCause>,
    /// The time of the report that the task is unresponsive, while that is its status.
    pub unresponsive_since: Option<Instant>,
    /// The time just before the first start of the container, unless an earlier agent has started it.
    pub starting_at: Option<Timestamp>,
    /// The times at which this node has restarted the container without managers.
    pub local_restarts: Vec<Timestamp>,
    pub reports: mpsc::UnboundedSender<StatusReport>,
    pub pending_exits: mpsc::UnboundedSender<PendingExit>,
    pub peers: watch::Receiver<PeerStatuses>,
    /// Limits the number of containers that are created or started concurrently on this node.
    pub permits: Arc<Semaphore>,
    pub volume_gate: VolumeGate,
    /// Absent without fencing.
    pub lease: Option<Lease>,
    /// The log index that all live nodes have applied.
    pub applied_by_all: watch::Receiver<u64>,
    /// The endpoints of other replicas, and the ports and routes that lead to them.
    pub networks: watch::Receiver<NetworkSnapshot>,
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
                RunnerStep::WaitForExit | RunnerStep::Stop
                    if self.status.check_failure == Some(CheckFailure::Unhealthy) =>
                {
                    self.stop_unhealthy().await
                }
                // A reboot has removed the network namespace, and ends the task.
                RunnerStep::WaitForExit if self.is_restarting() && self.recovered_cause.is_none() => {
                    self.resume_restart().await
                }
                RunnerStep::WaitForExit => self.wait_for_exit().await,
                RunnerStep::Stop => self.stop().await,
                RunnerStep::ReportShutdown => self.report(TaskState::Shutdown, "shutdown", ""),
                RunnerStep::WaitForStart => {
                    let _withdrawn = self.assignments.changed().await;
                }
                RunnerStep::Done => {
                    self.lease = None;
                    self.record_failure().await;
                    let _withdrawn = self.assignments.changed().await;
                }
            }
        }
        if self.status.state >= TaskState::Preparing && !self.status.state.is_terminal() {
            self.stop().await;
        }
        remove_container(&*self.runtime, task).await;
    }

    /// Returns the listeners of a task that can get traffic. Those of jobs are not observed.
    async fn listeners(&self) -> Option<Listeners> {
        let assignment = self.assignments.borrow().clone();
        if !has_observable_ports(&assignment) {
            return None;
        }
        self.runtime.listeners(&assignment).await
    }

    async fn prepare(&mut self) {
        let assignment = self.assignments.borrow().clone();
        if assignment.needs_manager() {
            tracing::info!(task = %assignment.task.id, "waiting for a manager to confirm a task with secrets, configs, registry credentials or bound volumes");
            let _withdrawn = self.assignments.changed().await;
            return;
        }
        self.report(TaskState::Preparing, "preparing", "");
        let permits = match self.wait_for_admission(AdmissionStep::Prepare).await {
            Some(Ok(permits)) => permits,
            Some(Err(error)) => return self.reject(&error),
            None => return,
        };
        let runtime = self.runtime.clone();
        // Credentials may have changed during the wait.
        let assignment = self.assignments.borrow().clone();
        let is_deferred = defers_container(&assignment);
        let preparation =
            if is_deferred { runtime.pull_image(&assignment) } else { runtime.prepare(&assignment) };
        tokio::pin!(preparation);
        let result = tokio::select! {
            result = &mut preparation => result,
            () = wait_for_stop(&mut self.assignments) => {
                // Otherwise the container could be created after its removal.
                let _given_up = tokio::time::timeout(PREPARE_CANCEL_TIMEOUT, preparation).await;
                return;
            }
        };
        drop(permits);
        match result {
            Ok(()) if is_deferred => {
                self.report(
                    TaskState::Preparing,
                    "waiting",
                    "waits for its start before it takes an address",
                );
                let _is_withdrawn = self.assignments.wait_for(|it| !defers_container(it)).await.is_err();
            }
            Ok(()) => {
                self.status.container = Some(ContainerStatus { pid: 0, exit_code: 0 });
                self.examine_mounts(&assignment).await;
                self.report(TaskState::Ready, "prepared", "");
            }
            Err(error) => {
                self.release().await;
                self.reject(&error);
            }
        }
    }

    async fn start(&mut self) {
        let task = self.assignments.borrow().task.id;
        // A container that was taken over from a previous daemon runs already.
        let is_running = self.status.container.is_some_and(|container| container.pid != 0);
        let admission = match is_running {
            true => Some(Ok(Permits::default())),
            false => self.wait_for_admission(AdmissionStep::Start).await,
        };
        let Some(admission) = admission else { return };
        if !is_running && self.status.state < TaskState::Starting {
            self.starting_at = Some((self.clock)());
        }
        self.report(TaskState::Starting, "starting", "");
        let started = match admission {
            Ok(_permits) => {
                self.move_to_slot_volume().await;
                self.runtime.start(task).await
            }
            Err(error) => Err(error),
        };
        match started {
            Ok(StartedContainer { pid, ports }) => {
                if let Some(container) = &mut self.status.container {
                    container.pid = pid;
                }
                self.status.ports = ports.into();
                // An update would take `Running` for a success, and stop the next replica.
                if let Some(exit) = self.wait_until_ready().await {
                    self.release().await;
                    self.report_exit(Ok(exit));
                }
            }
            Err(error) => self.failed_to_start(&error).await,
        }
    }

    /// Waits until the task may take a step, and reports what it waits for. Returns `None` if it has to stop first.
    async fn wait_for_admission(&mut self, step: AdmissionStep) -> Option<Result<Permits, Error>> {
        let mut assignments = self.assignments.clone();
        let admitted = async {
            loop {
                self.wait_for_directories().await;
                let permit = self.permits.clone().acquire_owned().await.ok();
                let reason = match self.admit(step).await? {
                    Admission::Granted(volume_permit) => return Ok([permit, volume_permit]),
                    Admission::Blocked(reason) => reason,
                };
                drop(permit);
                if *self.status.err != *reason {
                    self.report(self.status.state, "waiting", &reason);
                }
                tokio::time::sleep(ADMISSION_INTERVAL).await;
            }
        };
        tokio::select! {
            biased;
            () = wait_for_stop(&mut assignments) => None,
            admitted = admitted => Some(admitted),
        }
    }

    async fn admit(&self, step: AdmissionStep) -> Result<Admission, Error> {
        let assignment = self.assignments.borrow().clone();
        match step {
            AdmissionStep::Prepare => match self.runtime.unconfined_mount(&assignment).await {
                Some(target) => Ok(Admission::Blocked(format!(
                    "waits for `drover backup resume`: it writes to the shared file system at {target}"
                ))),
                None => self.volume_gate.admit_preparation(&*self.runtime, &assignment).await,
            },
            AdmissionStep::Start => {
                Ok(match self.volume_gate.admit_start(&*self.runtime, &assignment, &self.status).await? {
                    Admission::Granted(_) if self.lease.as_ref().is_some_and(|lease| !lease.is_valid()) => {
                        Admission::Blocked("waits until a manager has granted its lease".to_owned())
                    }
                    admission @ (Admission::Granted(_) | Admission::Blocked(_)) => admission,
                })
            }
        }
    }

    /// Waits until a started container is healthy, has exited or has to stop. An exit is returned instead of reported.
    async fn wait_until_ready(&mut self) -> Option<Exit> {
        let mut assignments = self.assignments.clone();
        let assignment = assignments.borrow().clone();
        let (runtime, reported) = (self.runtime.clone(), self.status.mounts.clone());
        let early_exit = tokio::select! {
            biased;
            error = wait_for_expiry(self.lease.as_ref()) => Err(error),
            error = self.volume_gate.wait_for_older_server(&*runtime, &assignment, reported.as_deref()) => {
                let _stopped_again_below = self.kill_container().await;
                Err(error)
            }
            ready = self.readiness() => ready.map(|()| None),
            exit = runtime.wait(assignment.task.id) => exit.map(Some),
            () = wait_for_stop(&mut assignments) => return None,
        };
        match early_exit {
            Ok(None) => {
                self.status.check_failure = None;
                self.status.listeners = self.listeners().await.map(Arc::new);
                self.report(TaskState::Running, "started", "");
            }
            Ok(Some(exit)) => return Some(exit),
            Err(error) => {
                let _gone_either_way = self.stop_container().await;
                self.failed_to_start(&error).await;
            }
        }
        None
    }

    async fn failed_to_start(&mut self, error: &Error) {
        self.release().await;
        self.status.cause = error.cause.or(Some(EndCause::StartFailed));
        self.report_with_detail(TaskState::Failed, "starting", &error.message, error.detail.clone());
    }

    fn reject(&mut self, error: &Error) {
        self.status.cause = error.cause.or(Some(EndCause::StartFailed));
        self.report_with_detail(TaskState::Rejected, "preparing", &error.message, error.detail.clone());
    }

    async fn wait_for_exit(&mut self) {
        self.move_to_slot_volume().await;
        let assignment = self.assignments.borrow().clone();
        let task = assignment.task.id;
        let runtime = self.runtime.clone();
        let unhealthy_at = (self.status.check_failure == Some(CheckFailure::Unresponsive)).then(|| {
            *self.unresponsive_since.get_or_insert_with(Instant::now)
                + unresponsive::stop_delay(&assignment.task)
        });
        let reported = self.status.mounts.clone();
        let exit = tokio::select! {
            exit = runtime.wait(task) => exit,
            () = sleep_until(unhealthy_at) => return self.report_check(Some(CheckFailure::Unhealthy)),
            error = wait_for_expiry(self.lease.as_ref()) => Err(error),
            error = self.volume_gate.wait_for_older_server(&*runtime, &assignment, reported.as_deref()) => {
                let _stopped_again_below = self.kill_container().await;
                Err(error)
            }
            _changed = self.assignments.changed() => return,
            request = restart::next_request(&*runtime, task) => return self.handle_restart(request).await,
            failure = runtime.wait_for_check(task, self.status.check_failure) => {
                return self.report_check(failure);
            }
            mounts = runtime.wait_for_mount_report(task, self.status.mounts.clone()) => {
                self.status.mounts = mounts.map(Arc::new);
                return self.send_status();
            }
            contents = runtime.wait_for_host_directories(&assignment, reported.as_deref()) => {
                self.record_directories(contents);
                return self.send_status();
            }
            listeners = wait_for_listener(&*runtime, &assignment, self.status.listeners.clone()) => {
                self.status.listeners = listeners.map(Arc::new);
                return self.report(TaskState::Running, "started", "");
            }
        };
        if let Ok(exit) = exit {
            return Box::pin(self.handle_exit(exit)).await;
        }
        // The container may still run, so it is stopped before the task is reported as failed.
        let _gone_either_way = self.stop_container().await;
        self.release().await;
        self.report_exit(exit);
    }

    /// Reports the verdict on the health check. The time of the status stays that of the start.
    fn report_check(&mut self, failure: Option<CheckFailure>) {
        self.status.check_failure = failure;
        self.unresponsive_since = None;
        let message = match failure {
            None => "started",
            Some(CheckFailure::Overloaded) => "overloaded",
            Some(CheckFailure::Unresponsive) => "unresponsive",
            Some(CheckFailure::Unhealthy) => "unhealthy",
            Some(CheckFailure::Restarting) => "restarting",
        };
        self.status.message = message.into();
        self.send_status();
    }

    /// Stops a task that was reported as unhealthy. Its connections are not awaited, since it may never answer them.
    async fn stop_unhealthy(&mut self) {
        let task = self.assignments.borrow().task.clone();
        self.runtime.mark_stopping(task.id);
        if !task.addresses.is_empty() {
            tokio::select! {
                () = self.wait_for_withdrawal() => {}
                _ended = self.runtime.wait(task.id) => {}
                () = Lease::expired(self.lease.as_ref()) => {}
            }
        }
        let _gone_either_way = self.stop_container().await;
        self.release().await;
        self.report_exit(Err(Error::unhealthy()));
    }

    async fn stop(&mut self) {
        let assignment = self.assignments.borrow().clone();
        self.runtime.mark_stopping(assignment.task.id);
        if self.status.state == TaskState::Running {
            let runtime = self.runtime.clone();
            tokio::select! {
                () = self.drain(&assignment) => {}
                _ended = runtime.wait(assignment.task.id) => {}
                () = Lease::expired(self.lease.as_ref()) => {}
            }
        }
        let stopped = self.stop_container().await;
        self.release().await;
        match stopped {
            // The job had ended before the request arrived. It would run again if its result were lost.
            Ok(exit) if assignment.task.is_job && exit.cause == Some(EndCause::Exit) => {
                self.report_exit(Ok(exit))
            }
            Ok(exit) => {
                // A container that was only prepared has run no program, which could have an exit code.
                let has_started = self.status.state >= TaskState::Starting;
                if let Some(container) =
                    self.status.container.as_mut().filter(|it| has_started || it.pid != 0)
                {
                    container.pid = 0;
                    container.exit_code = exit.code;
                }
                self.report(TaskState::Shutdown, "shutdown", "");
            }
            Err(error) => {
                self.status.cause = Some(EndCause::Cluster);
                self.report(TaskState::Failed, "shutdown", &error.message);
            }
        }
    }

    /// Stops the container. Its grace period begins with the expiry of its lease at the latest.
    async fn stop_container(&self) -> Result<Exit, Error> {
        let mut assignment = self.assignments.borrow().clone();
        self.runtime.mark_stopping(assignment.task.id);
        if let Some(lease) = &self.lease {
            let grace = &mut Arc::make_mut(&mut assignment.spec).task.container.stop_grace_period;
            *grace = Some(grace.unwrap_or(ContainerSpec::STOP_GRACE_DEFAULT).saturating_sub(lease.overdue()));
        }
        self.runtime.stop(&assignment).await
    }

    /// Kills the container. A second server that shuts down in order writes to the files of the first one.
    async fn kill_container(&self) -> Result<Exit, Error> {
        let mut assignment = self.assignments.borrow().clone();
        self.runtime.mark_stopping(assignment.task.id);
        Arc::make_mut(&mut assignment.spec).task.container.stop_grace_period = Some(Duration::ZERO);
        self.runtime.stop(&assignment).await
    }

    /// Drains the container: waits until no node routes traffic to it, and then until it has no connection in its
    /// [`DrainScope`]. Both waits are limited.
    async fn drain(&self, assignment: &TaskAssignment) {
        if assignment.task.addresses.is_empty() || !assignment.task.desired_state.is_stop() {
            return;
        }
        self.wait_for_withdrawal().await;
        let items = self.networks.borrow().items.clone();
        drain::serve_assets(assignment, &items).await;
        let scope = DrainScope::of(assignment, &items);
        self.runtime.drain(assignment, &scope).await;
        drain::extend(&*self.runtime, self.assignments.clone(), &items).await;
    }

    /// Waits, for a limited time, until managers have withdrawn the endpoints of the task, and all nodes have applied that.
    async fn wait_for_withdrawal(&self) {
        let (mut assignments, mut applied_index) = (self.assignments.clone(), self.applied_by_all.clone());
        let withdrawn = async {
            let is_withdrawn = |it: &TaskAssignment| {
                matches!(it.task.endpoint_phase(), EndpointPhase::Draining | EndpointPhase::Gone)
                    || it.task.is_restarting()
            };
            // The assignment may come from an old journal, so any log index sent by a manager is sufficient.
            let log_index = assignments.wait_for(is_withdrawn).await.map_or(0, |it| it.log_index.max(1));
            let _agent_gone = applied_index.wait_for(|applied| *applied >= log_index).await;
        };
        if tokio::time::timeout(ENDPOINT_REMOVAL_TIMEOUT, withdrawn).await.is_err() {
            let task = self.assignments.borrow().task.id;
            tracing::warn!(%task, "stopping a task although some nodes may still route traffic to it");
        }
    }

    fn report_exit(&mut self, exit: Result<Exit, Error>) {
        if let (Ok(exit), Some(container)) = (&exit, &mut self.status.container) {
            container.pid = 0;
            container.exit_code = exit.code;
        }
        let exit = exit.map(|exit| Exit { cause: self.recovered_cause.or(exit.cause), ..exit });
        let is_job = self.assignments.borrow().task.is_job;
        let Outcome { state, cause, err } =
            if is_job { exit::job_outcome(exit) } else { exit::outcome(exit) };
        self.status.cause = Some(cause);
        self.report(state, if state == TaskState::Complete { "finished" } else { "started" }, &err);
    }

    async fn record_failure(&self) {
        let (task, state) = (self.assignments.borrow().task.clone(), self.status.state);
        let is_completed_job =
            state == TaskState::Complete && (task.desired_state == state || task.run.is_some());
        if state.is_unrequested_end() && !is_completed_job {
            self.runtime.record_failure(&task).await;
        }
    }

    fn report(&mut self, state: TaskState, message: &str, err: &str) {
        self.report_with_detail(state, message, err, None);
    }

    fn report_with_detail(
        &mut self,
        state: TaskState,
        message: &str,
        err: &str,
        detail: Option<ErrorDetail>,
    ) {
        self.status.state.advance_to(state);
        self.status.check_failure.take_if(|_| state.is_terminal());
        self.status.at = (self.clock)();
        self.status.message = message.into();
        self.status.err =
            StatusText::with_detail(&err.chars().take(ERR_CHARS_MAX).collect::<String>(), detail);
        self.send_status();
    }

    fn send_status(&self) {
        let task = self.assignments.borrow().task.id;
        // The agent only drops its receiver when the process ends.
        let _agent_gone = self.reports.send(StatusReport { task, status: self.status.clone() });
    }
}

/// Removes the container of a task. This is retried, since a mount or volume can be busy for a moment.
pub(crate) async fn remove_container(runtime: &dyn Runtime, task: TaskId) {
    runtime.mark_stopping(task);
    runtime.release(task).await;
    for attempt in 1..=REMOVE_ATTEMPTS_MAX {
        match runtime.remove(task).await {
            Ok(()) => return,
            Err(error) => {
                tracing::warn!(%task, %error, attempt, "could not remove the container of a removed task")
            }
        }
        tokio::time::sleep(SessionTiming::BACKOFF.with_jitter(attempt, rand::random())).await;
    }
    tracing::error!(%task, "the container of a removed task remains until the daemon is restarted");
}

/// Returns `true` if clients reach a task, and it has sockets of its own, unlike on the host network.
fn has_observable_ports(TaskAssignment { task, spec, .. }: &TaskAssignment) -> bool {
    let mut networks = spec.task.networks.iter().map(|network| PredefinedNetwork::find(&network.target));
    task.desired_state == TaskState::Running
        && (!task.addresses.is_empty() || spec.endpoint.host_ports().next().is_some())
        && networks.all(|network| network != Some(PredefinedNetwork::Host))
}

/// Waits until the listeners of a task change; forever if its ports are not observed.
async fn wait_for_listener(
    runtime: &dyn Runtime,
    assignment: &TaskAssignment,
    last: Option<Arc<Listeners>>,
) -> Option<Listeners> {
    match has_observable_ports(assignment) {
        true => runtime.wait_for_listener(assignment, &last.unwrap_or_default()).await,
        false => std::future::pending().await,
    }
}

/// Waits forever without a deadline.
async fn sleep_until(deadline: Option<Instant>) {
    match deadline {
        Some(deadline) => tokio::time::sleep_until(deadline).await,
        None => std::future::pending().await,
    }
}

/// Waits until the lease of a task has expired, and returns the reason for its failure.
async fn wait_for_expiry(lease: Option<&Lease>) -> Error {
    Lease::expired(lease).await;
    let seconds = lease.map_or(0, |lease| lease.timeout().as_secs());
    Error::with_cause(
        EndCause::Fenced,
        format!("fenced: its node had no contact with the managers for {seconds} s"),
    )
}

/// Waits until the task should stop or its assignment is withdrawn.
async fn wait_for_stop(assignments: &mut watch::Receiver<TaskAssignment>) {
    let is_stop = |assignment: &TaskAssignment| assignment.task.desired_state.is_stop();
    let _withdrawn = assignments.wait_for(is_stop).await;
}

#[cfg(test)]
mod tests;
