//! The decisions that protect data and access restrictions: the risks of a change, and what commands do to bindings.
//!
//! * [`risks`] returns the named risks of a spec, and [`notes`] its effects that are never refused.
//! * [`check_risks`] accepts, refuses or records the risks of a write, and [`assess`] returns those of several writes.
//! * [`bind`] chooses the copy that replicas use, and [`volume_release`] says what the removal of a node does to them.
//! * [`volume_removal`] says which volumes services use, and which ones belong to a removed stack.
//! * [`volume_copies`] lists the volumes of all nodes, and [`stack_record()`] the paths that a stack has written.
//!
//! It does no I/O: `control` proposes its changes. `scheduler` binds the replicas that it places.

mod error;
mod risk;
pub mod schedule_spec;
mod stack_record;
mod volume_binding;
mod volume_copy;
mod volume_name;
mod volume_options;
pub mod volume_release;
pub mod volume_removal;

pub use error::Error;
pub use risk::{
    OpenRisk, RiskFacts, TriedWrite, UnpushedBuild, assess, check_risks, check_risks_of_removal,
    check_risks_of_sets, check_rollback_risks, created_services, deployment_report, exposure_warnings,
    former_server, is_second_writer, notes, planned_risks, record_report, restore_command, risk_warnings,
    risks, route_warnings, unprotected_share,
};
pub use stack_record::{abandon_paths, record_deployment, record_paths, stack_record};
pub use volume_binding::{bind, check_idle, check_unused, node_name, replicas, task_name, tasks_using};
pub use volume_copy::{Replica, VolumeCopy, VolumeCopyStatus, volume_copies};
pub use volume_options::check_volume_options;
