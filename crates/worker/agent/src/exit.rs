//! The final status of a task whose container has ended without a request of managers.

use model::{EndCause, TaskState};

use crate::runtime::{Error, Exit};

#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Outcome {
    pub state: TaskState,
    pub cause: EndCause,
    pub err: String,
}

/// Returns the status for an exit. Only the program's own exit with 0 completes a task.
pub(crate) fn outcome(exit: Result<Exit, Error>) -> Outcome {
    let failed = |cause, err| Outcome { state: TaskState::Failed, cause, err };
    let Exit { code, cause } = match exit {
        Ok(exit) => exit,
        Err(Error { message, cause, .. }) => return failed(cause.unwrap_or(EndCause::Exit), message),
    };
    let cause = cause.unwrap_or(EndCause::Exit);
    if code == 0 && cause.is_own() {
        return Outcome { state: TaskState::Complete, cause: EndCause::Exit, err: String::new() };
    }
    failed(
        cause,
        match (cause, code) {
            (EndCause::HostShutdown, _) => "its host was shut down".to_owned(),
            (EndCause::OutOfMemory, _) => {
                format!("task: non-zero exit ({code}): it used more memory than its limit")
            }
            (_, 0) => "its container was stopped by a user".to_owned(),
            (_, _) => format!("task: non-zero exit ({code})"),
        },
    )
}

/// Like [`outcome`], and says if the result is unknown: a program that handles its stop signal may exit with 0 either way.
pub(crate) fn job_outcome(exit: Result<Exit, Error>) -> Outcome {
    let is_unknown = matches!(exit, Ok(Exit { code: 0, cause: Some(EndCause::HostShutdown) }));
    let mut outcome = outcome(exit);
    if is_unknown {
        outcome.err = "result unknown: it exited with 0 on the stop signal of a host shutdown, and is repeated only if \
                       its restart policy sets max_attempts".to_owned();
    }
    outcome
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_programs_own_exit_completes_a_task() {
        let cases = [
            (0, Some(EndCause::Exit), TaskState::Complete, ""),
            (0, None, TaskState::Complete, ""),
            (0, Some(EndCause::HostShutdown), TaskState::Failed, "its host was shut down"),
            (143, Some(EndCause::HostShutdown), TaskState::Failed, "its host was shut down"),
            (0, Some(EndCause::User), TaskState::Failed, "its container was stopped by a user"),
            (137, Some(EndCause::User), TaskState::Failed, "task: non-zero exit (137)"),
            (1, Some(EndCause::Exit), TaskState::Failed, "task: non-zero exit (1)"),
        ];

        for (code, cause, state, err) in cases {
            let expected = Outcome { state, cause: cause.unwrap_or(EndCause::Exit), err: err.to_owned() };
            assert_eq!(outcome(Ok(Exit { code, cause })), expected);
        }
    }
}
