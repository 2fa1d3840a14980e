//! Import from a real Docker Swarm that runs on the same hosts.

mod coexistence;
mod conversion;
pub mod current_docker;
mod guide;
mod overlap;
mod state;
mod swarm;
mod switch;
mod transfers;

pub use swarm::Swarm;
