//! The instructions of a build stage.

use std::collections::BTreeMap;

/// An instruction with its source.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Instruction {
    /// The number of its first line, counted from 1.
    pub line: usize,
    /// The instruction as clients show it, with continued lines joined and the credentials of sources masked.
    pub text: String,
    pub kind: InstructionKind,
}

/// An instruction and its arguments.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum InstructionKind {
    Add(Copy),
    Arg(Vec<Arg>),
    Cmd(Command),
    Copy(Copy),
    Entrypoint(Command),
    Env(Vec<(String, String)>),
    /// Ports or ranges of ports, each with an optional protocol.
    Expose(Vec<String>),
    HealthCheck(HealthCheck),
    Label(Vec<(String, String)>),
    Maintainer(String),
    /// The text of the instruction that runs in builds on top of this image.
    OnBuild(String),
    Run(Run),
    Shell(Vec<String>),
    StopSignal(String),
    User(String),
    Volume(Vec<String>),
    WorkDir(String),
}

/// A build argument, and its value if no other is given.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Arg {
    pub name: String,
    pub default: Option<String>,
}

/// A command in one of its two forms.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Command {
    /// A program with its arguments, from a JSON array.
    Exec(Vec<String>),
    /// A text for the shell of the image.
    Shell(String),
}

/// The arguments of `COPY` and `ADD`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash)]
pub struct Copy {
    pub sources: Vec<Source>,
    pub destination: String,
    /// The stage or image to copy from, instead of the build context.
    pub from: Option<String>,
    pub chown: Option<String>,
    pub chmod: Option<String>,
    /// Whether directories of the source path are created in the destination.
    pub parents: bool,
    /// Patterns of files that are not copied.
    pub exclude: Vec<String>,
    /// The expected digest of a downloaded file, or the commit of a repository; `ADD` only.
    pub checksum: Option<String>,
    /// Whether the sources replace what is in their way, such as symbolic links in the destination.
    pub link: bool,
    /// Whether a repository is copied with `.git`; `ADD` only.
    pub keep_git_dir: Option<bool>,
    /// Whether archives are extracted; `ADD` only. By default, local ones are, and downloaded ones are not.
    pub unpack: Option<bool>,
}

/// What `COPY` and `ADD` copy.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Source {
    /// A path or pattern; for `ADD` also a URL.
    Path(String),
    HereDocument(HereDocument),
}

/// A here-document.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct HereDocument {
    /// The word that ends it, which is also the name of the file that `COPY` creates.
    pub name: String,
    pub content: String,
    /// Whether `COPY` expands variables in it. A quoted name prevents this.
    pub expands: bool,
    /// Whether tabs at the start of lines are removed (`<<-`).
    pub strips_tabs: bool,
}

/// The arguments of `RUN`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Run {
    pub command: Command,
    pub here_documents: Vec<HereDocument>,
    pub mounts: Vec<RunMount>,
    /// `default`, `none` or `host`.
    pub network: Option<String>,
}

/// A mount that exists only while `RUN` executes, as `key=value` pairs (`--mount`).
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RunMount {
    pub options: BTreeMap<String, String>,
}

/// A health check. Durations are in nanoseconds; 0 means the default.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct HealthCheck {
    /// `None` disables the check of the base image.
    pub command: Option<Command>,
    pub interval: i64,
    pub timeout: i64,
    pub start_period: i64,
    pub start_interval: i64,
    pub retries: i64,
}
