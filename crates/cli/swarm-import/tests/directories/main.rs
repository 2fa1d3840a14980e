//! Generated directories, with the faults that a real swarm does not produce on demand.
//! `tests/e2e/swarm/swarm_import/state.rs` reads those of dockerd.

#![allow(clippy::unwrap_used)]

mod files;
mod manager;
mod objects;
