//! The plan of the deployment of a stack: the difference between its compose files and the cluster.
//!
//! * [`plan_stack`] is pure. If it lacks a fact, it returns [`Queries`] instead of a [`Plan`]. Its caller asks the nodes or
//!   the client, and calls it again with the answers.
//! * [`Plan::commit`] writes a plan, and chooses nothing.
//! * [`stack_project`] and [`eligible_nodes`] serve the routes that a plan depends on.
//!
//! It reads no compose files, and does not carry out releases: `compose` and `release-planner` do.

mod builds;
mod commit;
mod compose_keys;
mod image_volumes;
mod images;
mod lfs_pointers;
mod middleware_order;
mod mounts;
mod networks;
mod notes;
mod observations;
mod origin;
mod plan;
mod planner;
mod risks;
mod running_archives;
mod secrets;
mod services;
mod shared_volumes;
mod summary;
#[cfg(test)]
mod tests;
mod trial;
mod unset_variables;
mod untracked_files;
mod unused_objects;
mod unwritten_volumes;

pub use commit::CommitError;
pub use mounts::{eligible_nodes, stack_project};
pub use observations::{ArchiveStatus, NodeQueries, Observations, Queries};
pub use plan::{Outcome, Plan, plan_stack};
