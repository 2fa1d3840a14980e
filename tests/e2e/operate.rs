//! Operating a cluster: its nodes, access for a team, maintenance and upgrades.

mod daemon_config;
mod daemon_restart;
mod host_libraries;
mod join_and_leave;
mod maintenance;
mod masking;
pub mod node_drain;
mod node_retirement;
mod planned_restart;
mod provisioning;
mod restricted_listeners;
mod roles;
mod root_rotation;
mod ssh;
pub mod stored_data;
pub mod upgrade;
mod users;
