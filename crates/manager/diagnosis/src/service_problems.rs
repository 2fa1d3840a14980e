//! The problems of services and jobs, from the cluster state and the reports of nodes. Pure.
//!
//! * [`problems`]: failing tasks, stopped updates, tasks without a node, ports that refuse clients, images and volumes.
//! * [`Detector`]: the same for successive states, without reading the tasks of healthy, unchanged services.
//! * [`Summary`]: the state of a service in one word, which all interfaces show.
//!
//! What passes by itself, such as a start or an update, is no problem. [`crate::explanation`] describes that too.

mod detector;
mod failure;
mod image;
mod job;
mod kind;
mod listener;
mod placement;
mod port;
mod replicas;
mod requests;
mod restart;
mod summary;
mod symptom;
pub(crate) mod update;
mod volume;

use model::Timestamp;
use problem::Detected;
use problem::node_report::Reports;
use store::View;

pub use detector::Detector;
pub use summary::{ServiceState, Summary};

/// Returns the problems of all services. The cost is linear in the number of nodes and tasks.
pub fn problems(view: &View, reports: &Reports, now: Timestamp) -> Vec<Detected> {
    Detector::default().problems(view, reports, now)
}
