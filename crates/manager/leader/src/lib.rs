//! The background loops of the leader. For each new view, it runs the planning stages and proposes the resulting
//! changes.
//!
//! * [`run`] is the planning loop. It runs while this manager is the leader, and waits otherwise.
//! * [`reconcile_roles`] promotes and demotes nodes.
//! * [`finish_ca_rotations`] ends rotations of the certificate authority.
//! * [`reconcile_data_path`] switches encryption, and sets the path MTU.
//! * [`raise_format`] migrates state of an earlier format, and raises the active format.
//! * [`STAGES`] is the ordered list of planning stages.
//! * [`plan`] runs all stages on a view, without side effects.
//! * [`PLANNING_DURATION`] measures the planning loop.
//! * [`forecast`] simulates a cluster until nothing changes any more, assuming that no task fails.
//!
//! It never decides what should run, and never communicates with nodes or users.

mod cluster_loop;
mod data_path;
mod forecast;
mod format;
mod planner;
mod roles;
mod rotation;
mod stages;

pub use data_path::reconcile_data_path;
pub use forecast::{Forecast, ForecastError, forecast, volume_wait_reason};
pub use format::raise_format;
pub use planner::{PLANNING_DURATION, run};
pub use roles::reconcile_roles;
pub use rotation::finish_ca_rotations;
pub use stages::{STAGES, Stage, plan};
