//! The dispatcher, which runs on every manager and serves the sessions of agents. It sends each node its assignments
//! and proposes the statuses that nodes report. Before a task stops, it waits until no live node routes traffic to
//! the task. It also relays task logs, and connections to the Engine APIs of nodes.
//!
//! * [`Dispatcher`] serves the sessions and runs the associated background loops.
//! * [`Liveness`] detects failed nodes by their heartbeats.
//!
//! It never decides what should run, and never changes specs or the decisions of the planner.

mod applied_index;
mod assignment;
mod caller;
mod dispatcher;
mod encoded_response;
mod fan_out;
mod heartbeat_waits;
mod heartbeats;
mod hello;
mod isolation;
mod keepers;
mod leader_call;
mod liveness;
mod liveness_monitor;
mod log_broker;
mod log_collector;
mod log_cursor;
mod outage;
mod overload;
mod overload_monitor;
mod pacing;
mod planned_restart;
mod progress;
mod report_batcher;
mod report_digests;
mod revocation;
mod session;
mod stream_broker;

pub use assignment::{ManagerAddresses, withdrawn_endpoints};
pub use dispatcher::{Dispatcher, LogOptions};
pub use encoded_response::EncodedResponses;
pub use liveness::{Liveness, heartbeat_period};
pub use stream_broker::ConnectError;
