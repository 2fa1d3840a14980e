//! The causes of the ends of tasks, from the exits and errors of the host.

use agent::{Exit, RuntimeError};
use container::ExitInitiator;
use model::EndCause;

use crate::network_error::NetworkError;

pub(crate) fn exit(exit: &container::Exit) -> Exit {
    let cause = match exit.initiator {
        Some(ExitInitiator::Host) => Some(EndCause::HostShutdown),
        Some(ExitInitiator::Daemon) => Some(EndCause::User),
        Some(ExitInitiator::Program) | None if exit.oom_killed && exit.code != 0 => {
            Some(EndCause::OutOfMemory)
        }
        Some(ExitInitiator::Program) | None if exit.error.is_some() && matches!(exit.code, 126 | 127) => {
            Some(EndCause::NotExecutable)
        }
        Some(ExitInitiator::Program) if exit.error.is_some() => Some(EndCause::StartFailed),
        Some(ExitInitiator::Program) => Some(EndCause::Exit),
        None => None,
    };
    Exit { code: exit.code, cause }
}

/// Returns an error if the container exited before its program was executed, or with its shim. It has the reason, which
/// the exit code lacks.
pub(crate) fn exit_or_error(ended: container::Exit) -> Result<Exit, RuntimeError> {
    let Exit { code, cause } = exit(&ended);
    match ended.error.filter(|_| cause != Some(EndCause::HostShutdown)) {
        Some(message) if code == 0 => Err(RuntimeError { message, cause, detail: None }),
        Some(reason) => Err(RuntimeError {
            message: format!("task: non-zero exit ({code}): {reason}"),
            cause,
            detail: None,
        }),
        None => Ok(Exit { code, cause }),
    }
}

pub(crate) fn engine_error(error: &engine::Error) -> RuntimeError {
    RuntimeError { message: error.to_string(), cause: error.start_failure(), detail: error.detail().cloned() }
}

pub(crate) fn network_error(error: &NetworkError) -> RuntimeError {
    let is_port_in_use = matches!(error, NetworkError::Network(network::Error::PortInUse { .. }));
    RuntimeError {
        message: format::error_chain(error),
        cause: is_port_in_use.then_some(EndCause::HostPortInUse),
        detail: None,
    }
}
