//! Coming from Docker Swarm: the import, the labels of Traefik, and the comparison with dockerd.

pub mod differential;
pub mod swarm_import;
mod traefik_labels;
