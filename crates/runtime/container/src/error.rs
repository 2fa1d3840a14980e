//! Errors of container operations.

use std::io;
use std::path::PathBuf;

/// An error of a container operation.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// No container has this ID.
    #[error("no such container: {id}")]
    NotFound { id: String },
    /// The container exists, but its record cannot be read.
    #[error(
        "container {id} cannot be used: {reason}; its files are kept: repair the record and restart the daemon, or \
         remove the container"
    )]
    Unreadable {
        id: String,
        /// The file and the cause.
        reason: String,
    },
    /// The ID is in use.
    #[error("container {id} already exists; remove it first")]
    Exists { id: String },
    /// The spec is invalid.
    #[error("invalid container spec: {reason}")]
    InvalidSpec {
        /// The invalid value and the cause.
        reason: String,
    },
    /// The source of a bind mount does not exist.
    #[error("bind source path does not exist: {path}; create it on this host first")]
    BindSource { path: PathBuf },
    /// The program cannot be executed.
    #[error("{message}")]
    Command {
        /// The message in Docker's wording.
        message: String,
        /// 126 if the file is not executable, 127 if it does not exist.
        code: i32,
        /// The message includes it.
        defect: Option<crate::ProgramDefect>,
    },
    /// The user or group does not exist in the container.
    #[error("{message}")]
    User {
        /// The message in Docker's wording.
        message: String,
    },
    /// The log driver cannot connect to its collector.
    #[error("container {id} could not be created: {reason}")]
    LogCollector { id: String, reason: String },
    /// The container could not be created.
    #[error("container {id} could not be created: {reason}")]
    Setup {
        id: String,
        /// The cause, as reported by the shim.
        reason: String,
    },
    /// The operation requires a running container.
    #[error("container {id} is not running")]
    NotRunning { id: String },
    /// The operation requires a container that is not paused.
    #[error("container {id} is already paused")]
    Paused { id: String },
    /// The operation requires a paused container.
    #[error("container {id} is not paused")]
    NotPaused { id: String },
    /// No running exec process has this ID.
    #[error("no such exec instance in container {id}")]
    NoExec { id: String },
    /// The ID of the exec process is in use.
    #[error("container {id} already has an exec instance with this id")]
    ExecExists { id: String },
    /// The kernel does not accept the resource limits.
    #[error("limits of container {id} cannot be changed: {reason}")]
    Limits {
        id: String,
        /// The refused value and the cause.
        reason: String,
    },
    /// The operation requires a container that is not running.
    #[error("container {id} is running; stop it first or remove it by force")]
    Running { id: String },
    /// The shim exited before it replied.
    #[error("the shim of container {id} has exited")]
    ShimGone { id: String },
    /// The shim did not exit in time.
    #[error("the shim of container {id} has not exited {seconds} s after SIGKILL; check its process state")]
    Stuck {
        id: String,
        /// The time that was waited.
        seconds: u64,
    },
    /// A system call failed.
    #[error("{doing} {path}")]
    Io {
        /// The operation as a verb.
        doing: &'static str,
        /// The object of the operation.
        path: PathBuf,
        source: io::Error,
    },
}

impl Error {
    pub(crate) fn io(doing: &'static str, path: impl Into<PathBuf>) -> impl FnOnce(io::Error) -> Error {
        let path = path.into();
        move |source| Error::Io { doing, path, source }
    }
}
