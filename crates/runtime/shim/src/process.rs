//! Exec processes and attached streams.

use serde::{Deserialize, Serialize};

/// An exec process. It runs in the namespaces and cgroups of its container, and under the same seccomp filter.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Process {
    /// The command line; the program is looked up in `PATH`.
    pub args: Vec<String>,
    /// `NAME=value` pairs that override those of the container; a name without a value removes the variable.
    pub env: Vec<String>,
    /// The working directory, which must exist; empty means the container's.
    pub cwd: String,
    /// `uid[:gid]` or `name[:group]`; empty means the container's.
    pub user: String,
    /// Supplementary groups by name or number, in addition to those of the user in `/etc/group`.
    pub groups: Vec<String>,
    /// Allocates a terminal, which combines standard output and error.
    pub tty: bool,
    /// The initial size of the terminal.
    pub size: Option<TerminalSize>,
    /// Grants all capabilities.
    pub privileged: bool,
    /// The streams to attach; without standard input, the process reads end of file.
    pub streams: Streams,
}

/// A selection of standard streams.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Streams {
    pub stdin: bool,
    pub stdout: bool,
    pub stderr: bool,
}

impl Streams {
    /// All streams.
    pub const ALL: Streams = Streams { stdin: true, stdout: true, stderr: true };
}

/// The size of a terminal in characters.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TerminalSize {
    pub rows: u16,
    pub columns: u16,
}

/// The status of an exec process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ExecStatus {
    Running {
        /// The PID in the host's PID namespace.
        pid: i32,
    },
    /// The process has exited, and its output is complete.
    Ended {
        /// The exit code; 128 + n after signal n, 126 or 127 if the program could not be executed.
        code: i32,
    },
}
