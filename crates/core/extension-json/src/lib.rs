//! JSON types of Drover's own routes for user interfaces.
//!
//! * [`WatchEvent`]: the cluster state and its changes, of `/drover/watch`.
//! * [`UsageReport`]: current and past resource usage, of `/drover/usage`.
//!
//! It has no logic but merging the usage reports of several nodes.

mod usage;
mod watch;

pub use usage::{
    INTERVAL_SECONDS, IngressPoint, IngressSeries, ObjectKind, ObjectUsage, SLOTS_MAX, UsagePoint,
    UsageReport, UsageSeries,
};
pub use watch::{NodeEntry, PortEntry, ServiceEntry, TaskEntry, WatchEvent};
