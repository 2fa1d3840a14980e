//! Errors of parsing and expansion.

use crate::budget::Resource;

/// An error in a Dockerfile, with the line of its instruction.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("dockerfile parse error on line {line}: {kind}")]
pub struct Error {
    /// Counted from 1.
    pub line: usize,
    pub kind: ErrorKind,
}

/// What is wrong with an instruction. The texts are Docker's where it has one.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ErrorKind {
    #[error("unknown instruction: {name}{}", suggestion(.nearest.as_deref()))]
    UnknownInstruction { name: String, nearest: Option<String> },
    #[error("unknown flag: --{name}{}", suggestion(.nearest.as_deref()))]
    UnknownFlag { name: String, nearest: Option<String> },
    #[error("duplicate flag specified: --{0}")]
    DuplicateFlag(String),
    #[error("missing a value on flag: --{0}")]
    FlagWithoutValue(String),
    #[error("invalid value {value:?} for flag --{flag}: {reason}")]
    InvalidFlag { flag: String, value: String, reason: String },
    #[error("{instruction} requires {count}")]
    ArgumentCount { instruction: &'static str, count: &'static str },
    #[error("{instruction} requires the arguments to be in JSON form")]
    NotJson { instruction: &'static str },
    #[error("when using JSON array syntax, arrays must be comprised of strings only")]
    NotStrings,
    #[error("{instruction} names must not be blank, and are written NAME=VALUE: {word:?}")]
    NotAPair { instruction: &'static str, word: String },
    #[error("unterminated heredoc: no line has {0} alone")]
    UnterminatedHereDocument(String),
    #[error("{instruction} cannot accept a heredoc as a destination")]
    HereDocumentDestination { instruction: &'static str },
    #[error("invalid {directive} directive: {value:?}")]
    InvalidDirective { directive: &'static str, value: String },
    #[error("the frontend {0:?} is not supported: use docker/dockerfile:1, or remove the syntax directive")]
    OtherFrontend(String),
    #[error("the check {name} failed: {remedy}, or add skip={name} to the check directive")]
    Check { name: &'static str, remedy: &'static str },
    #[error("only one {0} parser directive can be used")]
    DuplicateDirective(&'static str),
    #[error("no build stage in current context: the first instruction must be FROM, or ARG before it")]
    NoStage,
    #[error("file with no instructions")]
    Empty,
    #[error("duplicate name {0}")]
    DuplicateStage(String),
    #[error(
        "invalid name for build stage: {0:?}: it begins with a letter, and has only letters, digits, '-', '_' and '.'"
    )]
    InvalidStageName(String),
    #[error("{0} isn't allowed as an ONBUILD trigger")]
    InvalidTrigger(String),
    #[error("{0} is not a valid change command")]
    InvalidChange(String),
    #[error("HEALTHCHECK is written HEALTHCHECK NONE, or HEALTHCHECK [flags] CMD command")]
    InvalidHealthCheck,
    #[error("VOLUME specified can not be an empty string")]
    EmptyVolume,
    #[error("invalid port {0:?}: it is written like 80, 53/udp or 8000-8010")]
    InvalidPort(String),
    #[error("invalid signal {0:?}: it is written like SIGTERM or 15")]
    InvalidSignal(String),
    #[error("failed to process {word:?}: {reason}")]
    Expansion { word: String, reason: String },
    #[error("a build may have {} {}", .0.limit(), .0.description())]
    Limit(Resource),
}

fn suggestion(nearest: Option<&str>) -> String {
    nearest.map(|nearest| format!(" (did you mean {nearest}?)")).unwrap_or_default()
}

/// Returns the name that was probably meant. Typing errors rarely affect more than a third of the letters.
pub(crate) fn nearest(name: &str, names: &[&str]) -> Option<String> {
    /// The cost grows with the length, and no known name is longer.
    const NAME_BYTES_MAX: usize = 40;
    if name.len() > NAME_BYTES_MAX {
        return None;
    }
    let distances = names.iter().map(|known| (strsim::osa_distance(name, known), *known));
    let (distance, known) = distances.min()?;
    (distance <= name.len().div_ceil(3)).then(|| known.to_owned())
}
