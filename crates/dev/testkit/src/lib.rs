//! Clusters in a compact notation, for tests of planning stages and other decisions.
//!
//! * [`TestCluster`]: a view, a clock and a source of ids, parsed from the notation (see [`notation`]). It runs a
//!   stage, applies its plan and advances the clock.
//! * [`check`]: compares the changes of a stage with the expected ones.
//! * [`scenario`]: the same for a sequence of events.
//! * [`invariants`]: what holds for every view.
//! * [`describe`]: a readable diff of two views.
//!
//! It is used only by tests, and panics on invalid notation.

mod cluster;
mod describe;
pub mod encryption;
pub mod invariants;
pub mod notation;
mod scenario;

pub use cluster::{Stage, TestCluster, check};
pub use describe::describe;
pub use scenario::{apply_event, scenario};
