//! The syntax that flags share with compose files.
//!
//! * [`env_file`] parses files of variables, and [`interpolation`] expands `${NAME}`.
//! * [`location`] has positions in files, with errors and warnings; [`budget`] limits the size of the result.

pub mod budget;
pub mod env_file;
pub mod interpolation;
pub mod location;
pub mod unset;
