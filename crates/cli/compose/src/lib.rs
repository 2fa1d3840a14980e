//! Compose files: loading, validation, and conversion to the objects of a stack.
//!
//! * [`load`]: loads the files of a [`LoadRequest`], with their variables, includes, extensions and overrides, as one
//!   [`Project`], or returns all errors with file, line and column.
//! * [`Project::stack`]: converts a project to the networks, secrets, configs and services of a [`Stack`], as the
//!   docker CLI does, and validates them as a manager does.
//! * [`Key`] and [`documentation`]: the keys of the Compose Specification, and how each is supported.
//! * [`export`]: the compose file of a running stack.
//!
//! It opens no file and reads no environment variable: a [`HostEnvironment`] does that. It never connects to a daemon.

mod base_directory;
mod build;
mod canonical;
mod convert;
mod default_files;
pub mod export;
mod host;
mod jobs;
mod load;
mod merge;
mod normalize;
mod port_ranges;
mod profiles;
mod project;
mod project_mounts;
mod request;
mod schema;
mod secret_content;
mod short_syntax;
mod stack;
mod stack_variables;
pub mod syntax;

#[cfg(test)]
mod compatibility_tests;
#[cfg(test)]
mod fixture;
#[cfg(test)]
mod tests;

use crate::syntax::{budget, env_file, interpolation, location, yaml};

pub use build::{Build, BuildMode};
pub use default_files::default_files;
pub use host::HostEnvironment;
pub use load::{load, stack_name};
pub use location::{Location, Problem, Problems};
pub use project::Project;
pub use project_mounts::ProjectMounts;
pub use request::LoadRequest;
pub use schema::{Key, KeySupport, documentation};
pub use secret_content::SecretContent;
pub use stack::{FileReference, IMAGE_LABEL, NAMESPACE_LABEL, Network, ObjectKind, Secret, Service, Stack};
pub use stack_variables::{ALL_USERS, VARIABLES_SECRET, parse_variables};
