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
    /// An instruction could not be executed.
    #[error("{instruction} (line {line}): {reason}")]
    Instruction { instruction: String, line: usize, reason: String },
    #[error("the configuration and history of the image exceed {mebibytes} MiB; keep long texts in files")]
    ConfigTooLarge { mebibytes: usize },
    #[error("the configurations of all stages exceed {mebibytes} MiB; use fewer stages or shorter values")]
    StagesTooLarge { mebibytes: usize },
    #[error("more than {0} stages wait for each other through ONBUILD; use COPY --from without ONBUILD")]
    NestedTriggers(usize),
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
            Self::CommandFailed { code, .. } => Some(*code),
            _ => None,
        }
    }

    /// Returns the message with its causes, for users.
    pub fn message(&self) -> String {
        message(self)
    }
}

/// Returns the message of an error with its causes.
pub(crate) fn message(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        let next = error.to_string();
        if !text.ends_with(&next) {
            text.push_str(": ");
            text.push_str(&next);
        }
        cause = error.source();
    }
    text
}

fn excerpt(output: &str) -> String {
    if output.is_empty() { String::new() } else { format!("\nlast lines of its output:\n{output}") }
}
