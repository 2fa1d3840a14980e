//! Finds what is wrong with a cluster, from its state and the reports of its nodes.
//!
//! * [`Engine`]: evaluates all rules on an [`Input`]. Each subject, such as placement or updates, has one module.
//! * [`Summary`]: the state of a service in one word, which all interfaces show.
//!
//! All functions are pure: `problem-monitor` collects their input, and tracks problems over time.

mod engine;
pub mod explanation;
mod failure;
mod host;
mod image;
mod job;
mod listener;
mod network;
mod node;
mod placement;
mod port;
mod release;
mod replicas;
mod requests;
mod restart;
mod risk;
mod summary;
mod symptom;
mod update;
mod volume;

pub use engine::{Engine, Input, problems};
pub use network::is_under_maintenance;
pub use node::{DAEMON_LOG, REDUNDANCY_PREFIX, redundancy};
pub use summary::{ServiceState, Summary};
