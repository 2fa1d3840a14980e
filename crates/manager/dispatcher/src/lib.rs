//! The dispatcher, which runs on every manager and serves the sessions of agents. It sends each node its assignments
//! and proposes the statuses that nodes report. Before a task stops, it waits until no live node routes traffic to
//! the task. It also relays task logs and volumes from nodes.
//!
//! * [`Dispatcher`] serves the sessions and runs the associated background loops.
//! * [`complete`] and [`difference`] compute the assignments of a node.
//! * [`Liveness`] detects failed nodes by their heartbeats.
//!
//! It never decides what should run, and never changes specs or the decisions of the planner.

mod applied_revision;
mod assignment;
mod caller;
mod dispatcher;
mod heartbeats;
mod liveness;
mod liveness_monitor;
mod log_broker;
mod log_collector;
mod log_cursor;
mod network_report;
mod progress;
mod report_batcher;
mod revocation;
mod session;
mod stream_broker;
mod volumes;

pub use assignment::{AssignmentInput, ManagerAddresses};
pub use assignment::{complete, difference};
pub use dispatcher::{Dispatcher, LogOptions};
pub use liveness::Liveness;
pub use network_report::NetworkReports;
pub use volumes::{ImportMode, VolumeError, VolumeErrorKind};
