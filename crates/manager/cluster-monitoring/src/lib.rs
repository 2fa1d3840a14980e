//! The cluster state for user interfaces and for Prometheus.
//!
//! * [`snapshot`] and [`changes`] reduce the state, and the difference between two states, to what user interfaces show.
//! * [`Summaries`] adds the state of each service to these.
//! * [`StateHistory`] has the changes of the last hour, and counts restarts.
//! * [`EventLog`] has the latest events of the cluster's objects, as `docker events` shows them.
//! * [`write_metrics`] writes the metrics of services, tasks, nodes, Raft and planning; [`write_problem_metrics`] those of problems.
//!
//! Every manager has all of this from its own copy of the log.

mod activity;
mod change_record;
mod changes;
mod event;
mod event_log;
mod history;
mod job_metrics;
mod metrics;
mod problem_event;
mod problem_metrics;
mod summaries;

pub use activity::activity;
pub use changes::{changes, snapshot};
pub use event_log::{EventLog, EventSubscription};
pub use history::StateHistory;
pub use metrics::write_metrics;
pub use problem_metrics::write_problem_metrics;
pub use summaries::Summaries;
