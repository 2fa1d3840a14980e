//! Additional processes in running containers (`docker exec`).

use serde::{Deserialize, Serialize};

use crate::container::omitempty::{empty, null_if_empty, words};

/// The request to create an exec process.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ExecBody {
    /// The user; empty selects the container's.
    pub user: String,
    /// Whether the process runs with extended privileges.
    pub privileged: bool,
    pub tty: bool,
    /// The height and width of the client's terminal.
    #[serde(skip_serializing_if = "empty")]
    pub console_size: Option<[u32; 2]>,
    pub attach_stdin: bool,
    pub attach_stderr: bool,
    pub attach_stdout: bool,
    /// Whether the client does not attach to the process.
    pub detach: bool,
    /// The key sequence for detaching.
    pub detach_keys: String,
    /// `KEY=value` pairs in addition to the container's.
    #[serde(serialize_with = "null_if_empty")]
    pub env: Vec<String>,
    /// The working directory; empty selects the container's.
    pub working_dir: String,
    #[serde(deserialize_with = "words")]
    pub cmd: Option<Vec<String>>,
}

/// The response to the creation of an exec process.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ExecCreated {
    pub id: String,
}

/// The request to start an exec process.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ExecStart {
    /// Whether the client does not attach to the process.
    pub detach: bool,
    pub tty: bool,
    /// The height and width of the client's terminal.
    #[serde(skip_serializing_if = "empty")]
    pub console_size: Option<[u32; 2]>,
}

/// The state of an exec process.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
pub struct ExecInspect {
    #[serde(rename = "ID")]
    pub id: String,
    pub running: bool,
    /// The exit code; `None` until the process exits.
    pub exit_code: Option<i64>,
    pub process_config: ExecProcess,
    pub open_stdin: bool,
    pub open_stderr: bool,
    pub open_stdout: bool,
    /// Whether the process has exited, so that its state can be removed.
    pub can_remove: bool,
    #[serde(rename = "ContainerID")]
    pub container_id: String,
    /// The key sequence for detaching, in base64.
    pub detach_keys: String,
    /// The process ID; 0 unless the process is running.
    pub pid: i64,
}

/// The command line and the user of an exec process.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ExecProcess {
    pub tty: bool,
    /// The executable.
    pub entrypoint: String,
    pub arguments: Vec<String>,
    #[serde(skip_serializing_if = "empty")]
    pub privileged: Option<bool>,
    #[serde(skip_serializing_if = "empty")]
    pub user: String,
}
