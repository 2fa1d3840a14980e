//! End-to-end tests. Each test starts its own lab of hosts with the `drover` binary, uses it with the commands of a
//! user, injects failures, and checks the result.

#![allow(clippy::unwrap_used)]

mod attached_containers;
mod autolock;
mod build_sources;
mod buildx_driver;
mod cluster_registry;
mod container_commands;
mod daemon_crashes;
mod daemon_restart;
mod dns;
mod docker_client;
mod first_steps;
mod global;
mod image_build;
mod image_distribution;
mod invalid_input;
mod isolation;
mod jobs;
mod join_and_leave;
mod lab_isolation;
mod leader_failure;
mod limits_and_stop;
mod live_restore;
mod local_networks;
mod metrics;
mod network_reconciliation;
mod network_settings;
mod node_recovery;
mod overlay_networks;
mod partition;
mod pending_tasks;
mod port_conflicts;
mod published_ports;
mod published_udp;
mod registry;
mod registry_private;
mod remote_containers;
mod roles;
mod rolling_update;
mod root_rotation;
mod secrets;
mod service_flags;
mod service_logs;
mod ssh;
mod stacks;
mod start_order;
mod support;
mod terminal_interface;
mod tutorials;
mod users;
mod volume_placement;
mod web_interface;
mod worker_failure;
mod zero_downtime;
