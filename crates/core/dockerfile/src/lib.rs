//! Dockerfiles and `.dockerignore` files, as the Dockerfile reference describes them. Pure: the caller reads the files
//! and executes the instructions.
//!
//! [`Dockerfile::parse`] returns the stages with their instructions. Variables are not expanded yet, because their values
//! depend on instructions before: [`Scope`] collects them, and [`Instruction::expand`] replaces them. [`IgnorePatterns`]
//! selects the files of a build context. A scope has a limit for each [`Resource`].
//!
//! No library is used for the syntax: those that exist drop the text that clients show and `ONBUILD` stores, and the
//! names of here-documents.

mod budget;
mod checks;
mod credentials;
mod directives;
mod error;
mod expand;
mod flags;
mod ignore;
mod instruction;
mod lines;
mod mode;
mod parse;
mod pattern;
mod scope;
mod words;

pub use budget::Resource;
pub use credentials::mask_credentials;
pub use error::{Error, ErrorKind};
pub use ignore::IgnorePatterns;
pub use instruction::{
    Arg, Command, Copy, HealthCheck, HereDocument, Instruction, InstructionKind, Run, RunMount, Source,
};
pub use mode::ModeChange;
pub use parse::{Dockerfile, Stage, find_stage, parse_change, parse_trigger};
pub use pattern::{NamePattern, has_wildcard};
pub use scope::Scope;
