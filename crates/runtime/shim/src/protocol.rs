//! The protocol of the shim's control socket: a JSON object per line over a Unix socket.
//!
//! Each request gets exactly one reply, in order; events may come in between. The reply to [`Request::Exec`] comes
//! when the program has been executed, so its connection should not be used for other requests.
//!
//! The data of standard streams has its own connections: [`Request::Attach`] and [`Request::Exec`] pass one end of a
//! socket pair to the shim (`SCM_RIGHTS`).

use format::error_chain;
use serde::{Deserialize, Serialize};

use crate::error::{InvalidSpec, SetupError};
use crate::{ExecStatus, Exit, Process, ProgramDefect, Signal, Started, Streams, TerminalSize};

/// The option of a prestarted shim, whose value is the container's cgroup. Such a shim reads the container's record only
/// after a first byte on its connection, and exits if the connection is closed instead.
pub const PRESTART_OPTION: &str = "--prestart";

/// The option that starts a freeze guard instead of a shim. A cgroup and a limit in milliseconds follow.
pub const FREEZE_OPTION: &str = "--freeze";

/// A request to the shim.
#[derive(Debug, Serialize, Deserialize)]
pub enum Request {
    /// Returns the container's phase.
    Hello,
    /// Executes the program.
    Start,
    /// Sends a signal to the container's init process.
    Signal(Signal),
    /// Subscribes to [`Message::LogGrew`], or unsubscribes.
    WatchLog(bool),
    /// Attaches the passed descriptor to standard streams of the init process.
    Attach(Streams),
    /// Sets the size of the container's terminal.
    Resize(TerminalSize),
    /// Starts an exec process and attaches the passed descriptor to its standard streams.
    Exec {
        /// The ID, which is unique in the container.
        id: String,
        process: Process,
    },
    /// Sets the size of an exec process's terminal.
    ExecResize { id: String, size: TerminalSize },
    /// Sends a signal to an exec process.
    ExecSignal { id: String, signal: Signal },
    /// Lists the exec processes.
    Execs,
    /// Thaws the container after this time, if it then has a freeze marker. Replaces an earlier limit. A shim below format
    /// version 5 refuses it.
    LimitFreeze(std::time::Duration),
}

/// A reply or an event from the shim.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Message {
    /// Reply: the request succeeded.
    Done,
    /// Reply: the program has been executed; also the reply to [`Request::Hello`] while it runs.
    Started(Started),
    /// Reply: the exec processes, oldest first.
    Execs(Vec<(String, ExecStatus)>),
    /// Reply: the request failed.
    Failed(Failure),
    /// Event: the container has exited, and its log is complete.
    Exited(Exit),
    /// Event: the log has grown.
    LogGrew,
    /// Event: an exec process was started, or has exited and its output is complete.
    ExecsChanged,
}

/// The cause of a failed request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Failure {
    /// The program cannot be executed.
    Command {
        /// The message in Docker's wording.
        message: String,
        /// 126 if the file is not executable, 127 if it does not exist.
        code: i32,
        /// Absent if the code says all that is known, as with a shim below format version 5.
        #[serde(default)]
        defect: Option<ProgramDefect>,
    },
    /// The user or group does not exist in the container.
    User {
        /// The message in Docker's wording.
        message: String,
    },
    /// The log driver cannot connect to its collector.
    LogCollector { reason: String },
    /// Any other failure.
    Setup {
        /// The operation and the error of the host.
        reason: String,
    },
    /// The container has not been started, or has exited.
    NotRunning,
    /// The exec process does not exist, or has exited.
    NoExec,
    /// An exec process with this ID exists already.
    ExecExists,
}

pub(crate) fn setup_failure(reason: impl Into<String>) -> Failure {
    Failure::Setup { reason: reason.into() }
}

pub(crate) fn forwarder_failure(error: &std::io::Error) -> Failure {
    let reason = format!("failed to initialize logging driver: {error}");
    if error.kind() == std::io::ErrorKind::NotConnected {
        Failure::LogCollector { reason }
    } else {
        setup_failure(reason)
    }
}

impl From<SetupError> for Failure {
    fn from(error: SetupError) -> Failure {
        setup_failure(error_chain(&error))
    }
}

impl From<InvalidSpec> for Failure {
    fn from(error: InvalidSpec) -> Failure {
        setup_failure(error_chain(&error))
    }
}

impl From<cgroup::Error> for Failure {
    fn from(error: cgroup::Error) -> Failure {
        setup_failure(error_chain(&error))
    }
}

impl From<cdi::HookError> for Failure {
    fn from(error: cdi::HookError) -> Failure {
        setup_failure(error_chain(&error))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn setup_error_is_sent_as_text_with_its_cause() {
        let error = SetupError::syscall("create a mount namespace", nix::Error::EPERM);

        let sent = serde_json::to_string(&Failure::from(error)).unwrap();

        assert_eq!(
            sent,
            r#"{"Setup":{"reason":"create a mount namespace: EPERM: Operation not permitted"}}"#
        );
    }
}
