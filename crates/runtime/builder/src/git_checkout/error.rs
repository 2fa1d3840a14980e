//! Errors of checkouts.

/// The reason why an option of a URL is refused.
#[derive(Debug, thiserror::Error)]
pub enum OptionError {
    #[error("it is the hash of a commit, or its first digits")]
    Checksum,
    #[error("the options are ref, branch, tag, subdir, checksum, commit, keep-git-dir and submodules")]
    Unknown,
    #[error("it is the name of a branch or tag, or a commit")]
    Reference,
    #[error("it is true or false")]
    Boolean,
    #[error("it contradicts another option")]
    Conflict,
}

/// An error of a checkout. No message has the credentials of a URL.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    #[error("invalid git URL: {0}")]
    InvalidUrl(&'static str),
    #[error("invalid option {name:?} of a git source: {reason}")]
    InvalidOption { name: String, reason: OptionError },
    #[error("git sources need the program git on the host of the daemon: install the package git")]
    NotInstalled,
    #[error("a repository over SSH needs the agent of the client: build with --ssh default")]
    NoSshAgent,
    #[error(
        "the repository needs valid credentials: pass them as the secret GIT_AUTH_TOKEN or GIT_AUTH_HEADER"
    )]
    Unauthorized,
    #[error("git {command} failed: {output}")]
    Failed { command: &'static str, output: String },
    #[error("git {command} did not finish within {seconds} s: clone the repository before the build")]
    Timeout { command: &'static str, seconds: u64 },
    #[error("the repository has no branch, tag or commit {0:?}")]
    NoSuchReference(String),
    #[error("the repository has no directory {0:?}")]
    NoSuchDirectory(String),
    #[error("expected checksum to match {expected}, got {commit}")]
    Checksum { expected: String, commit: String },
    #[error("check out the repository")]
    Io(#[from] std::io::Error),
}
