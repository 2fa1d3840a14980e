//! The timeouts of liveness. They depend on each other: a node may be down only after a healthy agent could have reached a
//! manager. `properties.rs` tests these inequalities.
//!
//! * [`Timing::new`] derives them from the heartbeat period, the numbers of nodes and managers, and a round-trip time.
//! * [`SessionTiming`] is the part that a node can compute without the state of the cluster.
//! * [`ContentTiming`] is the part for the session in which a node reports its image content.
//! * [`Backoff`] has the pauses between the attempts of any operation.
//!
//! This crate reads no clock, measures nothing, and does not decide the state of a node.

mod backoff;
mod content;
mod liveness;
#[cfg(test)]
mod properties;
mod session;

pub use backoff::Backoff;
pub use content::ContentTiming;
pub use liveness::{ManagerLoad, Timing, heartbeat_period};
pub use session::{CALL_ROUND_TRIPS, STALL_ROUND_TRIPS, SessionTiming};
