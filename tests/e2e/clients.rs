//! Builds with current releases of docker, buildx and compose, in their default settings, and the comparison with Traefik.
//! `make test-clients` runs these.

mod access;
mod bake;
mod build;
mod collectors;
mod compose;
mod contexts;
mod differential;
mod from_compose;
mod project;
mod secrets;
mod service;
mod swarm_import;
mod tools;
mod traefik;
