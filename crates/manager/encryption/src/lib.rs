//! Switches the encryption of the data path on and off, and replaces the keys of tunnels, in steps that keep nodes
//! connected.
//!
//! * [`next_state`] decides the next step from the reports of nodes.
//! * [`progress`] describes what that step waits for.
//!
//! It does no I/O and keeps no state: the phase is in the cluster object, from which a new leader continues.

mod nodes;
mod progress;
mod step;
#[cfg(test)]
mod tests;

pub use nodes::is_probing;
pub use progress::{Progress, State, progress};
pub use step::next_state;
