//! Filters, which determine the nodes that can run a task.

mod confinement;
mod constraint;
mod disk_space;
mod host_port;
mod image;
mod max_replicas;
mod platform;
mod plugin;
mod ready;
mod resource;
mod volume;

use store::View;
pub(crate) use volume::{blocking_reason, missing_files};

use crate::candidate::Candidate;
use crate::request::SchedulingRequest;

/// A condition that a node must satisfy to run a task.
pub(crate) trait Filter: Sync {
    /// Returns `true` if the filter is relevant for the request.
    fn is_relevant(&self, request: &SchedulingRequest) -> bool;

    /// Returns `true` if the node satisfies the condition.
    fn check(&self, request: &SchedulingRequest, node: &Candidate) -> bool;

    /// Returns `true` if the result can change when another task of the group is assigned to the node.
    fn depends_on_tasks(&self) -> bool;

    /// Returns a summary for the number of refused nodes, as in Swarm.
    fn summarize(&self, nodes: usize) -> String;

    /// Returns the detailed reason why one node was refused.
    fn explain(&self, view: &View, request: &SchedulingRequest, node: &Candidate) -> Reason;
}

/// The reason why a node was refused.
pub(crate) struct Reason {
    /// A phrase that follows the name of the node.
    pub(crate) reason: String,
    /// A possible remedy.
    pub(crate) help: String,
}

impl Reason {
    fn new(reason: impl Into<String>, help: impl Into<String>) -> Self {
        Self { reason: reason.into(), help: help.into() }
    }

    /// Returns the reason for a node that has not reported its description.
    fn no_description() -> Self {
        Self::new("has not reported its resources yet", "wait until its daemon has connected to a manager")
    }
}

/// All filters, in the order of their evaluation. The reason comes from the first one that refuses a node.
pub(crate) const FILTERS: &[&dyn Filter] = &[
    &ready::Ready,
    &confinement::Confinement,
    &resource::Resource,
    &plugin::Plugin,
    &constraint::Constraints,
    &platform::Platforms,
    &image::Images,
    &host_port::HostPorts,
    &max_replicas::MaxReplicas,
    &volume::Volumes,
    // Last, so that users are told to free space only on nodes that would then accept the task.
    &disk_space::DiskSpace,
];

/// Writes a number of nodes.
fn count_nodes(nodes: usize) -> String {
    if nodes == 1 { "1 node".into() } else { format!("{nodes} nodes") }
}
