//! Finds what is wrong with a cluster, from its state and the reports of its nodes.
//!
//! * [`Engine`]: evaluates all rules on an [`Input`]. Each subject, such as placement or updates, has one module.
//! * [`explain`]: the same rules for one service, with the conditions that pass by themselves.
//! * [`service_progress`]: the report on a command that has written a service.
//! * The warnings of writes and plans, from the same modules.
//! * [`Summary`]: the state of a service in one word, which all interfaces show.
//!
//! All functions are pure: `problem-monitor` collects their input, and tracks problems over time.

mod backup;
mod capacity;
mod change;
mod cluster;
mod command_gate;
mod conditions;
mod constraint;
mod dependency;
mod engine;
mod exit_status;
mod failure;
mod host;
mod image;
mod job;
mod listener;
mod migration;
mod network;
mod node;
mod observations;
mod placement;
mod port;
mod progress;
mod rebalance;
mod release;
mod replicas;
mod requests;
mod restart;
mod risk;
mod rollback;
mod standby;
mod start;
mod summary;
mod symptom;
mod update;
mod visitors;
mod volume;
mod volume_operation;

pub use capacity::{
    PlacementLimit, capacity_warnings, placement_limit, scaling_note, unreachable_maximum_warning,
    volume_note,
};
pub use dependency::stopped_dependency_warning;
pub use engine::{Engine, Input, explain, problems};
pub use host::disk_pressure_warning;
pub use image::{last_copy_warning, missing_copies};
pub use network::ambiguous_name::{AmbiguousNames, ambiguous_name_warnings};
pub use network::is_under_maintenance;
pub use network::traefik::ignored_route_warning;
pub use node::{REDUNDANCY_PREFIX, redundancy, with_autolock};
pub use placement::no_eligible_node_warning;
pub use progress::service_progress;
pub use requests::{Traffic, tasks_with_failing_requests};
pub use summary::{ServiceState, Summary};
pub use update::waiting_services;
pub use visitors::visitors;
pub use volume::{DuplicateVolume, duplicate_volumes};
