//! The text formats of a Compose project, parsed with the location of each value.
//!
//! * [`yaml`] parses and writes YAML, and [`env_file`] parses files of variables.
//! * [`interpolation`] expands `${NAME}`.
//! * [`location`] has positions in files, with errors and warnings; [`budget`] limits the size of a project.
//!
//! It knows no keys of the Compose Specification, and does no I/O.

mod scalar;
pub mod yaml;

pub use flags::syntax::{budget, env_file, interpolation, location};
