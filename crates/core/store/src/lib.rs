//! The cluster state: versioned in-memory tables with secondary indexes, and the types through which planning stages
//! read and write it.
//!
//! * [`View`]: an immutable snapshot of all objects, which is cheap to clone at any size.
//! * [`Change`]: a put or delete with optimistic concurrency control. It names the version it was based on;
//!   [`View::apply`] applies a batch atomically.
//! * [`View::format`] is the active format of the cluster, and [`FormatStatus`] decides when it rises.
//! * [`Draft`] and [`Plan`]: the working copy of a planning stage and its result; [`Wakeups`]: the times at which it
//!   has to run again.
//! * [`Coverage`]: the volumes that backups save, with their policies, and the data that they do not.
//! * [`differences`] and [`Touched`]: the difference between two views, at a cost proportional to what changed.
//!
//! It never does I/O, never reads a clock and never decides what should run.

mod address_index;
mod apply;
mod backups;
mod change;
mod daemon_ports;
mod diff;
mod draft;
mod env;
mod format;
mod index;
mod kept_images;
mod load;
mod name_index;
mod node_groups;
mod node_index;
mod object;
mod plan;
mod port_moves;
mod priority;
mod project_sources;
mod reference_index;
mod referential_integrity;
mod releases;
mod replaced_services;
mod revisions;
mod secret_mask;
mod secrets;
mod service_index;
mod standbys;
mod table;
mod tasks;
mod tasks_by_node;
mod touched;
mod view;
mod volume_protection;
mod wakeups;

#[cfg(test)]
mod samples;

pub use backups::coverage::{BackupGroup, Coverage, CoveredCopy};
pub use backups::reconcile_backup_records;
pub use backups::uncovered::{Uncovered, UncoveredReason};
pub use change::{Change, Conflict};
pub use diff::{Difference, changed_services, differences, named_object_differences};
pub use draft::Draft;
pub use env::{Env, PathOwners};
pub use format::{AwaitsMigration, FormatStatus};
pub use kept_images::ImageNeed;
pub use node_groups::NodeGroup;
pub use object::{Key, Object};
pub use plan::Plan;
pub use priority::Priority;
pub use tasks::TaskKey;
pub use touched::{ServiceExtent, Touched};
pub use view::View;
pub use wakeups::Wakeups;
