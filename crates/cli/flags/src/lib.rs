//! The flags of services and of containers, and parsers for their values, in the syntax of the docker CLI.
//!
//! * [`service`]: the flags of `service create` and `service update`, and their conversion to specs.
//! * [`container`]: the flags of `create`, `run` and `update`, and their conversion to request bodies.
//! * [`mount::parse`] parses `--mount`, [`ulimit`] resource limits, [`text`] short values, and [`shell_words::split`]
//!   commands.
//! * [`env_file`] reads files of environment variables and of labels, in the [`syntax`] of Compose.
//! * [`InvalidFlag`] is the error for an invalid value; [`PortBudget`] limits ranges of ports.
//!
//! It defines no commands, never connects to a daemon, and reads no environment variables by itself.

#[cfg(test)]
mod captured;
pub mod container;
pub mod env_file;
mod invalid;
pub mod mount;
mod port_budget;
pub mod service;
pub mod shell_words;
pub mod syntax;
pub mod text;
mod ulimit;

pub use invalid::{InvalidFlag, Result, refuse};
pub use port_budget::PortBudget;
pub use ulimit::ulimit;
