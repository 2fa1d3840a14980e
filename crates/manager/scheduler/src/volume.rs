//! The placement of tasks with volumes. A replica is bound to the copy of a volume that it has used first.

mod adoption;
mod bindings;
mod connected;
mod cutover;
mod hostname;
mod location;
mod names;
mod reconciliation;

pub(crate) use adoption::last_started;
pub(crate) use bindings::Bindings;
pub(crate) use cutover::awaited_cutover;
pub use cutover::{users_of_copy, uses_original};
pub use hostname::bound_hostname_id;
pub(crate) use location::{Location, VolumeRequirement, requirements};
pub(crate) use names::{Replica, is_single_replica};
pub use names::{binding_names, bound_volume_names};
pub use reconciliation::reconcile_bindings;
