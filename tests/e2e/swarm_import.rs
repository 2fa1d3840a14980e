//! Import from a real Docker Swarm that runs on the same hosts.

mod coexistence;
mod swarm;

use swarm::Swarm;
