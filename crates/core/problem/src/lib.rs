//! Problems of a cluster, as all interfaces show them.
//!
//! * [`Problem`]: what is wrong with an object, with its evidence and a [`Remedy`].
//! * [`ProblemList`]: the response of `/drover/problems`.
//! * [`Detected`]: a problem as a detector returns it.
//! * [`latency`]: the times until a problem opens.
//! * [`node_report`]: what a node observes, as the evidence of problems.
//!
//! It detects nothing.

mod command;
mod detected;
mod entry;
mod kind;
pub mod latency;
mod list;
pub mod node_report;
mod remedy;
mod silence;
mod subject;
mod trial;

pub use command::Command;
pub use detected::{Detected, milliseconds, name_some};
pub use entry::{Object, ObjectKind, Problem, Severity};
pub use kind::Kind;
pub use list::{ManagerEntry, ProblemList};
pub use remedy::{Remedy, command_line};
pub use silence::{SilenceEntry, SilencedProblem};
pub use subject::causes_first;
pub use trial::TrialResult;
