//! The operations that a restore command means, from the cluster state and the manifests of a target. Pure.
//!
//! * [`VolumeRequest`] chooses the backup and the volumes of `volume restore`.
//! * [`Steps`] are the operations of `backup restore`.
//!
//! `control` chooses the node of each operation, and executes it.

mod groups;
mod removed_stack;
mod steps;
mod volume;

pub use groups::{Scope, groups};
pub use removed_stack::RemovedStack;
pub use steps::{Step, Steps};
pub use volume::{VolumeRequest, describe_restore};
