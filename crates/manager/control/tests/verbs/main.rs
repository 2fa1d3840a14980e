//! Tests of the operations against Raft with a single manager.

#![allow(clippy::unwrap_used)]

mod admission;
mod attachments;
mod certificates;
mod cluster;
mod data_path;
mod deployed_replicas;
mod ended_versions;
mod exposure;
mod failing_updates;
mod find;
mod format_versions;
mod former_nodes;
mod image_registry;
mod manual_runs;
mod networks;
mod nodes;
mod notes;
mod planned_cluster;
mod release_interactions;
mod release_model;
mod releases;
mod replaced_services;
mod revision_states;
mod revisions;
mod risks;
mod route_auth;
mod route_references;
mod routes;
mod scaling;
mod schedule_specs;
mod secrets;
mod service_volumes;
mod services;
mod stack_rollbacks;
mod stack_writes;
mod stopped_jobs;
mod stored_specs;
mod support;
mod update_order;
mod upgrade_lock;
mod users;
mod volume_bindings;
mod volume_moves;
mod volume_nodes;
