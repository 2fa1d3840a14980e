//! Tests of the operations against Raft with a single manager.

#![allow(clippy::unwrap_used)]

mod admission;
mod attachments;
mod cluster;
mod find;
mod format_versions;
mod former_nodes;
mod image_registry;
mod networks;
mod nodes;
mod routes;
mod scaling;
mod schedule_specs;
mod secrets;
mod service_volumes;
mod services;
mod support;
mod upgrade_lock;
mod users;
mod volume_bindings;
mod volume_moves;
mod volume_nodes;
