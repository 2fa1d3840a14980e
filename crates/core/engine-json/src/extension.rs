//! JSON types of Drover's own routes, which extend the Engine API.
//!
//! * [`WatchEvent`]: the cluster state and its changes, of `/drover/watch`.
//! * [`UsageReport`]: current and past resource usage, of `/drover/usage`.
//! * [`LoadReport`]: the load of autoscaled services on a node, of `/drover/load`.
//! * [`ResponseReport`]: the responses of each version of a service, of `/drover/responses/node`.
//! * [`ArchivedLog`]: the log of an ended task on its node, of `/drover/archived-logs`.
//! * [`RunningBinary`], [`StagedBinary`]: the binaries of a node during an upgrade.
//!
//! It has no logic but filtering these logs, and merging the usage reports of several nodes.

mod archived_log;
mod load;
mod responses;
mod upgrade;
mod usage;
mod watch;

pub use archived_log::{ArchiveFilter, ArchivedLog};
pub use load::{LOAD_HEARTBEAT, LoadQuery, LoadReport, LoadSources, ProxyLoad, TaskLoad};
pub use responses::{ResponseQuery, ResponseReport, ResponseSample, ServiceResponseQuery, VersionResponses};
pub use upgrade::{RunningBinary, StagedBinary};
pub use usage::{
    DiskSpace, INTERVAL_SECONDS, IngressPoint, IngressSeries, Latency, ObjectKind, ObjectUsage, RECENT_SLOTS,
    RecentTraffic, SLOTS_MAX, SeriesSubject, TrafficSummary, UsagePoint, UsageQuery, UsageReport,
    UsageSeries,
};
pub use watch::{NodeEntry, PortEntry, ServiceEntry, TaskEntry, WatchEvent};
