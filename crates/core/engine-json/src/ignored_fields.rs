//! The fields and query parameters of Docker's API that have no effect in Drover.
//!
//! * [`RequestBody`] lists the fields that are ignored or refused, by the type of the request.
//! * [`find`] finds them in a body, together with the fields that its type does not have.
//!
//! It does no I/O: `docker-api` turns the results into warnings and errors.

mod fields;
mod rules;

pub use fields::{IgnoredField, WARNINGS_MAX, find, shorten};
pub use rules::{Handling, RequestBody, Rule, WarningsField, parameter_reason};
