//! The runs of a scheduled job as commands, metrics and user interfaces report them.

use crate::{Run, RunState, Service, StopReason, Task};

impl RunState {
    /// Returns the name in the API, in events and in metrics.
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Queued => "queued",
            Self::Running => "running",
            Self::Stopping(_) => "stopping",
            Self::Completed => "completed",
            Self::Failed => "failed",
            Self::Stopped(StopReason::TimeLimit) => "timed_out",
            Self::Stopped(StopReason::Replaced) => "replaced",
            Self::Skipped(_) => "skipped",
        }
    }

    /// Returns `true` if the run has failed or exceeded its time limit.
    pub fn is_failure(self) -> bool {
        matches!(self, Self::Failed | Self::Stopped(StopReason::TimeLimit))
    }
}

impl Run {
    /// Returns the reason why the run has failed, was stopped or was skipped; otherwise an empty text.
    pub fn reason(&self) -> String {
        match self.state {
            RunState::Queued | RunState::Running | RunState::Completed | RunState::Failed => {
                self.error.clone()
            }
            RunState::Stopping(reason) | RunState::Stopped(reason) => match reason {
                StopReason::TimeLimit => "it exceeded its time limit".to_owned(),
                StopReason::Replaced => "a later run replaced it".to_owned(),
            },
            RunState::Skipped(reason) => reason.to_string(),
        }
    }
}

impl Service {
    /// Returns the listed runs, oldest first.
    pub fn runs(&self) -> &[Run] {
        self.schedule_status.as_ref().map_or(&[], |status| &status.runs)
    }

    pub fn active_run(&self) -> Option<&Run> {
        self.runs().iter().find(|run| run.state.is_active())
    }

    /// Returns the latest run that has completed or failed. Skipped and replaced runs have no result.
    pub fn last_result(&self) -> Option<&Run> {
        self.runs().iter().rfind(|run| run.state == RunState::Completed || run.state.is_failure())
    }

    /// Returns `true` unless the task belongs to an earlier execution of a job.
    pub fn is_current_task(&self, task: &Task) -> bool {
        match self.spec.schedule() {
            Some(_) => self.active_run().is_some_and(|run| task.run == Some(run.number)),
            None => !self.spec.mode.is_job() || task.spec_version == self.spec_version,
        }
    }
}
