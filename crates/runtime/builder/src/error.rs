//! Errors of builds.

use std::path::PathBuf;

/// An error that ends a build.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("read the build context")]
    Context(#[source] archive::Error),
    /// The context cannot be downloaded from an address of its kind.
    #[error("{0}")]
    RemoteContext(String),
    #[error(transparent)]
    Download(#[from] image::FileDownloadError),
    #[error(transparent)]
    Git(#[from] crate::git_checkout::Error),
    #[error("the secret {0} is sent in an HTTP header, and must be one line of text")]
    InvalidHeaderSecret(String),
    #[error("create a directory for the build in {}", .path.display())]
    TemporaryDirectory { path: PathBuf, source: std::io::Error },
    #[error("the Dockerfile {name} is not in the build context: {reason}")]
    NoDockerfile { name: String, reason: String },
    #[error(transparent)]
    Dockerfile(#[from] dockerfile::Error),
    #[error("target stage {0} could not be found")]
    NoSuchTarget(String),
    /// The message is Docker's, followed by the end of the output.
    #[error("The command '{command}' returned a non-zero code: {code}{}", excerpt(.output))]
    CommandFailed { command: String, code: i32, output: String },
    #[error(
        "The command '{command}' returned a non-zero code: {code}: a process was killed for lack of memory. Builds may \
         use 80 % of the node's available memory, and at most --memory: build on another node, or add memory or swap"
    )]
    OutOfMemory { command: String, code: i32 },
    /// An instruction could not be executed.
    #[error("{instruction} (line {line}): {reason}")]
    Instruction { instruction: String, line: usize, reason: String },
    #[error("the configuration and history of the image exceed {mebibytes} MiB; keep long texts in files")]
    ConfigTooLarge { mebibytes: usize },
    #[error("the configurations of all stages exceed {mebibytes} MiB; use fewer stages or shorter values")]
    StagesTooLarge { mebibytes: usize },
    #[error("read {name}")]
    Text { name: String, source: crate::TextError },
    #[error("invalid SOURCE_DATE_EPOCH {0:?}: use the number of seconds since 1970")]
    InvalidEpoch(String),
    #[error(
        "the network of the host is not allowed: build with --allow network.host, or with --network host; in a compose \
         file, set build.entitlements"
    )]
    HostNetwork,
    #[error(transparent)]
    Refused(#[from] crate::Refusal),
    #[error("the secret {0} is missing: build with --secret id={0},src=FILE")]
    NoSuchSecret(String),
    #[error("the secret {0} is no text, which env needs: mount it as a file")]
    BinarySecret(String),
    #[error("the SSH agent {0} is missing: build with --ssh {0}")]
    NoSuchAgent(String),
    #[error("the stage {0} is defined later: move it before this one, or write {0}:latest for an image")]
    LaterStage(String),
    #[error("a mount cannot replace /: give it a target, or set a WORKDIR")]
    MountOnRoot,
    #[error("read the source of a mount")]
    MountSource(#[source] archive::Error),
    #[error("prepare the directory of a cache mount")]
    CacheMount(#[source] std::io::Error),
    #[error("the build needs files of the client, which has opened no session")]
    NoSession,
    #[error(transparent)]
    Session(#[from] crate::SessionError),
    #[error(transparent)]
    Engine(#[from] engine::Error),
    #[error(transparent)]
    Image(#[from] image::Error),
    #[error("the build was canceled")]
    Canceled,
}

impl Error {
    /// Returns the exit code of a failed command.
    pub fn exit_code(&self) -> Option<i32> {
        match self {
            Self::CommandFailed { code, .. } | Self::OutOfMemory { code, .. } => Some(*code),
            _ => None,
        }
    }

    /// Returns the message with its causes, for users.
    pub fn message(&self) -> String {
        format::error_chain(self)
    }
}

/// Adds an instruction and its line to an error.
pub(crate) fn instruction_error(
    instruction: &dockerfile::Instruction,
    error: impl Into<Box<dyn std::error::Error>>,
) -> Error {
    let (line, reason) = (instruction.line, format::error_chain(&*error.into()));
    Error::Instruction { instruction: instruction.text.clone(), line, reason }
}

fn excerpt(output: &str) -> String {
    if output.is_empty() { String::new() } else { format!("\nlast lines of its output:\n{output}") }
}
