//! The commands on services and stacks: [`service::Command`] and [`stack::Command`].
//!
//! [`task`] prints lists of tasks, also for `node ps`, and [`problems`] has the command `why`.
//! Flags and compose files are converted by `flags` and `compose`.

mod difference;
pub mod problems;
mod revision;
mod risk;
mod rollback;
pub mod service;
pub mod stack;
pub mod task;
pub mod traffic;

pub use service::converge::until_interrupted;

#[cfg(test)]
mod fake;
