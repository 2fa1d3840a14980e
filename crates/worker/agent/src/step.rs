//! The decision on the next step of a runner.

use model::TaskState;

/// The next step of a runner.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum RunnerStep {
    /// Report that the task is accepted.
    Accept,
    /// Pull the image, attach the networks and create the container.
    Prepare,
    Start,
    /// Wait until the container exits or the desired state changes.
    WaitForExit,
    /// Wait until the desired state changes.
    WaitForStart,
    Stop,
    /// Report the shutdown of a task without a container.
    ReportShutdown,
    /// The task has ended.
    Done,
}

/// Returns the next step for a task with this desired and observed state.
pub fn next_step(desired: TaskState, observed: TaskState) -> RunnerStep {
    if observed.is_terminal() {
        return RunnerStep::Done;
    }
    if desired.is_stop() {
        return if observed < TaskState::Preparing { RunnerStep::ReportShutdown } else { RunnerStep::Stop };
    }
    match observed {
        TaskState::New | TaskState::Pending | TaskState::Assigned => RunnerStep::Accept,
        TaskState::Accepted | TaskState::Preparing => RunnerStep::Prepare,
        TaskState::Ready if desired < TaskState::Running => RunnerStep::WaitForStart,
        TaskState::Ready | TaskState::Starting => RunnerStep::Start,
        TaskState::Running => RunnerStep::WaitForExit,
        TaskState::Complete
        | TaskState::Shutdown
        | TaskState::Failed
        | TaskState::Rejected
        | TaskState::Remove
        | TaskState::Orphaned => RunnerStep::Done,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use TaskState::*;

    #[test]
    fn steps_follow_desired_and_observed_state() {
        let cases = [
            (Running, Assigned, RunnerStep::Accept),
            (Running, Accepted, RunnerStep::Prepare),
            (Ready, Ready, RunnerStep::WaitForStart),
            (Running, Ready, RunnerStep::Start),
            (Complete, Ready, RunnerStep::Start),
            (Running, Running, RunnerStep::WaitForExit),
            (Shutdown, Assigned, RunnerStep::ReportShutdown),
            (Remove, Accepted, RunnerStep::ReportShutdown),
            (Shutdown, Preparing, RunnerStep::Stop),
            (Shutdown, Ready, RunnerStep::Stop),
            (Remove, Running, RunnerStep::Stop),
            (Running, Failed, RunnerStep::Done),
            (Shutdown, Complete, RunnerStep::Done),
        ];

        for (desired, observed, step) in cases {
            assert_eq!(next_step(desired, observed), step, "{desired:?} {observed:?}");
        }
    }

    #[test]
    fn next_step_is_done_exactly_for_terminal_states() {
        for desired in TaskState::ALL {
            for observed in TaskState::ALL {
                let step = next_step(desired, observed);

                assert_eq!(step == RunnerStep::Done, observed.is_terminal(), "{desired:?} {observed:?}");
            }
        }
    }
}
