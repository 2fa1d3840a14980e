//! The causes for which tasks end.

use crate::{Task, TaskState};

/// The cause of a task's end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum EndCause {
    /// Its program has exited or crashed.
    Exit,
    /// Its program was killed for lack of memory (OOM).
    OutOfMemory,
    /// Its health check has failed.
    Unhealthy,
    ImageUnavailable,
    /// The registry has refused all credentials for its image.
    CredentialsRefused,
    NotExecutable,
    /// Its user or group does not exist in the image.
    UnknownUser,
    MissingBindSource,
    HostPortInUse,
    /// The node could not create or start the container for another reason.
    StartFailed,
    /// A user has stopped its container, or has updated, scaled or removed its service.
    User,
    /// The cluster has stopped it, as for a drain, or has lost its node.
    Cluster,
    /// Its node has stopped it at the end of its lease.
    Fenced,
    /// Its host was shut down, or has lost its power.
    HostShutdown,
}

impl EndCause {
    /// All causes.
    pub const ALL: [Self; 14] = [
        Self::Exit,
        Self::OutOfMemory,
        Self::Unhealthy,
        Self::ImageUnavailable,
        Self::CredentialsRefused,
        Self::NotExecutable,
        Self::UnknownUser,
        Self::MissingBindSource,
        Self::HostPortInUse,
        Self::StartFailed,
        Self::User,
        Self::Cluster,
        Self::Fenced,
        Self::HostShutdown,
    ];

    /// Returns `true` if the cause is the task's own: its program, its health check or a start error.
    pub fn is_own(self) -> bool {
        !matches!(self, Self::User | Self::Cluster | Self::Fenced | Self::HostShutdown)
    }

    /// Returns the name used by the Engine API.
    pub fn as_str(self) -> &'static str {
        self.into()
    }
}

/// The decision of managers to stop a task that had not ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct StopRequest {
    pub cause: StopCause,
    /// Set while the task's node is down and nothing has replaced the task. The node does not get such a request, so that
    /// managers can cancel it when the node returns.
    pub is_provisional: bool,
}

/// The cause of a [`StopRequest`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StopCause {
    /// An update, scaling or the removal of the service.
    User,
    /// An eviction, rebalancing, a time limit or the loss of the node.
    Cluster,
    /// A task of a job is withdrawn before it was allowed to start, so that its command has certainly not run.
    Withdrawn,
    /// The node of a job was lost while a release waited for it. The job is not repeated.
    Abandoned,
    /// The autoscaler has removed the task, and nothing needs its end, so that long requests may finish.
    Autoscaler,
}

impl Task {
    /// Returns the cause of the task's end, or `None` if it has not ended.
    pub fn end_cause(&self) -> Option<EndCause> {
        let state = self.status.state;
        let is_by_user = self.stop_request.is_some_and(|request| request.cause == StopCause::User);
        state.is_terminal().then_some(match self.status.cause {
            Some(cause) => cause,
            // Statuses that were stored below format 5 have only the state.
            None if state == TaskState::Rejected => EndCause::StartFailed,
            None if state.is_unrequested_end() => EndCause::Exit,
            None if is_by_user => EndCause::User,
            None => EndCause::Cluster,
        })
    }

    /// Returns `true` if the task has ended for a cause of its own. Only a restart after such an end is an attempt.
    pub fn has_ended_by_itself(&self) -> bool {
        self.end_cause().is_some_and(EndCause::is_own)
    }

    /// Returns `true` if the task has ended by itself, and not with the exit status 0.
    pub fn has_failed(&self) -> bool {
        self.has_ended_by_itself() && self.status.state != TaskState::Complete
    }

    /// Returns `true` if the task has ended, neither on the request of managers nor with its host.
    pub fn has_ended_unexpectedly(&self) -> bool {
        self.status.state.is_unrequested_end() && self.status.cause != Some(EndCause::HostShutdown)
    }

    /// Advances the desired state to `Shutdown` or `Remove`. The cause of an earlier request stays, which becomes final.
    /// Only that of the autoscaler is replaced.
    pub fn request_stop(&mut self, desired_state: TaskState, cause: StopCause) {
        if self.is_live() || self.has_extended_drain() {
            let is_withdrawn = self.is_job && self.desired_state == TaskState::Ready;
            let cause = if is_withdrawn { StopCause::Withdrawn } else { cause };
            self.stop_request = Some(StopRequest { cause, is_provisional: false });
        }
        self.confirm_stop();
        self.desired_state.advance_to(desired_state);
    }

    /// Returns `true` if the task was stopped for this cause.
    pub fn is_stopped_for(&self, cause: StopCause) -> bool {
        self.stop_request.is_some_and(|request| request.cause == cause)
    }

    /// Returns `true` if the task is stopping, and may finish its requests beyond the default drain timeout.
    pub fn has_extended_drain(&self) -> bool {
        self.is_stopping() && self.is_stopped_for(StopCause::Autoscaler)
    }

    /// Returns `true` if the request to stop the task can still be cancelled.
    pub fn has_provisional_stop(&self) -> bool {
        self.desired_state == TaskState::Shutdown
            && !self.status.state.is_terminal()
            && self.stop_request.is_some_and(|request| request.is_provisional)
    }

    /// Makes a provisional stop final.
    pub fn confirm_stop(&mut self) {
        if let Some(request) = &mut self.stop_request {
            request.is_provisional = false;
        }
    }

    /// Returns the task as it was before its provisional stop.
    pub fn without_stop(&self) -> Self {
        let desired_state = if self.is_job { TaskState::Complete } else { TaskState::Running };
        Self { desired_state, stop_request: None, ..self.clone() }
    }
}
