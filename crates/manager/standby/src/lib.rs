//! The standbys of volumes: which groups have one, on which node, and when its rounds run.
//!
//! [`run`] is the controller of the leader. Its decisions are pure: `group` finds the volumes that want a standby,
//! `placement` chooses the node, `schedule` the jobs that are due, and `records` and `absence` the changes to the
//! cluster state.
//! [`run_automatic_takeovers`] lets standbys take over from nodes that are down.
//!
//! It reads no files. Nodes send and apply the rounds, and limit the pauses of writers.

mod absence;
mod automatic_takeover;
mod calls;
mod controller;
mod group;
mod observation;
mod placement;
mod records;
#[cfg(test)]
mod samples;
mod schedule;

pub use automatic_takeover::run_automatic_takeovers;
pub use controller::run;
