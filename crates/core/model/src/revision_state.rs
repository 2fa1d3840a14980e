//! The state machine of a revision.

use crate::{RevisionOutcome, TaskId};

/// The state of a revision. Only [`RevisionState::after`] changes it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RevisionState {
    /// Its update or first start waits for dependencies.
    Waiting,
    RollingOut,
    Succeeded,
    Failed(Failure),
    /// Another revision has followed before it had an outcome.
    Superseded,
    /// Its release has ended before it had an outcome.
    Cancelled,
}

/// The reason why a revision has failed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Failure {
    pub cause: FailureCause,
    /// For users. It does not name the service.
    pub message: String,
    /// The task whose log may explain it.
    pub task: Option<TaskId>,
}

/// The kind of a [`Failure`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FailureCause {
    /// Format 4 stores no cause.
    Unknown,
    /// Its update has waited for a dependency that has failed.
    Dependency,
    Paused,
    RolledBack,
    /// No node can get its image, and its update ignores failures.
    Image,
    /// Its tasks have failed. Their restart policy still applies.
    Tasks,
    /// The tasks of a job have failed, and no further one starts.
    JobStopped,
}

/// An event that may change the state of a revision.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RevisionEvent {
    Started,
    Succeeded,
    Failed(Failure),
    Superseded,
    Cancelled,
    /// Its job may start no further task.
    JobStopped,
    JobCompleted,
}

impl RevisionState {
    /// Returns the state after an event.
    ///
    /// Outcomes are final, except that the completion of a job is always recorded: its running task is not interrupted,
    /// and a migration that was applied must not be repeated.
    #[must_use]
    pub fn after(self, event: RevisionEvent) -> Self {
        if let (
            Self::Failed(failure @ Failure { cause: FailureCause::Tasks, .. }),
            RevisionEvent::JobStopped,
        ) = (&self, &event)
        {
            return Self::Failed(Failure { cause: FailureCause::JobStopped, ..failure.clone() });
        }
        if self.is_final() && !(self.is_failure() && event == RevisionEvent::JobCompleted) {
            return self;
        }
        match event {
            RevisionEvent::Started => Self::RollingOut,
            RevisionEvent::Succeeded | RevisionEvent::JobCompleted => Self::Succeeded,
            RevisionEvent::Failed(failure) => Self::Failed(failure),
            RevisionEvent::Superseded => Self::Superseded,
            RevisionEvent::Cancelled | RevisionEvent::JobStopped => Self::Cancelled,
        }
    }

    /// Returns the outcome that the history shows, and format 4 stores.
    pub fn outcome(&self) -> RevisionOutcome {
        match self {
            Self::Waiting | Self::RollingOut => RevisionOutcome::Pending,
            Self::Succeeded => RevisionOutcome::Succeeded,
            Self::Failed(_) | Self::Cancelled => RevisionOutcome::Failed,
            Self::Superseded => RevisionOutcome::Superseded,
        }
    }

    /// Returns `true` if the revision has an outcome.
    pub fn is_final(&self) -> bool {
        self.outcome() != RevisionOutcome::Pending
    }

    /// Returns `true` if the revision has failed or was cancelled.
    pub fn is_failure(&self) -> bool {
        self.outcome() == RevisionOutcome::Failed
    }

    /// Returns the cause if the revision has failed.
    pub fn cause(&self) -> Option<FailureCause> {
        if let Self::Failed(failure) = self { Some(failure.cause) } else { None }
    }

    /// Returns `true` if a job with this revision starts no further task.
    pub fn stops_job(&self) -> bool {
        self.is_failure() && self.cause() != Some(FailureCause::Tasks)
    }
}

impl From<RevisionOutcome> for RevisionState {
    fn from(outcome: RevisionOutcome) -> Self {
        match outcome {
            RevisionOutcome::Pending => Self::RollingOut,
            RevisionOutcome::Succeeded => Self::Succeeded,
            RevisionOutcome::Failed => {
                Self::Failed(Failure { cause: FailureCause::Unknown, message: String::new(), task: None })
            }
            RevisionOutcome::Superseded => Self::Superseded,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::RevisionState::{Cancelled, Failed, RollingOut, Succeeded, Superseded, Waiting};
    use super::*;

    fn failure(cause: FailureCause) -> Failure {
        Failure { cause, message: "reason".into(), task: None }
    }

    #[test]
    fn outcome_of_a_revision_is_final() {
        for (event, expected) in [
            (RevisionEvent::Started, RollingOut),
            (RevisionEvent::Succeeded, Succeeded),
            (RevisionEvent::Failed(failure(FailureCause::Image)), Failed(failure(FailureCause::Image))),
            (RevisionEvent::Superseded, Superseded),
            (RevisionEvent::Cancelled, Cancelled),
            (RevisionEvent::JobStopped, Cancelled),
        ] {
            for state in [Waiting, RollingOut] {
                assert_eq!(state.after(event.clone()), expected);
            }
            for state in [Succeeded, Failed(failure(FailureCause::Paused)), Superseded, Cancelled] {
                assert_eq!(state.clone().after(event.clone()), state);
            }
        }
    }

    #[test]
    fn stopped_job_keeps_its_reason_and_may_still_complete() {
        let retried = Failed(failure(FailureCause::Tasks));

        let stopped = retried.clone().after(RevisionEvent::JobStopped);

        assert_eq!((retried.stops_job(), stopped.stops_job()), (false, true));
        assert_eq!(stopped, Failed(failure(FailureCause::JobStopped)));
        assert_eq!(stopped.after(RevisionEvent::JobCompleted), Succeeded);
    }
}
